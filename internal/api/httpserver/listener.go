package httpserver

import (
	"context"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/workers"
)

// idleMin is how long a connection must be idle before it may be evicted. Until then the first request
// of a new connection, or a busy client's next one, may be on its way.
const idleMin = 500 * time.Millisecond

// idlePoll is how often a waiting Accept looks for an idle connection.
const idlePoll = 50 * time.Millisecond

// LimitListener bounds the connections that are open at once. At the limit, a new client waits until
// a connection is closed or an idle one can be evicted, starting with the address that has the most.
// So idle connections cannot lock other clients out. 0 = no limit. The server that accepts from the
// listener closes it.
func LimitListener(l net.Listener, n int, clk clock.Clock) net.Listener {
	if n <= 0 {
		n = math.MaxInt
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
	c.markIdle()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open[c] = struct{}{}
	return c, nil
}

// waitForRoom returns false once the listener is closed.
func (l *limitListener) waitForRoom() bool {
	if _, full := l.evictable(); !full {
		return true
	}
	timer := l.clock.NewTimer(idlePoll)
	defer timer.Stop()
	for {
		out, full := l.evictable()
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
			timer.Reset(idlePoll)
		case <-l.closed:
			return false
		}
	}
}

// evictable picks the connection to evict at the limit: an idle one of the address that has the most
// connections, and of those the one that has been idle the longest.
func (l *limitListener) evictable() (out *limitConn, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.open) < l.max {
		return nil, false
	}
	open := map[string]int{}
	for c := range l.open {
		open[c.host]++
	}
	latest, best := l.now()-int64(idleMin), int64(0)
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

// limitConn frees its slot when it is closed.
type limitConn struct {
	net.Conn
	in     *limitListener
	host   string       // the client's
	since  atomic.Int64 // when it became idle; 0 while a request is served
	before int64        // the value of since before the current request; only its handler uses it

	deadlineMu sync.Mutex // guards readBy
	readBy     time.Time
}

// markIdle marks the connection as idle, unless it already is.
func (c *limitConn) markIdle() { c.since.CompareAndSwap(0, c.in.now()) }

// Close closes the connection.
func (c *limitConn) Close() error {
	err := c.Conn.Close()
	c.in.mu.Lock()
	delete(c.in.open, c)
	c.in.mu.Unlock()
	workers.Wake(c.in.freed)
	return err
}

// CloseWrite lets net/http end a response before it closes the connection, so that
// a client that is still sending its body reads the error and not a reset.
func (c *limitConn) CloseWrite() error { return closeWrite(c.Conn) }

func closeWrite(conn net.Conn) error {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

// SetReadDeadline records the deadline, which the fast path keeps for a request that net/http began to read.
func (c *limitConn) SetReadDeadline(t time.Time) error {
	c.deadlineMu.Lock()
	c.readBy = t
	c.deadlineMu.Unlock()
	return c.Conn.SetReadDeadline(t)
}

func (c *limitConn) readDeadline() time.Time {
	c.deadlineMu.Lock()
	defer c.deadlineMu.Unlock()
	return c.readBy
}

// limitedOf returns the connection of a request, or nil.
func limitedOf(ctx context.Context) *limitConn {
	if c, ok := ctx.Value(clientKey{}).(*client); ok {
		return c.limited
	}
	return nil
}

// Stranger marks the request of ctx as unauthenticated. Its connection counts as idle throughout, and
// may be evicted even while the response is written. The request's handler calls it.
func Stranger(ctx context.Context) {
	if c := limitedOf(ctx); c != nil {
		c.since.Store(c.before)
	}
}

// Authenticated undoes Stranger, for a request that could only be authenticated after its body.
func Authenticated(ctx context.Context) {
	if c := limitedOf(ctx); c != nil {
		c.since.Store(0)
	}
}
