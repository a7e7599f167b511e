//go:build !race

package httpserver

import (
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"
)

// The race detector makes sync.Pool drop values, hence the build tag.

// counted counts the calls that reach a socket.
type counted struct {
	net.Conn
	reads, writes, readDeadlines atomic.Int32
}

func (c *counted) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.reads.Add(1)
	return n, err
}

func (c *counted) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func (c *counted) SetReadDeadline(time.Time) error {
	c.readDeadlines.Add(1)
	return nil
}

// SetWriteDeadline does nothing, because the deadline of a pipe allocates.
func (c *counted) SetWriteDeadline(time.Time) error { return nil }

func TestWhatAFastRequestCosts(t *testing.T) {
	var body [2]byte
	s := start(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = r.Body.Read(body[:])
		w.WriteHeader(202)
	}, nil)
	ours, theirs := net.Pipe()
	defer ours.Close()
	conn := &counted{Conn: theirs}
	s.arrivals.conns <- conn
	request, response := []byte(post("/hot?key=a", "{}")), make([]byte, headBytesMax)
	exchange := func() {
		if _, err := ours.Write(request); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadAtLeast(ours, response, 1); err != nil {
			t.Fatal(err)
		}
	}
	exchange() // moves the connection
	exchange() // sets the idle deadline
	conn.reads.Store(0)
	conn.writes.Store(0)
	conn.readDeadlines.Store(0)
	const requests = 200
	allocs := testing.AllocsPerRun(requests-1, exchange)
	if r, w, d := conn.reads.Load(), conn.writes.Load(), conn.readDeadlines.Load(); allocs > 1 || r != requests || w != requests || d != 0 {
		t.Errorf("%d requests: %d reads, %d writes, %d read deadlines, and %v allocations each", requests, r, w, d, allocs)
	}
}
