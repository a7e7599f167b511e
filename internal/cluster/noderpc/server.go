package noderpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/quic-go/quic-go"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// Limits of the server.
const (
	handshakeTimeout = 5 * time.Second
	proofWait        = 5 * time.Second  // for a proof on either side, and for a connection's first proof
	connsMax         = 1024             // connections, of all peers
	drainMax         = 5 * time.Second  // at shutdown, for requests to finish and peers to read the responses
	rejectLogPeriod  = 10 * time.Second // between two log lines about the same host
)

// errEvicted means that a connection was evicted before any of its streams was authenticated.
var errEvicted = errors.New("connection evicted by a newer one")

// Handler serves one operation. body holds the operation's fields and is valid until the handler
// returns. ctx ends when the requester gives up, the stream ends or the server closes. The handler
// runs once this node's metadata has caught up with the requester's; otherwise Behind(ctx) is true.
//
// A consume whose requester gave up while it waited for a gate still reaches its handler, with ctx
// ended, so that the hold of a claim is released (NET-5).
type Handler func(ctx context.Context, body []byte) Response

// ServerOptions configures a Server.
type ServerOptions struct {
	// Addr is the UDP address to bind, host:port.
	Addr string
	// Node is this node's id, by which clients check whom they reached.
	Node string
	// Secret is the cluster secret. If it is empty, streams are not authenticated, which is an
	// error with Secured.
	Secret  []byte
	Secured bool
	// AllowLegacy also accepts the token of releases that predate proofs.
	AllowLegacy bool
	// Cluster returns this node's cluster id, or zero while it is unknown; nil means always
	// unknown. Peers of another cluster are rejected.
	Cluster func() model.ID
	// ResetKey should survive restarts, so that peers detect a restart immediately. If it is zero,
	// a random key is used.
	ResetKey ResetKey
	Clock    clock.Clock
	Logger   *slog.Logger
	// Registry counts handler panics in narad_errors_total. It may be nil.
	Registry prometheus.Registerer
	Replica  Replica // nil = none
}

// route is how an operation is served.
type route struct {
	handle Handler
	gate   func(body []byte) Gate // nil is GateNone
}

// Server serves the requests of other nodes. All methods are safe for concurrent use.
type Server struct {
	security security
	log      *slog.Logger
	rejects  *telemetry.Limiter
	panics   prometheus.Counter
	routes   [256]atomic.Pointer[route] // by operation
	ready    atomic.Bool
	gates    *gates
	buffers  buffers
	replica  Replica
	clk      clock.Clock
	unproven unprovenConns

	transport     *quic.Transport
	listener      *quic.Listener
	ctx           context.Context // of every request; ends with Close
	cancel        context.CancelFunc
	draining      context.Context // ends with Drain; after that, no request is started
	startDraining context.CancelFunc
	running       sync.WaitGroup // the accept loop and everything it starts

	mu     sync.Mutex    // guards the rest
	conns  int           // connections held
	empty  chan struct{} // closed once draining has left no connection
	closed bool
}

// Listen binds the address and starts serving; add operations with Handle. For a secured node
// without a secret, it returns ErrNoSecret before binding.
func Listen(o ServerOptions) (*Server, error) {
	sec, err := newSecurity(o.Secret, o.Secured, o.AllowLegacy, o.Cluster)
	if err != nil {
		return nil, err
	}
	sec.node = o.Node
	tlsConfig, err := sec.serverTLS(o.Clock.Now())
	if err != nil {
		return nil, err
	}
	socket, err := listenUDP(o.Addr)
	if err != nil {
		return nil, fmt.Errorf("node RPC: listen on udp %s: %w", o.Addr, err)
	}
	if o.ResetKey == (ResetKey{}) {
		o.ResetKey = newResetKey()
	}
	resets := quic.StatelessResetKey(o.ResetKey)
	transport := &quic.Transport{Conn: socket, ConnectionIDLength: connectionIDLength, StatelessResetKey: &resets}
	listener, err := transport.Listen(tlsConfig, quicConfig(incomingStreams))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("node RPC: listen on udp %s: %w", o.Addr, err), transport.Close(), socket.Close())
	}
	s := &Server{
		security: sec, log: o.Logger, clk: o.Clock,
		rejects:   telemetry.NewLimiter(o.Clock, rejectLogPeriod),
		panics:    telemetry.Errors(o.Registry).WithLabelValues("rpc", "panic"),
		gates:     newGates(),
		replica:   replicaOr(o.Replica),
		transport: transport, listener: listener, empty: make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.draining, s.startDraining = context.WithCancel(s.ctx)
	s.running.Go(s.accept)
	return s, nil
}

