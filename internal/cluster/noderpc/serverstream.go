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

	"github.com/narad-mq/narad/internal/base/workers"
)

// Limits of the server side of a stream.
const (
	inFlightMax    = 4096 // requests of a stream
	asyncWritesMax = 64   // frames from the read loop that wait to be written
	readBufferSize = 4 << 10
	replyBudget    = 5 * time.Second // base timeout for writing a response
	replyBudgetPer = time.Second     // added for every replyBudgetFor bytes
	replyBudgetFor = 256 << 10
)

// errReject means that a server without a secret received a proof, or a proof arrived twice.
var errReject = errors.New("unexpected auth proof")

// serverStream is an authenticated stream. Its read loop never waits for a handler: each request
// runs on its own goroutine.
type serverStream struct {
	*serverConn
	stream  *quic.Stream
	writer  *frameWriter
	ctx     context.Context // of its requests; ends with the stream
	indexed bool            // frames carry a metadata index; false on the legacy bridge
	scratch [headerSize]byte

	mu          sync.Mutex // guards the rest
	requests    map[uint64]context.CancelFunc
	answered    graceQueue
	asyncWrites int  // frames from the read loop that are not written yet
	draining    bool // no more requests are started
	finished    bool // draining is complete; nothing more is written
	dropped     bool // the response to a request that ran was not written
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
	unhook := context.AfterFunc(c.draining, st.stopAccepting)
	defer unhook()
	err := st.read()
	if !st.endedCleanly(err) {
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

// endedCleanly reports whether the peer closed the stream after reading every response.
func (st *serverStream) endedCleanly(end error) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.finished && !st.dropped && errors.Is(end, io.EOF)
}

// read handles frames until the stream ends or fails.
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

// control handles a frame other than a request. Its body has already been read.
func (st *serverStream) control(head frameHead) error {
	switch head.kind {
	case frameCancel:
		st.cancelRequest(head.id)
		return nil
	case framePing:
		return st.writeAsync(appendHead(nil, frameHead{kind: framePong, id: head.id}))
	case frameAuthClient, frameAuthServer:
		return errReject
	}
	return st.writeAsync(errorFrame(head.id, fmt.Sprintf("unknown frame type %d", head.kind)))
}

// errorFrame returns an Error frame. The text is truncated to fit authFrameMax.
func errorFrame(id uint64, text string) []byte {
	text = text[:min(len(text), errorTextMax)]
	e := Encoder(appendHead(nil, frameHead{kind: frameError, id: id, size: 4 + len(text)}))
	e.AppendStr(text)
	return e
}

// writeAsync writes a frame for the read loop without blocking it. If too many such frames are
// pending, the peer is not reading, and the stream is reset.
func (st *serverStream) writeAsync(frame []byte) error {
	st.mu.Lock()
	finished, full := st.finished, st.asyncWrites >= asyncWritesMax
	if !finished && !full {
		st.asyncWrites++
	}
	st.mu.Unlock()
	switch {
	case finished: // the end of the stream tells the peer the same
		return nil
	case full:
		return fmt.Errorf("%d responses are queued for a peer that is not reading", asyncWritesMax)
	}
	if done, err := st.writer.try(frame); done || err != nil {
		st.asyncWriteDone()
		return err
	}
	st.running.Go(func() {
		ctx, stop := context.WithTimeout(st.ctx, replyBudget)
		defer stop()
		// If the write fails, the peer's request times out.
		_ = st.writer.write(ctx, frame)
		st.asyncWriteDone()
	})
	return nil
}

func (st *serverStream) asyncWriteDone() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.asyncWrites--
	st.finishIfDrained()
}

// stopAccepting makes the stream reject all further requests.
func (st *serverStream) stopAccepting() {
	st.mu.Lock()
	defer st.mu.Unlock()
	st.draining = true
	st.finishIfDrained()
}

// finishIfDrained closes the write side once the stream is draining and every request that ran has
// its response. A peer that reads to the end then knows that its remaining requests were not run.
// The peer closes its own side in turn, which ends the stream. The caller holds mu.
func (st *serverStream) finishIfDrained() {
	if !st.draining || st.finished || len(st.requests) > 0 || st.asyncWrites > 0 {
		return
	}
	st.finished = true
	if st.dropped {
		st.stream.CancelWrite(streamDone) // a clean close would claim that the request did not run
		return
	}
	st.writer.close() // there are no writers, so this does not block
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
		return st.writeAsync(errorFrame(head.id, "request without an operation"))
	}
	st.mu.Lock()
	_, twice := st.requests[head.id]
	full := len(st.requests) >= inFlightMax
	if st.draining || twice || full {
		leaving := st.draining
		st.mu.Unlock()
		st.buffers.put(buf)
		if leaving {
			return st.writeAsync(appendHead(nil, frameHead{kind: frameRefused, id: head.id}))
		}
		if twice {
			return fmt.Errorf("%w: request id %d is in use", errFrame, head.id)
		}
		frame, _ := busy().encode(nil, st.responseHead(head.id))
		return st.writeAsync(frame)
	}
	ctx, cancel := context.WithCancel(st.ctx)
	st.requests[head.id] = cancel
	st.mu.Unlock()
	st.running.Go(func() {
		workers.GrowStack()
		st.serve(ctx, head, Op(body[0]), body[1:])
		cancel()
		st.buffers.put(buf)
	})
	return nil
}

