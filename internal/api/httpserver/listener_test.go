package httpserver

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
)

// arriving is a listener whose connections come from the addresses that it is sent.
type arriving struct{ from chan string }

func (a arriving) Accept() (net.Conn, error) {
	host, ok := <-a.from
	if !ok {
		return nil, net.ErrClosed
	}
	conn, _ := net.Pipe()
	return remote{conn, &net.TCPAddr{IP: net.ParseIP(host), Port: 1}}, nil
}

func (a arriving) Close() error   { return nil }
func (a arriving) Addr() net.Addr { return nil }

type remote struct {
	net.Conn
	addr net.Addr
}

func (r remote) RemoteAddr() net.Addr { return r.addr }

// Where every connection is taken, another one gets the place of one that has been without a request for long
// enough, of the address that has the most: never that of one that is served.
func TestConnectionsAtRestKeepNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from := make(chan string)
		l := LimitListener(arriving{from}, 4, clock.Real()).(*limitListener)
		accepted := make(chan *limitConn)
		go func() {
			defer close(accepted)
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				accepted <- conn.(*limitConn)
			}
		}()
		accept := func(host string) *limitConn { from <- host; return <-accepted }
		open := func(c *limitConn) bool {
			_ = c.SetReadDeadline(time.Now())
			_, err := c.Read(make([]byte, 1))
			return !errors.Is(err, io.ErrClosedPipe)
		}
		other := accept("10.0.0.1")
		busy, idle := accept("10.0.0.2"), accept("10.0.0.2")
		busy.since.Store(0)
		time.Sleep(time.Second)
		last := accept("10.0.0.2")
		began := time.Now()
		third := accept("10.0.0.3")
		if !open(other) || !open(busy) || open(idle) || !open(last) || time.Since(began) > 0 {
			t.Errorf("open: the only one of an address %v, a busy one %v, the longest at rest %v, a later one %v; after %s",
				open(other), open(busy), open(idle), open(last), time.Since(began))
		}
		other.since.Store(0)
		third.since.Store(0)
		accept("10.0.0.3")
		if took := time.Since(began); open(last) || took < idleMin || took > idleMin+idlePoll {
			t.Errorf("another is accepted after %s, and a connection that has just come to rest is open: %v", took, open(last))
		}
		from <- "10.0.0.4" // has to wait
		synctest.Wait()
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		if _, ok := <-accepted; ok {
			t.Error("a closed listener accepts")
		}
	})
}

func TestALimitedConnectionClosesItsWritingHalf(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := LimitListener(l, 1, clock.Real()).Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := errors.Join(conn.(*limitConn).CloseWrite(), client.SetReadDeadline(time.Now().Add(time.Minute))); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the client reads %v, want the end", err)
	}
}
