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

// Bounds of the connections to Raft's port. Each costs a buffer of 256 KiB, and a peer opens
// a handful.
const (
	acceptedMax       = 256              // open at a time
	firstRequestWait  = 10 * time.Second // for the handshake and the first bytes of a request
	requestSilenceMax = 5 * time.Second  // of a peer in the middle of a request
)

// connections are the open ones of one direction. Raft's transport closes neither those
// it accepted nor those it waits on, and its shutdown waits with it.
type connections struct {
	mu     sync.Mutex // guards all below
	open   map[*tracked]struct{}
	opened uint64 // so far
	closed bool
}

// tracked is one open connection.
type tracked struct {
	net.Conn
	in     *connections
	host   string // at the other end
	number uint64 // in the order of opening
	member bool   // has shown a certificate of the cluster; who reads requests sets it, under in.mu

	target  raft.ServerAddress // that it was dialled for; "" = it was accepted
	dropped atomic.Bool        // see connections.drop

	// Owned by who reads requests from an accepted connection:
	begun  func() // ends the wait for the first bytes; nil = none, or it is over
	serves bool   // the connection was accepted
	inside bool   // a request has begun to arrive and is not answered yet
}

// add has a connection closed with the others; net.ErrClosed once they are.
func (c *connections) add(conn net.Conn, target raft.ServerAddress) (*tracked, error) {
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String()) // "" is as good a name as any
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

// evict returns the connection that has to go when there are more than max, nil otherwise: the
// oldest one of the address that has the most. So an address with many evicts only its own. Where
// there are certificates, whoever has shown one goes last.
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

// Read implements net.Conn. Between two requests a peer may be silent for long, but not within
// one: while Raft reads a snapshot it serves nobody else.
func (t *tracked) Read(b []byte) (int, error) {
	if secure, ok := t.Conn.(*tls.Conn); ok && t.serves && !t.member {
		if err := secure.Handshake(); err != nil {
			return 0, err
		}
		t.in.mu.Lock()
		t.member = true
		t.in.mu.Unlock()
	}
	if t.serves && t.inside {
		defer t.abortAfter(requestSilenceMax)()
	}
	n, err := t.Conn.Read(b)
	if err != nil && t.dropped.Load() {
		err = errDropped
	}
	t.inside = t.inside || n > 0
	if t.begun != nil && n > 0 {
		t.begun()
		t.begun = nil
	}
	return n, err
}

// Write implements net.Conn. One that fails closes the connection, and the next read says so: where
// a request cannot be sent, Raft's pipeline logs the peer's address without holding the lock
// under which a member that has moved gets a new one.
func (t *tracked) Write(b []byte) (int, error) {
	if t.serves {
		t.inside = false // an answer
	}
	if _, err := t.Conn.Write(b); err != nil {
		t.abort()
	}
	return len(b), nil
}

// abortAfter aborts the connection unless it is called off before.
func (t *tracked) abortAfter(d time.Duration) (callOff func()) {
	limit, callOff := context.WithTimeout(context.Background(), d)
	context.AfterFunc(limit, func() {
		if errors.Is(limit.Err(), context.DeadlineExceeded) {
			t.abort()
		}
	})
	return callOff
}

// abort closes the connection without the end of TLS, which a peer may keep waiting.
func (t *tracked) abort() {
	conn := t.Conn
	if secure, ok := conn.(*tls.Conn); ok {
		conn = secure.NetConn()
	}
	_ = conn.Close() // ends its reader; there is nothing to lose
}

// Close implements net.Conn.
func (t *tracked) Close() error {
	t.in.mu.Lock()
	delete(t.in.open, t)
	t.in.mu.Unlock()
	return t.Conn.Close()
}

// close closes every connection, for good.
func (c *connections) close() {
	c.mu.Lock()
	open := c.open
	c.open, c.closed = nil, true
	c.mu.Unlock()
	for t := range open {
		t.abort()
	}
}

// listener closes what it accepted: Raft's transport leaves open connections, and the goroutines
// that read them, to its peers. There is always room for another one.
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
	c.begun, c.serves = c.abortAfter(firstRequestWait), true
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
