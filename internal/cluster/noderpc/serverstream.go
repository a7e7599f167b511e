package noderpc

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"sync"
	"time"

	"github.com/quic-go/quic-go"
)

// Bounds of a stream's serving side.
const (
	inFlightMax    = 4096 // requests of a stream
	asideMax       = 64   // answers of the read loop that wait to be written
	readBufferSize = 4 << 10
	replyBudget    = 5 * time.Second // to write a reply, and
	replyBudgetPer = time.Second     // for each so many bytes of it
	replyBudgetFor = 256 << 10
)

// errReject: an open server met a peer that shows a proof, or a proof came twice.
var errReject = errors.New("a proof where none is expected")

// serverStream is an authenticated stream. Its read loop never waits: each request runs
// on a goroutine of its own.
type serverStream struct {
	*serverConn
	stream  *quic.Stream
	writer  *frameWriter
	ctx     context.Context // of its requests; ends with the stream
	indexed bool            // requests and responses carry an index: no legacy bridge
	scratch [headerSize]byte

	mu       sync.Mutex // guards the rest
	requests map[uint64]context.CancelFunc
	answered graceQueue
	aside    int  // answers of the read loop that are not written yet
	leaving  bool // no request is started any more
	finished bool // and none runs: nothing more is written
	dropped  bool // the answer to one that ran was not written
}

func (c *serverConn) serveStream(stream *quic.Stream) {
	if c.authenticate(stream) != nil {
		return
	}
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	st := &serverStream{
		serverConn: c, stream: stream, writer: newFrameWriter(stream), ctx: ctx, indexed: carriesIndex(c.conn),
		requests: map[uint64]context.CancelFunc{}, answered: newGraceQueue(),
	}
	unhook := context.AfterFunc(c.leaving, st.leave)
	defer unhook()
	err := st.read()
	if !st.inOrder(err) {
		c.broken.Store(true)
	}
	code := streamDone
	if errors.Is(err, errFrame) {
		code = streamProtocol
		c.rejects.Warn(c.log, "frame "+c.host, "cluster stream aborted: malformed frame", "peer", c.conn.RemoteAddr().String(), "err", err)
	}
	if errors.Is(err, errReject) {
		c.reject(err)
	}
	stream.CancelRead(code)
	stream.CancelWrite(code)
}

// inOrder reports whether the peer ended the stream after it had read every answer.
func (st *serverStream) inOrder(end error) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.finished && !st.dropped && errors.Is(end, io.EOF)
}

// read takes frames until the stream ends or cannot go on.
func (st *serverStream) read() error {
	r := bufio.NewReaderSize(st.stream, readBufferSize)
	for {
		head, err := readHead(r, &st.scratch, frameMax)
		if err != nil {
			return err
		}
		if head.kind == frameRequest {
			err = st.request(r, head)
		} else if _, err = r.Discard(head.size); err == nil {
			err = st.control(head)
		}
		if err != nil {
			return err
		}
	}
}

// control serves a frame that is no request, whose body has been read.
func (st *serverStream) control(head frameHead) error {
	switch head.kind {
	case frameCancel:
		st.cancelRequest(head.id)
		return nil
	case framePing:
		return st.answerAside(appendHead(nil, frameHead{kind: framePong, id: head.id}))
	case frameAuthClient, frameAuthServer:
		return errReject
	}
	return st.answerAside(errorFrame(head.id, fmt.Sprintf("unknown frame type %d", head.kind)))
}

// errorFrame is an Error frame, whose text is cut to what an unauthenticated reader takes.
func errorFrame(id uint64, text string) []byte {
	text = text[:min(len(text), errorTextMax)]
	e := Encoder(appendHead(nil, frameHead{kind: frameError, id: id, size: 4 + len(text)}))
	e.AppendStr(text)
	return e
}

