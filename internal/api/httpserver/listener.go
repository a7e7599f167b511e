package httpserver

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
)

// restMin is for how long a connection has to be without a request until another may take its
// place: the first one of a new connection is on its way, and the next of a busy client.
const restMin = 500 * time.Millisecond

// restPoll is how often a surplus client looks for such a connection.
const restPoll = 50 * time.Millisecond

// LimitListener bounds the connections that are open at once. A surplus client waits until one
// is closed, or at rest: one without a request, of the address that has the most, is closed for
// it. So nobody keeps the others out by connections alone. 0 = no bound. The server that accepts
// from it owns it.
func LimitListener(l net.Listener, n int, clk clock.Clock) net.Listener {
	if n <= 0 {
		return l
	}
	return &limitListener{
		Listener: l, clock: clk, start: clk.Now(), max: n, open: map[*limitConn]struct{}{}, freed: make(chan struct{}, 1), closed: make(chan struct{}),
	}
}

type limitListener struct {
	net.Listener
	clock clock.Clock
	start time.Time
	max   int

	mu   sync.Mutex // guards open
	open map[*limitConn]struct{}

	freed  chan struct{} // a connection was closed
	once   sync.Once
	closed chan struct{}
}

// now is the time since the start, never 0.
func (l *limitListener) now() int64 { return max(int64(l.clock.Now().Sub(l.start)), 1) }

// Accept waits for a connection, then for room.
func (l *limitListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if !l.waitForRoom() {
		_ = conn.Close() // nobody will read it
		return nil, net.ErrClosed
	}
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String()) // "" is as good a name as any
	c := &limitConn{Conn: conn, in: l, host: host}
	c.rests()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[c] = struct{}{}
	return c, nil
}

// waitForRoom returns false once the listener is closed.
func (l *limitListener) waitForRoom() bool {
	if _, full := l.atRest(); !full {
		return true
	}
	timer := l.clock.NewTimer(restPoll)
	defer timer.Stop()
	for {
		out, full := l.atRest()
		if !full {
			return true
		}
		if out != nil {
			_ = out.Close() // nothing is lost
			continue
		}
		select {
		case <-l.freed:
		case <-timer.C():
			timer.Reset(restPoll)
		case <-l.closed:
			return false
		}
	}
}

// atRest is the connection that makes room for another when all are taken: of those at rest the
// one that has been for the longest, of the address that has the most connections.
func (l *limitListener) atRest() (out *limitConn, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.open) < l.max {
		return nil, false
	}
	open := map[string]int{}
	for c := range l.open {
		open[c.host]++
	}
	latest, best := l.now()-int64(restMin), int64(0)
	for c := range l.open {
		since := c.since.Load()
		if since == 0 || since > latest {
			continue
		}
		if out == nil || open[c.host] > open[out.host] || open[c.host] == open[out.host] && since < best {
			out, best = c, since
		}
	}
	return out, true
}

// Close ends a waiting Accept too.
func (l *limitListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// limitConn gives its place back when it is closed.
type limitConn struct {
	net.Conn
	in     *limitListener
	host   string       // at the other end
	since  atomic.Int64 // when it came to rest; 0 while a request is served
	before int64        // since, as the request that is served found it; its handler owns it
}

// rests begins the rest, unless it goes on.
func (c *limitConn) rests() { c.since.CompareAndSwap(0, c.in.now()) }

// Close closes the connection.
func (c *limitConn) Close() error {
	err := c.Conn.Close()
	c.in.mu.Lock()
	delete(c.in.open, c)
	c.in.mu.Unlock()
	select {
	case c.in.freed <- struct{}{}:
	default:
	}
	return err
}

// CloseWrite is what net/http looks for to end an answer before the connection:
// a client that still sends its body reads the refusal instead of a reset.
func (c *limitConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

type connKey struct{}

// withConn lets the requests of a connection find it.
func withConn(ctx context.Context, conn net.Conn) context.Context {
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	if c, ok := conn.(*limitConn); ok {
		return context.WithValue(ctx, connKey{}, c)
	}
	return ctx
}

// noted is a handler whose connection is not at rest. Headers that arrive slowly, and what is left of a
// refused body, are no request.
type noted struct{ http.Handler }

func (n noted) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if c, ok := r.Context().Value(connKey{}).(*limitConn); ok {
		c.before = c.since.Swap(0)
		defer c.rests()
	}
	n.Handler.ServeHTTP(w, r)
}

// Stranger says that the request of ctx is nobody's: its connection has been at rest all along, and
// may be closed for another even while the answer is written. The request's handler calls it.
func Stranger(ctx context.Context) {
	if c, ok := ctx.Value(connKey{}).(*limitConn); ok {
		c.since.Store(c.before)
	}
}
