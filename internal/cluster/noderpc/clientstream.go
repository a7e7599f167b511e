package noderpc

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/quic-go/quic-go"
)

// clientStream is an authenticated stream shared by many requests. Responses are matched to
// requests by id. A request that fails does not end the stream, unless it leaves half a frame.
type clientStream struct {
	link    *link
	slot    *slot // set before the stream is used
	proven  bool  // this end sent a proof, so the peer may have run the stream's requests
	indexed bool  // frames carry a metadata index; false on the legacy bridge
	stream  *quic.Stream
	writer  *frameWriter
	scratch [headerSize]byte

	mu      sync.Mutex // guards the rest
	lastID  uint64
	waiters map[uint64]*waiter
	ended   error // why the stream ended; nil while it is open
}

// waiter is a request that waits for its response. The read loop delivers at most one result to it.
type waiter struct{ answer chan answer }

type answer struct {
	res Response
	err error
}

func newClientStream(l *link, s *quic.Stream) *clientStream {
	return &clientStream{
		link: l, proven: len(l.peer.client.security.secret) > 0, indexed: carriesIndex(l.conn),
		stream: s, writer: newFrameWriter(s), waiters: map[uint64]*waiter{},
	}
}

// addWaiter registers a request. It returns errUnwritten if the stream has ended.
func (st *clientStream) addWaiter() (uint64, *waiter, error) {
	w := &waiter{answer: make(chan answer, 1)}
	st.mu.Lock()
	defer st.mu.Unlock()
	if st.ended != nil {
		return 0, nil, fmt.Errorf("%w: %w", errUnwritten, st.ended)
	}
	st.lastID++
	st.waiters[st.lastID] = w
	return st.lastID, w, nil
}

// removeWaiter unregisters a request and reports whether it was still waiting.
func (st *clientStream) removeWaiter(id uint64) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	_, waits := st.waiters[id]
	delete(st.waiters, id)
	return waits
}

// call sends a request and waits for its response. After any error other than errUnwritten or
// ErrUnreached, the outcome is unknown.
func (st *clientStream) call(ctx context.Context, op Op, body []byte) (Response, error) {
	id, w, err := st.addWaiter()
	if err != nil {
		return Response{}, err
	}
	if err := st.send(ctx, id, op, body); err != nil {
		st.removeWaiter(id)
		st.probeIfTimedOut(ctx)
		return Response{}, err
	}
	st.link.waiting.Add(1)
	defer st.link.waiting.Add(-1)
	st.link.startWatch()
	select {
	case a := <-w.answer:
		return a.res, a.err
	case <-ctx.Done():
	}
	if !st.removeWaiter(id) {
		a := <-w.answer // the response arrived just as ctx ended
		return a.res, a.err
	}
	st.sendCancel(id)
	st.probeIfTimedOut(ctx)
	return Response{}, fmt.Errorf("waiting for the response: %w", ctx.Err())
}

func (st *clientStream) send(ctx context.Context, id uint64, op Op, body []byte) error {
	client := st.link.peer.client
	head := frameHead{kind: frameRequest, id: id, size: 1 + len(body), indexed: st.indexed}
	if st.indexed {
		head.index = stamp(client.replica)
	}
	if len(body) > joinMax {
		return st.writer.write(ctx, append(appendHead(make([]byte, 0, headerSize+indexSize+1), head), byte(op)), body)
	}
	buffers := &client.buffers
	buf := buffers.get(headerSize + indexSize + 1 + len(body))
	defer buffers.put(buf)
	*buf = append(append(appendHead(*buf, head), byte(op)), body...)
	return st.writer.write(ctx, *buf)
}

// sendCancel tells the peer that the caller has given up. If the stream cannot take the frame
// immediately, the request keeps running.
func (st *clientStream) sendCancel(id uint64) {
	_, _ = st.writer.try(appendHead(make([]byte, 0, headerSize), frameHead{kind: frameCancel, id: id}))
}