func listenUDP(addr string) (net.PacketConn, error) {
	udp, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return nil, err
	}
	return net.ListenUDP("udp", udp)
}

// Handle registers h as the handler of op. gate picks a request's gate from its body; nil means
// GateNone.
func (s *Server) Handle(op Op, h Handler, gate func(body []byte) Gate) {
	s.routes[op].Store(&route{handle: h, gate: gate})
}

// Ready declares that all handlers are registered. An operation without a handler gets a 503 before
// Ready and a 400 after it.
func (s *Server) Ready() { s.ready.Store(true) }

// Logger returns the server's logger, for handlers that hide the cause of a failure from the
// requester.
func (s *Server) Logger() *slog.Logger { return s.log }

// Addr is the bound address, host:port.
func (s *Server) Addr() string { return s.transport.Conn.LocalAddr().String() }

// Drain is part of a graceful shutdown. It stops starting requests, and returns once every running
// request has finished and its peer has read the response, or after drainMax. For every other
// request, the peer is told that it was not run.
func (s *Server) Drain() {
	s.stopAccepting()
	timer := s.clk.NewTimer(drainMax)
	defer timer.Stop()
	select {
	case <-s.empty:
	case <-timer.C():
		s.log.Warn("requests from other nodes were still running, or their responses were unsent, when the node stopped", "waited", drainMax)
	}
}

// stopAccepting stops accepting requests and connections.
func (s *Server) stopAccepting() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining.Err() != nil {
		return
	}
	s.startDraining()
	if s.conns == 0 {
		close(s.empty)
	}
}

// closeMax limits the wait for cancelled handlers, because a handler may be blocked on a disk.
const closeMax = 5 * time.Second

// Close stops accepting, cancels every running request, waits for the handlers and closes the
// connections.
func (s *Server) Close() error {
	s.stopAccepting()
	s.mu.Lock()
	already := s.closed
	s.closed = true
	s.mu.Unlock()
	if already {
		clock.Within(s.clk, closeMax, s.running.Wait)
		return nil
	}
	s.cancel() // each connection ends with the loop that accepts its streams
	err := s.listener.Close()
	clock.Within(s.clk, closeMax, s.running.Wait)
	return errors.Join(err, s.transport.Close(), s.transport.Conn.Close())
}

func (s *Server) accept() {
	for {
		conn, err := s.listener.Accept(s.ctx)
		if err != nil {
			if s.ctx.Err() == nil {
				s.log.Error("node RPC: the listener ended", "err", err)
			}
			return
		}
		s.running.Go(func() { s.serveConn(conn) })
	}
}

// admit counts a new connection. It returns false if the server is draining or at connsMax.
func (s *Server) admit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.draining.Err() != nil || s.conns >= connsMax {
		return false
	}
	s.conns++
	return true
}

// removeConn stops counting a connection that has ended.
func (s *Server) removeConn() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns--
	if s.conns == 0 && s.draining.Err() != nil {
		close(s.empty)
	}
}

// serverConn is a connection a peer opened.
type serverConn struct {
	*Server
	conn    *quic.Conn
	host    string       // the peer's, without port
	proved  atomic.Bool  // a stream was authenticated; set under the lock of unproven
	streams atomic.Int32 // being served; below 0 = no more will be served
	broken  atomic.Bool  // a stream did not end cleanly
}

// noStreams is the value of streams once a connection serves no more streams.
const noStreams = math.MinInt32 / 2