// serve handles one request and writes its response.
func (st *serverStream) serve(ctx context.Context, head frameHead, op Op, body []byte) {
	r := st.routes[op].Load()
	if r == nil {
		st.reply(ctx, head.id, st.unrouted())
		return
	}
	st.reply(ctx, head.id, st.run(ctx, r, head.index, op, body))
}

// run waits for this node's metadata to reach index, passes the gate and calls the handler. The
// metadata wait comes first, so that it does not occupy a gate slot. A panic is recovered and fails
// only this request.
func (st *serverStream) run(ctx context.Context, r *route, index uint64, op Op, body []byte) (res Response) {
	entered := GateNone
	defer func() {
		if p := recover(); p != nil {
			st.panics.Inc()
			st.log.Error("node RPC: a handler panicked", "op", op.String(), "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
			res = errorResponse(http.StatusInternalServerError, "internal error")
		}
		st.gates.leave(entered)
	}()
	gate := GateNone
	if r.gate != nil {
		gate = r.gate(body)
	}
	var err error
	if !op.skipsCatchUp() {
		if index, err = acceptStamp(st.replica, index); err != nil {
			return errorResponse(http.StatusServiceUnavailable, "not applied: "+err.Error())
		}
	}
	if !op.skipsCatchUp() && st.replica.Index() < index {
		err = st.gates.wait(len(body), func() (err error) {
			if !st.replica.Reach(ctx, index) {
				ctx, err = markBehind(ctx)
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
		return errorResponse(http.StatusServiceUnavailable, "not applied: the requester gave up")
	}
	return r.handle(ctx, body)
}

// reply writes a response within its timeout. It keeps res.Undelivered for as long as a cancel may
// still be in transit.
func (st *serverStream) reply(ctx context.Context, id uint64, res Response) {
	undelivered := res.Undelivered
	if !res.fits() {
		st.undo(undelivered)
		undelivered = nil
		st.log.Error("node RPC: reply too large", "bytes", res.size(), "headers", len(res.Header), "status", res.Status)
		res = errorResponse(http.StatusInternalServerError, "reply too large")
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
	st.finishIfDrained()
	st.mu.Unlock()
	if unread {
		st.undo(undelivered)
	}
}

// responseHead returns the id and index for a response.
func (st *serverStream) responseHead(id uint64) frameHead {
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
	before, after := res.encode(*buf, st.responseHead(id))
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

// cancelRequest cancels a running request, or undoes one whose response was just sent (SET-3).
func (st *serverStream) cancelRequest(id uint64) {
	st.mu.Lock()
	if cancel := st.requests[id]; cancel != nil {
		cancel() // under mu, or reply could treat the response as delivered in between
	}
	undelivered := st.answered.take(id, st.clk.Now())
	st.mu.Unlock()
	if undelivered != nil {
		st.running.Go(func() { st.undo(undelivered) })
	}
}

// undo calls f, unless it is nil, and recovers from its panic.
func (st *serverStream) undo(f func()) {
	if f == nil {
		return
	}
	defer func() {
		if p := recover(); p != nil {
			st.panics.Inc()
			st.log.Error("node RPC: the handler for an undelivered response panicked", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
		}
	}()
	f()
}

// unrouted returns the response for an operation without a handler.
func (st *serverStream) unrouted() Response {
	if st.ready.Load() {
		return errorResponse(http.StatusBadRequest, "unsupported rpc operation")
	}
	return errorResponse(http.StatusServiceUnavailable, "not ready")
}

func busy() *Response {
	r := errorResponse(http.StatusServiceUnavailable, "node busy")
	return &r
}

// errorResponse returns an error response generated by the transport itself.
func errorResponse(status int, text string) Response {
	body, err := json.Marshal(map[string]string{"error": text})
	if err != nil {
		panic(err) // a string always marshals
	}
	return Response{Status: status, ContentType: "application/json", Body: body}
}
