package raftnet

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// errNotAdvertisable means that peers cannot dial the listener's bound address.
var errNotAdvertisable = errors.New("local bind address is not advertisable")

// stream is Raft's TCP listener and dialer. It advertises a host:port as given, so
// a host name stays a name.
type stream struct {
	net.Listener
	advertise string
	dial      func(addr string, timeout time.Duration) (net.Conn, error)
	tls       *raftTLS // nil = plaintext

	peers map[string]string         // addresses by server id, as configured
	raft  atomic.Pointer[raft.Raft] // holds the recorded addresses; nil until Start

	confirm func(id, addr string) error // returns nil if server id responds at addr

	dialled connections
	ctx     context.Context // of dials; ends with closeDialled
	cancel  context.CancelFunc
}

// newStream listens on the bind address. An empty advertise means the bound address.
func newStream(o Options) (*stream, error) {
	secure, err := loadTLS(o.TLS)
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", o.BindAddr)
	if err != nil {
		return nil, fmt.Errorf("raft listener (cluster.addr, NARAD_CLUSTER_ADDR): %w", err)
	}
	advertise := o.Advertise
	if advertise == "" {
		if tcp, ok := l.Addr().(*net.TCPAddr); !ok || tcp.IP == nil || tcp.IP.IsUnspecified() {
			return nil, errors.Join(fmt.Errorf("raft listener %q: %w", o.BindAddr, errNotAdvertisable), l.Close())
		}
		advertise = l.Addr().String()
	}
	if secure != nil {
		l = tls.NewListener(l, secure.server)
	}
	s := &stream{Listener: &listener{Listener: l}, advertise: advertise, dial: o.Dial, tls: secure, peers: o.Peers}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if s.dial == nil {
		s.dial = func(addr string, timeout time.Duration) (net.Conn, error) {
			d := net.Dialer{Timeout: timeout}
			return d.DialContext(s.ctx, "tcp", addr)
		}
	}
	return s, nil
}

// Addr is the address peers dial.
func (s *stream) Addr() net.Addr { return address(s.advertise) }

// Dial implements raft.StreamLayer.
func (s *stream) Dial(addr raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	dialled, err := s.dialServer(string(addr), timeout)
	if err != nil {
		return nil, err
	}
	conn, err := s.dialled.add(dialled, addr)
	switch {
	case err != nil:
		return nil, err
	case s.tls == nil:
		return conn, nil
	}
	return s.tls.dial(conn, timeout)
}

// closeDialled cancels all dials, closes the dialled connections and prevents new ones.
func (s *stream) closeDialled() {
	s.cancel()
	s.dialled.close()
}

// Close implements net.Listener.
func (s *stream) Close() error {
	s.closeDialled()
	return s.Listener.Close()
}

// loopback returns an address at which this process reaches its own listener, whatever it
// advertises.
func (s *stream) loopback() raft.ServerAddress {
	tcp, ok := s.Listener.Addr().(*net.TCPAddr)
	if !ok || !tcp.IP.IsUnspecified() {
		return raft.ServerAddress(s.Listener.Addr().String())
	}
	ip := net.IPv6loopback
	if tcp.IP.To4() != nil {
		ip = net.IPv4(127, 0, 0, 1)
	}
	return raft.ServerAddress((&net.TCPAddr{IP: ip, Port: tcp.Port}).String())
}

// address is a host:port that is not resolved.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }
