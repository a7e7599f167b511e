package noderpc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"
)

// Liveness pings (NET-2).
const (
	pingInterval = time.Second // minimum time between two pings on a connection
	pongWait     = time.Second
)

// link is a connection to a peer, with the streams of its lanes.
type link struct {
	peer  *peer
	conn  *quic.Conn
	lanes [laneCount]laneSlots

	responder string // the node id in the server's certificate
	opened    time.Time

	// received counts the successful reads on all streams. While it grows, the connection is alive.
	received atomic.Uint64
	pinging  atomic.Bool
	waiting  atomic.Int64 // requests that wait for a response
	watched  atomic.Bool  // the watch goroutine is running

	mu       sync.Mutex // guards lastPing
	lastPing time.Time
}

// laneSlots are the streams of a lane, used round-robin.
type laneSlots struct {
	next  atomic.Uint32
	slots []slot
}

// slot holds one stream of a lane.
type slot struct {
	stream atomic.Pointer[clientStream] // nil before the first use and after the stream ends

	mu      sync.Mutex   // guards opening
	opening *openAttempt // the attempt in progress, shared by all waiters
}

// openAttempt is an attempt to open a stream, shared by all callers. err is set before done is
// closed.
type openAttempt struct {
	done   chan struct{}
	stream *clientStream
	err    error
}

func newLink(p *peer, conn *quic.Conn) *link {
	l := &link{peer: p, conn: conn, responder: responderOf(conn), opened: p.client.clk.Now()}
	for i := range l.lanes {
		l.lanes[i].slots = make([]slot, laneStreams[i])
	}
	return l
}

func (l *link) close(code quic.ApplicationErrorCode, why string) {
	l.peer.link.CompareAndSwap(l, nil)
	// The only possible error is that the connection was already closed.
	_ = l.conn.CloseWithError(code, why)
}

// stream returns the next stream of a lane, opening it if needed.
func (l *link) stream(ctx context.Context, ln lane) (*clientStream, error) {
	lane := &l.lanes[ln]
	s := &lane.slots[int(lane.next.Add(1)-1)%len(lane.slots)]
	if st := s.stream.Load(); st != nil {
		return st, nil
	}
	s.mu.Lock()
	if st := s.stream.Load(); st != nil {
		s.mu.Unlock()
		return st, nil
	}
	o := s.opening
	if o == nil {
		o = &openAttempt{done: make(chan struct{})}
		if !l.peer.client.start(func() { l.open(s, o) }) {
			s.mu.Unlock()
			return nil, errClosed
		}
		s.opening = o
	}
	s.mu.Unlock()
	select {
	case <-o.done:
		return o.stream, o.err
	case <-ctx.Done():
		if st := l.anyStream(); st != nil {
			st.probeIfTimedOut(ctx)
		}
		return nil, fmt.Errorf("while opening a stream: %w", ctx.Err())
	}
}

// anyStream returns an open stream of the connection, or nil if there is none.
func (l *link) anyStream() *clientStream {
	for i := range l.lanes {
		for j := range l.lanes[i].slots {
			if st := l.lanes[i].slots[j].stream.Load(); st != nil {
				return st
			}
		}
	}
	return nil
}

// open opens and authenticates the stream of a slot under the client's context, then
// reads it until it ends.
func (l *link) open(s *slot, o *openAttempt) {
	o.stream, o.err = l.authenticated()
	s.mu.Lock()
	s.opening = nil
	if o.err == nil {
		o.stream.slot = s
		s.stream.Store(o.stream)
	}
	s.mu.Unlock()
	close(o.done)
	if o.err == nil {
		o.stream.read()
	}
}

func (l *link) authenticated() (*clientStream, error) {
	ctx, stop := context.WithTimeout(l.peer.client.ctx, proofWait)
	defer stop()
	stream, err := l.conn.OpenStreamSync(ctx)
	if err != nil {
		return nil, l.openFailed(err)
	}
	release := interrupt(ctx, stream.SetDeadline)
	state := l.conn.ConnectionState().TLS
	err = l.peer.client.security.initiate(stream, &state)
	release()
	if err != nil {
		stream.CancelRead(streamDone)
		stream.CancelWrite(streamDone)
		return nil, l.openFailed(err)
	}
	l.peer.resetBackoff()
	return newClientStream(l, stream), nil
}

// openFailed closes a connection on which no stream can be opened. A connection that was merely
// lost is redialled immediately. A peer that fails authentication gets a backoff, because
// redialling would loop.
func (l *link) openFailed(err error) error {
	lost := context.Cause(l.conn.Context())
	if lost == nil && errors.Is(err, net.ErrClosed) {
		lost = err // a closing connection fails its streams before its context is done
	}
	lost = explainClose(lost)
	l.close(closeDone, "no stream")
	switch {
	case closedAsRejecting(lost):
		return fmt.Errorf("%w: %w", err, lost)
	case lost != nil:
		return fmt.Errorf("%w: %w", errUnwritten, err)
	}
	l.peer.backOff(err)
	return err
}

// startWatch starts the watch goroutine unless it is already running.
func (l *link) startWatch() {
	if l.watched.CompareAndSwap(false, true) && !l.peer.client.start(l.watch) {
		l.watched.Store(false)
	}
}

// watch probes the connection after each second in which requests were waiting and nothing arrived.
// A peer that died sends no notice, so a commit would otherwise wait for 30 s. watch returns when
// no request is waiting.
func (l *link) watch() {
	timer := l.peer.client.clk.NewTimer(pingInterval)
	defer timer.Stop()
	for {
		before := l.received.Load()
		select {
		case <-timer.C():
		case <-l.conn.Context().Done():
			return // the waiters get the error; the next request uses a new connection
		case <-l.peer.client.ctx.Done():
			return
		}
		if l.waiting.Load() == 0 {
			l.watched.Store(false)
			if l.waiting.Load() > 0 { // a request started waiting in the meantime
				l.startWatch()
			}
			return
		}
		if st := l.anyStream(); st != nil && l.received.Load() == before {
			l.probe(st)
		}
		timer.Reset(pingInterval)
	}
}

// probe pings the peer in the background. The connection is closed if nothing at all arrives, and
// kept if it is only slow. probe is called after a request timed out, and by watch.
func (l *link) probe(st *clientStream) {
	if !l.pinging.CompareAndSwap(false, true) {
		return
	}
	now := l.peer.client.clk.Now()
	l.mu.Lock()
	early := !l.lastPing.IsZero() && now.Sub(l.lastPing) < pingInterval
	if !early {
		l.lastPing = now
	}
	l.mu.Unlock()
	if early || !l.peer.client.start(func() { l.ping(st) }) {
		l.pinging.Store(false)
	}
}

func (l *link) ping(st *clientStream) {
	defer l.pinging.Store(false)
	before := l.received.Load()
	ctx, stop := context.WithTimeout(l.peer.client.ctx, pongWait)
	defer stop()
	if st.ping(ctx) == nil || l.peer.client.ctx.Err() != nil || l.received.Load() != before {
		return
	}
	l.peer.client.log.Warn("cluster connection timed out; closing it", "peer", l.peer.addr)
	l.close(closeSilent, "no pong")
}