// answerAside writes a frame of the read loop's own without making it wait. A peer that
// lets too many of them wait does not read, and loses the stream.
func (st *serverStream) answerAside(frame []byte) error {
	st.mu.Lock()
	finished, full := st.finished, st.aside >= asideMax
	if !finished && !full {
		st.aside++
	}
	st.mu.Unlock()
	switch {
	case finished: // the end of the stream tells the peer as much
		return nil
	case full:
		return fmt.Errorf("%d answers wait for a peer that does not read", asideMax)
	}
	if done, err := st.writer.try(frame); done || err != nil {
		st.wroteAside()
		return err
	}
	st.running.Go(func() {
		ctx, stop := context.WithTimeout(st.ctx, replyBudget)
		defer stop()
		// A peer that cannot be told ends up where it would: at its deadline.
		_ = st.writer.write(ctx, frame)
		st.wroteAside()
	})
	return nil
}

func (st *serverStream) wroteAside() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.aside--
	st.finish()
}

// leave refuses every further request.
func (st *serverStream) leave() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.leaving = true
	st.finish()
}

// finish ends the answers once the stream is left and all that ran is answered. So a peer
// that reads the stream to its end knows that whatever it still waits for was not run. The
// peer ends its side then, and with it the stream. Caller holds mu.
func (st *serverStream) finish() {
	if !st.leaving || st.finished || len(st.requests) > 0 || st.aside > 0 {
		return
	}
	st.finished = true
	if st.dropped {
		st.stream.CancelWrite(streamDone) // no orderly end: it would deny that one ran
		return
	}
	st.writer.close() // nobody writes, so it does not wait
}

// request reads a request and starts it.
func (st *serverStream) request(r io.Reader, head frameHead) error {
	if st.indexed {
		if err := readIndex(r, &st.scratch, &head); err != nil {
			return err
		}
	}
	buf := st.buffers.get(head.size)
	body, err := readBody(r, head.size, *buf)
	if err != nil {
		return err
	}
	*buf = body
	if len(body) == 0 {
		return st.answerAside(errorFrame(head.id, "request without an operation"))
	}
	st.mu.Lock()
	_, twice := st.requests[head.id]
	full := len(st.requests) >= inFlightMax
	if st.leaving || twice || full {
		leaving := st.leaving
		st.mu.Unlock()
		st.buffers.put(buf)
		if leaving {
			return st.answerAside(appendHead(nil, frameHead{kind: frameRefused, id: head.id}))
		}
		if twice {
			return fmt.Errorf("%w: request id %d is in use", errFrame, head.id)
		}
		frame, _ := busy().encode(nil, st.answerHead(head.id))
		return st.answerAside(frame)
	}
	ctx, cancel := context.WithCancel(st.ctx)
	st.requests[head.id] = cancel
	st.mu.Unlock()
	st.running.Go(func() {
		st.serve(ctx, head, Op(body[0]), body[1:])
		cancel()
		st.buffers.put(buf)
	})
	return nil
}

// serve answers one request.
func (st *serverStream) serve(ctx context.Context, head frameHead, op Op, body []byte) {
	r := st.routes[op].Load()
	if r == nil {
		st.reply(ctx, head.id, st.unrouted())
		return
	}
	st.reply(ctx, head.id, st.run(ctx, r, head.index, op, body))
}

