package raftnet

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Limits on connections to the Raft port. Each connection costs a 256 KiB buffer, and a peer opens
// only a few.
const (
	acceptedMax       = 256              // open at a time
	firstRequestWait  = 10 * time.Second // for the handshake and the first bytes of a request
	requestSilenceMax = 5 * time.Second  // longest pause in the middle of a request
)

// connections is the set of open connections in one direction. The library's transport closes
// neither accepted connections nor those it is waiting on, and its shutdown blocks on them.
type connections struct {
	mu     sync.Mutex // guards all below
	open   map[*tracked]struct{}
	opened uint64 // total opened so far
	closed bool
}

// tracked is one open connection.
type tracked struct {
	net.Conn
	in     *connections
	host   string // the remote host
	number uint64 // in the order of opening
	member bool   // presented a cluster certificate; set by the request reader under in.mu

	target  raft.ServerAddress // the address it was dialled for; "" if it was accepted
	dropped atomic.Bool        // see connections.drop

	// The goroutine that reads requests from an accepted connection owns these fields.
	cancelFirstTimeout func() // cancels the timeout for the first bytes; nil if none is pending
	accepted           bool   // the connection was accepted
	inRequest          bool   // a request has started to arrive and has no response yet
}

// add tracks a connection, so that close closes it. After close, add returns net.ErrClosed.
func (c *connections) add(conn net.Conn, target raft.ServerAddress) (*tracked, error) {
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String()) // on error, "" works as a host name
	t := &tracked{Conn: conn, in: c, host: host, target: target}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.opened++
	t.number = c.opened
	if c.closed {
		_ = conn.Close() // nobody will read it
		return nil, net.ErrClosed
	}
	if c.open == nil {
		c.open = map[*tracked]struct{}{}
	}
	c.open[t] = struct{}{}
	return t, nil
}

// evict returns the connection to close if there are more than max, and nil otherwise. It picks the
// oldest connection of the host that has the most, so a host with many connections evicts only its
// own. With TLS, connections that presented a certificate are evicted last.
func (c *connections) evict(max int) (out *tracked) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.open) <= max {
		return nil
	}
	open := map[string]int{}
	for t := range c.open {
		open[t.host]++
	}
	for t := range c.open {
		switch {
		case out == nil, out.member && !t.member:
			out = t
		case out.member != t.member:
		case open[t.host] > open[out.host], open[t.host] == open[out.host] && t.number < out.number:
			out = t
		}
	}
	delete(c.open, out)
	return out
}

// Read implements net.Conn. A peer may be idle between requests, but not in the middle of one,
// because Raft serves no other request while it reads a snapshot.
func (t *tracked) Read(b []byte) (int, error) {
	if secure, ok := t.Conn.(*tls.Conn); ok && t.accepted && !t.member {
		if err := secure.Handshake(); err != nil {
			return 0, err
		}
		t.in.mu.Lock()
		t.member = true
		t.in.mu.Unlock()
	}
	if t.accepted && t.inRequest {
		defer t.abortAfter(requestSilenceMax)()
	}
	n, err := t.Conn.Read(b)
	if err != nil && t.dropped.Load() {
		err = errDropped
	}
	t.inRequest = t.inRequest || n > 0
	if t.cancelFirstTimeout != nil && n > 0 {
		t.cancelFirstTimeout()
		t.cancelFirstTimeout = nil
	}
	return n, err
}

// Write implements net.Conn. A failed write closes the connection and reports success, so that the
// next read returns the error. This avoids a data race: after a failed send, Raft's pipeline logs
// the peer's address without the lock that guards address changes.
func (t *tracked) Write(b []byte) (int, error) {
	if t.accepted {
		t.inRequest = false // this is the response
	}
	if _, err := t.Conn.Write(b); err != nil {
		t.abort()
	}
	return len(b), nil
}

// abortAfter aborts the connection after d, unless the returned function is called first.
func (t *tracked) abortAfter(d time.Duration) (callOff func()) {
	limit, callOff := context.WithTimeout(context.Background(), d)
	context.AfterFunc(limit, func() {
		if errors.Is(limit.Err(), context.DeadlineExceeded) {
			t.abort()
		}
	})
	return callOff
}

// abort closes the connection without the TLS close alert, which a peer could block.
func (t *tracked) abort() {
	conn := t.Conn
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	_ = conn.Close() // unblocks the reader; no data can be lost
}

// Close implements net.Conn.
func (t *tracked) Close() error {
	t.in.mu.Lock()
	delete(t.in.open, t)
	t.in.mu.Unlock()
	return t.Conn.Close()
}

// close closes every connection and rejects new ones.
func (c *connections) close() {
	c.mu.Lock()
	open := c.open
	c.open, c.closed = nil, true
	c.mu.Unlock()
	for t := range open {
		t.abort()
	}
}

// listener closes the connections that it accepted. The library's transport would leave them, and
// the goroutines that read them, until the peer closes them. A new connection is always admitted,
// by evicting another if necessary.
type listener struct {
	net.Listener
	accepted connections
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c, err := l.accepted.add(conn, "")
	if err != nil {
		return nil, err
	}
	c.cancelFirstTimeout, c.accepted = c.abortAfter(firstRequestWait), true
	if out := l.accepted.evict(acceptedMax); out != nil {
		out.abort()
	}
	return c, nil
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.accepted.close()
	return l.Listener.Close()
}
