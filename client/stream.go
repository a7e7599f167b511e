package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Default and bound of StreamOptions.Window.
const (
	DefaultWindow = 100
	WindowMax     = 1000
)

const (
	streamType = "application/x-ndjson"
	// streamSilenceMax is how long a stream may be silent. The server sends an empty line every 5 s.
	streamSilenceMax = 45 * time.Second
	// streamBufferBytes is the initial read buffer. It grows for a longer line, up to responseBytesMax.
	streamBufferBytes = 64 << 10
)

var (
	errStreamStalled = errors.New("the stream has stalled")
	errNoStreams     = errors.New("the server has no streams")
)

// StreamOptions configure Stream. A zero field selects its default.
type StreamOptions struct {
	// Window is how many messages may be leased to the stream at a time: 1 to WindowMax, default DefaultWindow.
	// An ack, a nack or an expired lease makes room for the next. After a reconnect the count starts at 0.
	Window int
	Pin    Pin // restricts the stream to one partition
	// Lease is how long each message stays leased, 1 second to 12 hours; 0 = the topic's visibility timeout.
	Lease time.Duration
	// Connected, if not nil, is called on the loop's goroutine whenever a server has accepted a request.
	Connected func()
}

// Stream yields the messages of a topic as the server leases them, over one request that stays open. Call Ack,
// Nack or Extend for each message. A lease begins when the server sends the message, so choose a window that
// the loop can finish within one lease. [Client.Consume] extends leases by itself.
//
// The sequence ends without an error when ctx ends. Then, or when the loop ends early, Stream nacks the messages
// that have arrived and were not yielded. It reconnects when a node stops or a connection breaks, and ends with
// an error if that fails for good or too often in a row (see [WithRetries] and [Retryable]). A message that
// cannot be decoded is yielded with an error and with its Topic set, and the sequence continues.
//
// With a server of an older release, Stream polls for one message at a time, and Window has no effect.
func (c *Client) Stream(ctx context.Context, topic string, o StreamOptions) iter.Seq2[Delivery, error] {
	return func(yield func(Delivery, error) bool) {
		s := stream{c: c, topic: topic, opt: o, yield: yield}
		if s.opt.Window = cmp.Or(o.Window, DefaultWindow); s.opt.Window < 1 || s.opt.Window > WindowMax {
			yield(Delivery{}, fmt.Errorf("narad client: stream: a window of %d: want 1 to %d", o.Window, WindowMax))
			return
		}
		if err := s.run(ctx); s.wanted(ctx) {
			yield(Delivery{}, err)
		}
		s.release(ctx)
	}
}

// stream is the state of one loop over Stream.
type stream struct {
	c     *Client
	topic string
	opt   StreamOptions
	yield func(Delivery, error) bool

	left     bool     // the loop has ended
	attempts int      // requests since the last line or poll that arrived
	unread   []string // handles of the messages that arrived after the end
}

func (s *stream) wanted(ctx context.Context) bool { return !s.left && ctx.Err() == nil }

// run yields messages until they are not wanted, or until it returns an error.
func (s *stream) run(ctx context.Context) error {
	reading, abort := context.WithCancel(context.WithoutCancel(ctx)) // see receiveGrace
	defer abort()
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	yielding := make(chan struct{}, 1) // full while the loop's body runs, which the grace must not include
	context.AfterFunc(ctx, func() {
		yielding <- struct{}{}
		<-yielding
		time.AfterFunc(receiveGrace, abort)
	})
	emit := func(d Delivery, err error) {
		switch {
		case s.wanted(ctx):
			yielding <- struct{}{}
			defer func() { <-yielding }()
			if d.Topic = s.topic; !s.yield(d, err) {
				s.left = true
				leave()
			}
		case d.Handle != "" && len(s.unread) < WindowMax:
			s.unread = append(s.unread, d.Handle)
		}
	}
	var n *node
	for s.wanted(ctx) {
		if s.c.closed.Load() {
			return ErrClosed
		}
		s.attempts++
		n = s.c.nodes.pick(time.Now(), n)
		err := s.read(reading, n, emit)
		if errors.Is(err, errNoStreams) {
			if err := s.poll(ctx, reading, emit); err != nil {
				return err
			}
			continue
		}
		if !s.wanted(ctx) {
			break
		}
		if e, ok := errors.AsType[*Error](err); ok {
			s.c.recordError(n, e, opReceive)
		} else {
			s.c.nodes.failed(n, time.Now(), err)
		}
		d, ok := s.c.delay(err, opReceive, n, max(s.attempts, 1))
		if !ok || !transient(err) || s.attempts >= s.c.opt.retries || !pause(ctx, d) {
			return wrap(err, opReceive, s.attempts, false)
		}
	}
	return nil
}

