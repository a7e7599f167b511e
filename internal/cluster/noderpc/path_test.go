package noderpc

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/clocktest"
)

// path is a relay that forwards the datagrams of one client to a server and back, on loopback.
type path struct {
	addr   string
	server atomic.Pointer[netip.AddrPort] // that new connections go to
}

// newPath starts a relay that drops datagrams of more than payloadMax bytes. A connection stays with the server
// that it began with, as it does when a name resolves to another address later.
func newPath(t *testing.T, to *Server, payloadMax int) *path {
	socket, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	r := &path{addr: socket.LocalAddr().String()}
	r.leadTo(to)
	var running sync.WaitGroup
	running.Go(func() {
		var client, server netip.AddrPort
		for buf := make([]byte, 1<<16); ; {
			n, from, err := socket.ReadFromUDPAddrPort(buf)
			if err != nil {
				return
			}
			if !client.IsValid() {
				client = from
			}
			to := client
			if from == client {
				if initial := buf[0]&0xf0 == 0xc0; initial {
					server = *r.server.Load()
				}
				to = server
			}
			if n <= payloadMax {
				_, _ = socket.WriteToUDPAddrPort(buf[:n], to) // a lost datagram is sent again
			}
		}
	})
	t.Cleanup(func() { socket.Close(); running.Wait() })
	return r
}

func (r *path) leadTo(s *Server) { r.server.Store(new(netip.MustParseAddrPort(s.Addr()))) }

func TestNET10PathWithAnMTUOf1280(t *testing.T) {
	const ipv6AndUDPHeaders = 48
	s := serve(t, nil)
	s.Handle(OpGetTopic, echo, nil)
	r, c := newPath(t, s, 1280-ipv6AndUDPHeaders), dialler(t, nil)
	body := bytes.Repeat([]byte("narad"), 100_000)
	if res, err := c.Call(within(t, 20*time.Second), r.addr, OpGetTopic, body); err != nil || !bytes.Equal(res.Body, body) {
		t.Fatalf("%d bytes came back: %v", len(res.Body), err)
	}
}

// named starts a server that responds with its node id.
func named(t *testing.T, node string) *Server {
	s := serve(t, func(o *ServerOptions) { o.Node = node })
	for _, op := range []Op{OpGetTopic, OpNodeStatus} {
		s.Handle(op, func(context.Context, []byte) Response { return Response{Status: 200, Body: []byte(node)} }, nil)
	}
	return s
}

func TestNET9AddressThatLeadsToAnotherNodeForAWhile(t *testing.T) {
	for name, op := range map[string]Op{"data": OpGetTopic, "status": OpNodeStatus} {
		t.Run(name, func(t *testing.T) {
			right, wrong := named(t, "b"), named(t, "c")
			r, clk := newPath(t, wrong, 1<<16), clocktest.NewFake(time.Now())
			var members []model.Member
			c := dialler(t, func(o *ClientOptions) { o.Clock, o.Members = clk, func() []model.Member { return members } })
			want := func(op Op, node string) {
				t.Helper()
				if res, err := c.Call(within(t, 20*time.Second), r.addr, op, nil); err != nil || string(res.Body) != node {
					t.Fatalf("%s: %q responded, want %q: %v", op, res.Body, node, err)
				}
			}
			want(OpGetTopic, "c") // no record names the address yet
			members = []model.Member{{ID: "b", Addr: r.addr}, {ID: "c", Addr: wrong.Addr()}}
			if _, err := c.Call(within(t, 20*time.Second), r.addr, OpGetTopic, nil); !errors.Is(err, errWrongNode) || !errors.Is(err, ErrUnreached) {
				t.Errorf("a request for b at c: %v", err)
			}
			want(OpNodeStatus, "c")
			r.leadTo(right)
			clk.Advance(wrongNodeKept)
			want(op, "b")
		})
	}
}

func TestNET9RespondersThatAreAccepted(t *testing.T) {
	for name, node := range map[string]string{"a release that names no id": "", "the successor at a dead member's address": "new"} {
		s := named(t, node)
		members := []model.Member{{ID: "dead", Addr: s.Addr()}, {ID: "new", Addr: s.Addr()}, {ID: "old", Addr: s.Addr()}}
		c := dialler(t, func(o *ClientOptions) { o.Members = func() []model.Member { return members } })
		if _, err := c.Call(within(t, 20*time.Second), s.Addr(), OpGetTopic, nil); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