// probeIfTimedOut checks the connection's liveness if the request hit its deadline.
func (st *clientStream) probeIfTimedOut(ctx context.Context) {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		st.link.probe(st)
	}
}

// ping sends a ping and waits for the pong.
func (st *clientStream) ping(ctx context.Context) error {
	id, w, err := st.addWaiter()
	if err != nil {
		return nil // the stream has ended, and its read loop has handled that
	}
	defer st.removeWaiter(id)
	if err := st.writer.write(ctx, appendHead(nil, frameHead{kind: framePing, id: id})); err != nil {
		return err
	}
	select {
	case <-w.answer:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// read delivers responses to their waiters until the stream ends.
func (st *clientStream) read() {
	r := bufio.NewReaderSize(countingReader{st.stream, &st.link.received}, readBufferSize)
	var err error
	for err == nil {
		err = st.readFrame(r)
	}
	err = explainClose(err)
	st.slot.stream.CompareAndSwap(st, nil)
	st.mu.Lock()
	waiters := st.waiters
	st.waiters, st.ended = nil, err
	st.mu.Unlock()
	end := fmt.Errorf("%w: %w", errLostConn, err)
	if st.ranNone(err) {
		end = fmt.Errorf("%w: %w", ErrUnreached, err)
	}
	for _, w := range waiters {
		w.answer <- answer{err: end}
	}
	if errors.Is(err, ErrNotAccepting) {
		st.writer.close() // close gracefully, so that the peer still gets the queued cancels
		return
	}
	st.stream.CancelRead(streamDone)
	st.stream.CancelWrite(streamDone)
}

// ranNone reports whether end proves that the peer ran none of the requests that got no response.
func (st *clientStream) ranNone(end error) bool {
	return errors.Is(end, ErrNotAccepting) || closedBy(end, closeRejected) && !st.proven
}

func (st *clientStream) readFrame(r *bufio.Reader) error {
	head, err := readHead(r, &st.scratch, frameMax)
	if errors.Is(err, io.EOF) {
		return ErrNotAccepting
	}
	if err == nil {
		err = st.readRest(r, head)
	}
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// readRest reads the body of a frame and delivers it to its waiter.
func (st *clientStream) readRest(r *bufio.Reader, head frameHead) (err error) {
	switch head.kind {
	case frameResponse:
		if st.indexed {
			err = readIndex(r, &st.scratch, &head)
		}
	case frameError, framePong, frameRefused:
	default:
		_, err = r.Discard(head.size)
		return err
	}
	if err != nil {
		return err
	}
	st.mu.Lock()
	_, waited := st.waiters[head.id]
	st.mu.Unlock()
	if !waited { // the caller gave up, so allocate nothing
		_, err := r.Discard(head.size)
		return err
	}
	body, err := readBody(r, head.size, nil)
	if err != nil {
		return err
	}
	a := decodeAnswer(head.kind, body)
	a.res.index = head.index
	st.mu.Lock()
	w := st.waiters[head.id]
	delete(st.waiters, head.id)
	st.mu.Unlock()
	if w != nil {
		w.answer <- a
	}
	return nil
}

func decodeAnswer(kind frameType, body []byte) answer {
	switch kind {
	case frameResponse:
		res, err := decodeResponse(body)
		if err != nil {
			return answer{err: fmt.Errorf("%w: %w", &ProtocolError{Text: "unreadable response"}, err)}
		}
		return answer{res: res}
	case frameError:
		text, err := decodeError(body)
		if err != nil {
			return answer{err: fmt.Errorf("%w: %w", &ProtocolError{Text: "unreadable error"}, err)}
		}
		return answer{err: &ProtocolError{Text: text}}
	case frameRefused:
		return answer{err: fmt.Errorf("%w: %w", ErrUnreached, ErrNotAccepting)}
	}
	return answer{} // a pong
}

// countingReader counts the reads that returned data.
type countingReader struct {
	r io.Reader
	n *atomic.Uint64
}

func (c countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	if n > 0 {
		c.n.Add(1)
	}
	return n, err
}
