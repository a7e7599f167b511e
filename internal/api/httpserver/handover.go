package httpserver

import (
	"bytes"
	"net"
	"net/http"
	"sync"
	"time"
)

// adopt moves a connection from net/http to the fast path, which serves r first. Nobody has read r's body.
// It returns false if the connection stays with net/http.
func (s *Server) adopt(cl *client, w http.ResponseWriter, r *http.Request) bool {
	c := newFastConn(s, cl, r.RemoteAddr)
	now := c.clock.Now()
	bodyBy := after(now, s.ReadTimeout)
	if cl.limited != nil && r.ContentLength > 0 {
		bodyBy = orNever(cl.limited.readDeadline(), now)
	}
	if !s.fast.add(c) { // first, so that Shutdown finds the connection on one path or the other
		c.cancel()
		return false
	}
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		c.cancel()
		s.fast.remove(c)
		return false
	}
	unread, _ := buffered.Peek(buffered.Reader.Buffered()) // it cannot fail for bytes in the buffer
	c.buf = append(c.buf, unread...)
	if back, ok := conn.(*returnedConn); ok {
		c.buf = append(c.buf, back.unread...)
	}
	c.in = c.buf
	go c.run(r.WithContext(&c.ctx), now, bodyBy) // a new goroutine, so that net/http's buffers can be collected
	return true
}

// giveBack returns a connection to net/http, with the bytes that were read but not served. It returns false
// if the server has stopped.
func (s *Server) giveBack(cl *client, unread []byte) bool {
	if cl.conn.SetDeadline(time.Time{}) != nil {
		return false
	}
	cl.declined = true
	select {
	case s.returned.conns <- &returnedConn{Conn: cl.conn, client: cl, unread: bytes.Clone(unread)}:
		return true
	case <-s.returned.closed:
		return false
	}
}

// returnedConn is a connection that the fast path has returned to net/http.
type returnedConn struct {
	net.Conn
	client *client
	unread []byte // comes before the bytes of Conn
}

// Read implements net.Conn.
func (c *returnedConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// CloseWrite lets net/http end a response before it closes the connection.
func (c *returnedConn) CloseWrite() error { return closeWrite(c.Conn) }

// returnListener is the listener from which net/http accepts returned connections.
type returnListener struct {
	addr   net.Addr
	conns  chan net.Conn
	once   sync.Once
	closed chan struct{}
}

func newReturnListener() *returnListener {
	return &returnListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Accept implements net.Listener.
func (l *returnListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *returnListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *returnListener) Addr() net.Addr { return l.addr }