// run lets a request through its gate to its handler, and contains their panics, which are one
// request's trouble. Before that this node's replica has to reach index: who waits for it keeps
// nobody else out of the gate.
func (st *serverStream) run(ctx context.Context, r *route, index uint64, op Op, body []byte) (res Response) {
	entered := GateNone
	defer func() {
		if p := recover(); p != nil {
			st.panics.Inc()
			st.log.Error("node RPC: a handler panicked", "op", op.String(), "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			res = refusal(http.StatusInternalServerError, "internal error")
		}
		st.gates.leave(entered)
	}()
	gate := GateNone
	if r.gate != nil {
		gate = r.gate(body)
	}
	var err error
	if !op.alone() {
		if index, err = acceptStamp(st.replica, index); err != nil {
			return refusal(http.StatusServiceUnavailable, "not applied: "+err.Error())
		}
	}
	if !op.alone() && st.replica.Index() < index {
		err = st.gates.wait(len(body), func() (err error) {
			if !st.replica.Reach(ctx, index) {
				ctx, err = behind(ctx)
			}
			return err
		})
	}
	if err == nil {
		if err = st.gates.enter(ctx, gate, len(body)); err == nil {
			entered = gate
		}
	}
	switch {
	case errors.Is(err, errBusy):
		return *busy()
	case err != nil && op != OpConsume:
		return refusal(http.StatusServiceUnavailable, "not applied: the requester gave up")
	}
	return r.handle(ctx, body)
}

// reply writes the answer to a request within its budget, and keeps how to take it back
// for as long as a cancel may still be on its way.
func (st *serverStream) reply(ctx context.Context, id uint64, res Response) {
	undelivered := res.Undelivered
	if !res.fits() {
		st.undo(undelivered)
		undelivered = nil
		st.log.Error("node RPC: reply too large", "bytes", res.size(), "headers", len(res.Header), "status", res.Status)
		res = refusal(http.StatusInternalServerError, "reply too large")
	}
	err := st.send(id, &res)
	if err != nil {
		st.log.Debug("node RPC: reply not written", "peer", st.conn.RemoteAddr().String(), "err", err)
	}
	st.mu.Lock()
	delete(st.requests, id)
	st.dropped = st.dropped || err != nil
	unread := err != nil || ctx.Err() != nil
	if undelivered != nil && !unread {
		st.answered.add(id, undelivered, st.clk.Now())
	}
	st.finish()
	st.mu.Unlock()
	if unread {
		st.undo(undelivered)
	}
}

// answerHead is the id and index of a response.
func (st *serverStream) answerHead(id uint64) frameHead {
	if !st.indexed {
		return frameHead{id: id}
	}
	return frameHead{id: id, indexed: true, index: stamp(st.replica)}
}

func (st *serverStream) send(id uint64, res *Response) error {
	size := res.size()
	room := size
	if len(res.Body) > joinMax {
		room -= len(res.Body)
	}
	buf := st.buffers.get(headerSize + indexSize + room)
	defer st.buffers.put(buf)
	before, after := res.encode(*buf, st.answerHead(id))
	joined := len(res.Body) <= joinMax
	if joined {
		if done, err := st.writer.try(before); done || err != nil {
			return err
		}
	}
	ctx, stop := context.WithTimeout(st.ctx, replyBudget+replyBudgetPer*time.Duration(size/replyBudgetFor))
	defer stop()
	if joined {
		return st.writer.write(ctx, before)
	}
	return st.writer.write(ctx, before, res.Body, after)
}

// cancelRequest ends the context of a request that runs, or takes back one that was
// answered a moment ago (SET-3).
func (st *serverStream) cancelRequest(id uint64) {
	st.mu.Lock()
	if cancel := st.requests[id]; cancel != nil {
		cancel() // under mu, or reply could take the request for delivered in between
	}
	undelivered := st.answered.take(id, st.clk.Now())
	st.mu.Unlock()
	if undelivered != nil {
		st.running.Go(func() { st.undo(undelivered) })
	}
}

// undo calls f, if there is one, and contains its panic.
func (st *serverStream) undo(f func()) {
	if f == nil {
		return
	}
	defer func() {
		if p := recover(); p != nil {
			st.panics.Inc()
			st.log.Error("node RPC: taking back an answer panicked", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
		}
	}()
	f()
}

// unrouted is the answer for an operation without a handler.
func (st *serverStream) unrouted() Response {
	if st.ready.Load() {
		return refusal(http.StatusBadRequest, "unsupported rpc operation")
	}
	return refusal(http.StatusServiceUnavailable, "not ready")
}

func busy() *Response {
	r := refusal(http.StatusServiceUnavailable, "node busy")
	return &r
}

// refusal is an answer of the transport's own.
func refusal(status int, text string) Response {
	body, err := json.Marshal(map[string]string{"error": text})
	if err != nil {
		panic(err) // a string always marshals
	}
	return Response{Status: status, ContentType: "application/json", Body: body}
}
