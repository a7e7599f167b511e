package httpserver

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"runtime/debug"
	"sync/atomic"
	"time"
)

// startBytes is how many bytes of a request end the idle time of its connection, as in net/http.
const startBytes = 4

// States of a fastConn.
const (
	stateBusy int32 = iota
	stateIdle
	stateClosed // by Shutdown, while it was idle
)

// fastConn is a connection while it is on the fast path. One goroutine serves its requests in turn.
type fastConn struct {
	reader
	server   *Server
	client   *client
	state    atomic.Int32
	ctx      watchedContext
	parser   parser
	response response
}

func newFastConn(s *Server, cl *client, remoteAddr string) *fastConn {
	c := &fastConn{server: s, client: cl}
	c.reader = reader{
		conn: cl.conn, clock: s.fast.clock, idleTimeout: cmp.Or(s.IdleTimeout, s.ReadTimeout),
		buf: make([]byte, 0, headBytesMax), watched: make(chan int, 1),
	}
	c.ctx.reader = &c.reader
	c.ctx.Context, c.cancel = context.WithCancel(cl.ctx)
	c.parser.classes = s.fast.classes
	c.parser.req = (&http.Request{Header: http.Header{}, RemoteAddr: remoteAddr, TLS: cl.tls}).WithContext(&c.ctx)
	c.response = response{conn: c, header: http.Header{}}
	return c
}

// run serves r, which net/http has parsed, and then the requests that follow. It ends when the connection
// closes or goes back to net/http.
func (c *fastConn) run(r *http.Request, now, bodyBy time.Time) {
	returned := false
	defer func() {
		if v := recover(); v != nil && v != http.ErrAbortHandler {
			c.server.log.Error("http handler panicked", "panic", v, "stack", string(debug.Stack()))
		}
		c.cancel()
		if !returned {
			_ = c.conn.Close() // nothing is left to write
		}
		c.server.fast.remove(c)
	}()
	for c.serve(r, now, bodyBy) && c.awaitRequest(r.Method == http.MethodPost) {
		r = c.parser.req
		n := c.parser.parse(c.in)
		if n == 0 || !c.server.handler.Hot(r) {
			returned = c.server.giveBack(c.client, c.in)
			return
		}
		c.in = c.in[n:]
		now = c.clock.Now()
		bodyBy = after(now, c.server.ReadTimeout)
	}
}

// serve serves a request whose head has been read, and reports whether the connection can take another.
func (c *fastConn) serve(r *http.Request, now, bodyBy time.Time) bool {
	r.Body = http.NoBody
	if r.ContentLength > 0 {
		r.Body = &c.body
	}
	c.beginRequest(int(r.ContentLength), bodyBy)
	c.response.reset(after(now, c.server.WriteTimeout))
	c.server.fast.requestBegan()
	c.server.fastRequests.Inc()
	c.server.handle(c.client, &c.response, r)
	reusable := c.response.finish()
	c.body.discard() // or closing would reset the connection before the client has read the response
	return reusable
}

// awaitRequest waits for the first bytes of the next request, and reports whether to serve it.
func (c *fastConn) awaitRequest(afterPost bool) bool {
	c.state.Store(stateIdle)
	stopping := &c.server.fast.stopping
	if stopping.Load() {
		return false
	}
	until := after(c.clock.Now(), c.idleTimeout)
	c.endRequest(until)
	for len(c.in) < startBytes {
		if c.fill(until) != nil {
			return false
		}
	}
	if afterPost { // some clients end a body with a line break that they do not count
		c.in = c.in[startBytes-len(bytes.TrimLeft(c.in[:startBytes], "\r\n")):]
	}
	return c.state.CompareAndSwap(stateIdle, stateBusy) && !stopping.Load()
}

func (c *fastConn) closeIfIdle() {
	if c.state.CompareAndSwap(stateIdle, stateClosed) {
		_ = c.conn.Close() // its goroutine may have closed it already
	}
}

// never stands for the absence of a timeout, so that deadlines can always be compared.
const never = 10 * 365 * 24 * time.Hour

// after returns the deadline of a timeout, of which 0 is none.
func after(now time.Time, timeout time.Duration) time.Time {
	if timeout <= 0 {
		timeout = never
	}
	return now.Add(timeout)
}

// orNever replaces the zero deadline.
func orNever(deadline, now time.Time) time.Time {
	if deadline.IsZero() {
		return now.Add(never)
	}
	return deadline
}