// read opens a stream at n and emits its messages. It returns why the stream ended.
func (s *stream) read(ctx context.Context, n *node, emit func(Delivery, error)) error {
	r := ReceiveOptions{Pin: s.opt.Pin, Lease: s.opt.Lease}.request(s.topic)
	r.query.Del("max")
	r.query.Set("stream", "true")
	r.query.Set("window", strconv.Itoa(s.opt.Window))
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(s.c.opt.timeout, func() { cancel(errStreamStalled) })
	defer stall.Stop()
	resp, err := s.c.open(ctx, n.base, r)
	if errors.Is(err, ErrBadRequest) { // if the request is to blame, the poll fails too
		return errNoStreams
	} else if err != nil {
		return err
	}
	defer resp.Body.Close()
	s.c.nodes.ok(n)
	broken := func(err error) error {
		return &ConnError{Node: n.base, Sent: true, Err: fmt.Errorf("read stream: %w", err)}
	}
	if !strings.HasPrefix(resp.Header.Get("Content-Type"), streamType) { // served as a plain consume
		body, err := readBody(resp)
		if err != nil {
			return broken(err)
		}
		if stall.Stop(); resp.StatusCode == http.StatusOK {
			emit(decodeMessage(body, s.topic))
		}
		return errNoStreams
	}
	stall.Stop()
	s.connected()
	lines := newLineScanner(timedReader{resp.Body, stall})
	for lines.Scan() {
		line := lines.Bytes()
		if e := decodeStreamEnd(line); e != nil {
			e.Node = n.base
			return e
		}
		if s.attempts = 0; len(line) > 0 {
			emit(decodeMessage(bytes.Clone(line), s.topic))
		}
	}
	return broken(cmp.Or(lines.Err(), io.ErrUnexpectedEOF))
}

// poll stands in for a stream for featureRetry, or until ctx ends.
func (s *stream) poll(ctx, reading context.Context, emit func(Delivery, error)) error {
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < featureRetry; {
		rep, err := s.c.do(reading, ReceiveOptions{Wait: DefaultWait, Pin: s.opt.Pin, Lease: s.opt.Lease}.request(s.topic))
		if err != nil {
			return err
		}
		s.attempts = 0
		s.connected()
		ds, err := ReceiveOptions{}.result(s.topic, rep, nil)
		if err != nil {
			emit(Delivery{}, err)
		}
		for _, d := range ds {
			emit(d, nil)
		}
	}
	return nil
}

func (s *stream) connected() {
	if s.opt.Connected != nil {
		s.opt.Connected()
	}
}

// release nacks the unread messages, without the topic's RetryBackoff because they have not failed. If that
// fails, their leases expire.
func (s *stream) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleWait)
	defer cancel()
	if len(s.unread) > 0 {
		pause(ctx, receiveGrace) // until the server notices that the stream is closed, it would get them again
	}
	for batch := range slices.Chunk(s.unread, ReceiveMax) {
		_, err := s.c.NackBatchWith(ctx, s.topic, batch, NackOptions{RetryAfter: RetryNow})
		if err != nil && !Retryable(err) { // the cluster has no retry delays
			_, err = s.c.NackBatch(ctx, s.topic, batch)
		}
		if err != nil {
			s.c.opt.log.Warn("failed to nack the unread messages of a stream; their leases will expire", "topic", s.topic, "err", err)
			return
		}
	}
}

// timedReader runs a timer during each read.
type timedReader struct {
	r     io.Reader
	stall *time.Timer
}

func (t timedReader) Read(b []byte) (int, error) {
	t.stall.Reset(streamSilenceMax)
	defer t.stall.Stop()
	return t.r.Read(b)
}

// newLineScanner splits a stream into lines, and drops an incomplete last line.
func newLineScanner(r io.Reader) *bufio.Scanner {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, streamBufferBytes), responseBytesMax)
	lines.Split(func(b []byte, _ bool) (int, []byte, error) {
		if i := bytes.IndexByte(b, '\n'); i >= 0 {
			return i + 1, b[:i], nil
		}
		return 0, nil, nil
	})
	return lines
}

// decodeStreamEnd returns the error in the last line of a stream, or nil for any other line.
func decodeStreamEnd(line []byte) *Error {
	if !bytes.HasPrefix(line, []byte(`{"end":`)) {
		return nil
	}
	var last struct {
		End struct {
			Status      int
			Code, Error string
		}
	}
	if json.Unmarshal(line, &last) != nil || last.End.Status < http.StatusBadRequest {
		return &Error{Status: http.StatusBadGateway, Message: "the last line of the stream cannot be decoded"}
	}
	return &Error{Status: last.End.Status, Code: last.End.Code, Message: last.End.Error}
}