func (s *Server) serveConn(conn *quic.Conn) {
	if !s.admit() {
		_ = conn.CloseWithError(closeBusy, "too many connections, or the node is stopping")
		return
	}
	c := &serverConn{Server: s, conn: conn, host: hostOf(conn.RemoteAddr())}
	if evicted := s.unproven.admit(c); evicted != nil {
		_ = evicted.conn.CloseWithError(closeBusy, "too many unauthenticated connections")
	}
	limit, stop := context.WithTimeout(s.ctx, proofWait)
	unwatch := context.AfterFunc(limit, func() {
		if !c.proved.Load() {
			_ = conn.CloseWithError(closeRejected, "no stream authenticated in time")
		}
	})
	unhook := context.AfterFunc(s.draining, c.drain)
	defer func() {
		c.end()
		unhook()
		unwatch()
		stop()
		s.unproven.discard(c)
		s.removeConn()
	}()
	if conn.ConnectionState().TLS.NegotiatedProtocol == alpnV1 {
		s.log.Info("cluster connection of a peer with legacy auth", "component", "audit", "peer", conn.RemoteAddr().String())
	}
	for {
		stream, err := conn.AcceptStream(s.ctx)
		if err != nil {
			return
		}
		if c.streams.Add(1) <= 0 {
			continue // closeIfIdle is closing the connection with the right code
		}
		s.running.Go(func() {
			c.serveStream(stream)
			if c.streams.Add(-1) == 0 && s.draining.Err() != nil {
				c.closeIfIdle()
			}
		})
	}
}

// drain closes the connection if it is unauthenticated or idle. Otherwise the connection closes
// with its last stream.
func (c *serverConn) drain() {
	if c.unproven.discard(c) {
		_ = c.conn.CloseWithError(closeBusy, "node is stopping")
		return
	}
	c.closeIfIdle()
}

// closeIfIdle closes the connection unless a stream is being served. Closing it as busy tells the
// peer that no unanswered request was run, which is true only if every stream ended cleanly.
func (c *serverConn) closeIfIdle() {
	if !c.streams.CompareAndSwap(0, noStreams) {
		return
	}
	if c.broken.Load() {
		c.end()
		return
	}
	_ = c.conn.CloseWithError(closeBusy, "node is stopping")
}

// end closes the connection; the only error is that it was closed already.
func (c *serverConn) end() { _ = c.conn.CloseWithError(closeDone, "node is stopping") }

// authenticate checks the proof on a new stream, and closes the connection if the proof is wrong.
// If another stream is already authenticated, a stream that sends no proof is closed without
// affecting the connection.
func (c *serverConn) authenticate(stream *quic.Stream) error {
	timeout, stop := context.WithTimeout(c.ctx, proofWait)
	defer stop()
	release := interrupt(timeout, stream.SetDeadline)
	state := c.conn.ConnectionState().TLS
	err := c.security.accept(stream, &state)
	release()
	switch {
	case err == nil && c.unproven.prove(c):
		return nil
	case err == nil:
		return errEvicted
	case c.proved.Load() && !errors.Is(err, ErrProof) && !errors.Is(err, errFrame):
		// The stream ended or timed out. That is no evidence against a peer that has already
		// authenticated, and requests are running on its other streams.
		stream.CancelRead(streamDone)
		stream.CancelWrite(streamDone)
		return err
	}
	c.reject(err)
	return err
}

// reject closes a connection whose peer does not know the secret, or sends a proof to a server that
// has no secret.
func (c *serverConn) reject(err error) {
	if c.conn.Context().Err() == nil {
		c.rejects.Warn(c.log, c.host, "cluster stream rejected: invalid auth", "component", "audit", "peer", c.conn.RemoteAddr().String(), "err", err)
	}
	_ = c.conn.CloseWithError(closeRejected, rejection(err))
}

// hostOf returns an address without its port. Eviction and log rate limiting are per host.
func hostOf(addr net.Addr) string {
	if a, ok := addr.(*net.UDPAddr); ok {
		return a.IP.String()
	}
	return addr.String()
}
