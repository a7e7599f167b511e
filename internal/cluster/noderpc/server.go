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

// Bounds of the serving side.
const (
	handshakeTimeout = 5 * time.Second
	proofWait        = 5 * time.Second  // for the proof, on either side, and for the first stream to show one
	connsMax         = 1024             // connections, of all peers
	drainMax         = 5 * time.Second  // for running requests, and for peers to take the answers, when the node stops
	rejectLogPeriod  = 10 * time.Second // between two lines about one peer's host
)

// errEvicted: a connection had to make room before a stream of it showed its proof.
var errEvicted = errors.New("connection made room for another")

// Handler serves one operation. body is the operation's fields, valid until it returns;
// ctx ends when the requester gives up, its stream ends, or the server closes. A consume
// whose requester gave up while it waited for a gate still reaches its handler, with ctx
// ended, so that the hold of a claim ends (NET-5). It runs once this node's replica
// shows what the requester's did, or Behind(ctx) is true.
type Handler func(ctx context.Context, body []byte) Response

// ServerOptions are those of a Server.
type ServerOptions struct {
	// Addr is the UDP address to bind, host:port.
	Addr string
	// Node is this node's id, by which clients check whom they reached.
	Node string
	// Secret is the cluster secret; empty leaves the streams open, which Secured refuses.
	Secret  []byte
	Secured bool
	// AllowLegacy also accepts what releases before the proofs show.
	AllowLegacy bool
	// Cluster is the one this node is of, zero while it knows none; nil = it never does.
	// Peers of another one are refused.
	Cluster func() model.ID
	// ResetKey is the same after a restart, so that peers learn of it at once; zero = one
	// of this process.
	ResetKey ResetKey
	Clock    clock.Clock
	Logger   *slog.Logger
	// Registry counts panics of handlers in narad_errors_total; nil counts nowhere.
	Registry prometheus.Registerer
	Replica  Replica // nil = none
}

// route is how an operation is served.
type route struct {
	handle Handler
	gate   func(body []byte) Gate // nil is GateNone
}

// Server answers the requests of other nodes. All methods are safe for concurrent use.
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

	transport *quic.Transport
	listener  *quic.Listener
	ctx       context.Context // of every request; ends with Close
	cancel    context.CancelFunc
	leaving   context.Context // done from Drain on: no request is started any more
	leave     context.CancelFunc
	running   sync.WaitGroup // the accept loop and everything it starts

	mu     sync.Mutex    // guards the rest
	conns  int           // connections held
	empty  chan struct{} // closed once there is none and will be none
	closed bool
}

// Listen binds and serves at once; operations come by Handle. A secured node without a
// secret is refused with ErrNoSecret before anything is bound.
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
	s.leaving, s.leave = context.WithCancel(s.ctx)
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

// Handle serves op by h from now on. gate says through which gate a request goes, by its
// body; nil is GateNone.
func (s *Server) Handle(op Op, h Handler, gate func(body []byte) Gate) {
	s.routes[op].Store(&route{handle: h, gate: gate})
}

// Ready ends the time in which an operation without a handler may still get one: until
// then it is answered 503, from now on 400.
func (s *Server) Ready() { s.ready.Store(true) }

// Logger is the logger of the node's RPC, for handlers that fail in a way their requester
// is not told.
func (s *Server) Logger() *slog.Logger { return s.log }

// Addr is the bound address, host:port.
func (s *Server) Addr() string { return s.transport.Conn.LocalAddr().String() }

// Drain starts no request any more, and returns once every one that runs was answered and
// its peer has the answer, or after drainMax. Peers are told of each other request that
// nothing of it was run. Part of a graceful stop.
func (s *Server) Drain() {
	s.refuse()
	timer := s.clk.NewTimer(drainMax)
	defer timer.Stop()
	select {
	case <-s.empty:
	case <-timer.C():
		s.log.Warn("requests of other nodes still ran, or their answers were not taken, when the node stopped", "waited", drainMax)
	}
}

// refuse ends the time in which requests and connections are accepted.
func (s *Server) refuse() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leaving.Err() != nil {
		return
	}
	s.leave()
	if s.conns == 0 {
		close(s.empty)
	}
}

// closeMax bounds the wait for handlers whose context has ended: one may wait for a disk.
const closeMax = 5 * time.Second

// Close accepts no more, ends the context of every running request, waits for their
// handlers, and closes the connections.
func (s *Server) Close() error {
	s.refuse()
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

// admit counts a connection, unless the node holds as many as it may.
func (s *Server) admit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.leaving.Err() != nil || s.conns >= connsMax {
		return false
	}
	s.conns++
	return true
}

// dismiss forgets a connection that ended.
func (s *Server) dismiss() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.conns--
	if s.conns == 0 && s.leaving.Err() != nil {
		close(s.empty)
	}
}

// serverConn is a connection a peer opened.
type serverConn struct {
	*Server
	conn    *quic.Conn
	host    string       // the peer's, without port
	proved  atomic.Bool  // a stream of it showed a proof; set under the lock of unproven
	streams atomic.Int32 // that are served; below 0 = none will be
	broken  atomic.Bool  // one of them ended otherwise than in order
}

// noStreams is the count of a connection that serves no stream any more.
const noStreams = math.MinInt32 / 2

func (s *Server) serveConn(conn *quic.Conn) {
	if !s.admit() {
		_ = conn.CloseWithError(closeBusy, "too many connections, or the node is stopping")
		return
	}
	c := &serverConn{Server: s, conn: conn, host: hostOf(conn.RemoteAddr())}
	if evicted := s.unproven.admit(c); evicted != nil {
		_ = evicted.conn.CloseWithError(closeBusy, "too many connections without a proof")
	}
	limit, stop := context.WithTimeout(s.ctx, proofWait)
	unwatch := context.AfterFunc(limit, func() {
		if !c.proved.Load() {
			_ = conn.CloseWithError(closeRejected, "no stream showed a proof in time")
		}
	})
	unhook := context.AfterFunc(s.leaving, c.drain)
	defer func() {
		c.end()
		unhook()
		unwatch()
		stop()
		s.unproven.leave(c)
		s.dismiss()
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
			continue // leave is closing the connection, with the code that says what ran
		}
		s.running.Go(func() {
			c.serveStream(stream)
			if c.streams.Add(-1) == 0 && s.leaving.Err() != nil {
				c.leave()
			}
		})
	}
}

// drain ends a connection on which nothing runs. Any other ends with its last stream.
func (c *serverConn) drain() {
	if c.unproven.leave(c) {
		_ = c.conn.CloseWithError(closeBusy, "node is stopping")
		return
	}
	c.leave()
}

// leave ends the connection unless a stream is served. Closing it as busy says that nothing
// ran of what is not answered, which holds if every stream ended in order.
func (c *serverConn) leave() {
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

// authenticate holds a new stream to the secret, and closes the connection of one that
// does not know it. Where another stream showed it already, one that shows nothing ends
// alone.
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
		// The stream ended, or was slow: that tells nothing against a peer that has shown
		// the secret, and requests of its other streams are running.
		stream.CancelRead(streamDone)
		stream.CancelWrite(streamDone)
		return err
	}
	c.reject(err)
	return err
}

// reject closes a connection whose peer does not know the secret, or knows one where
// there is none.
func (c *serverConn) reject(err error) {
	if c.conn.Context().Err() == nil {
		c.rejects.Warn(c.log, c.host, "cluster stream rejected: invalid auth", "component", "audit", "peer", c.conn.RemoteAddr().String(), "err", err)
	}
	_ = c.conn.CloseWithError(closeRejected, rejection(err))
}

// hostOf is an address without its port: by it connections are told apart, and repeated
// lines about a peer held back.
func hostOf(addr net.Addr) string {
	if a, ok := addr.(*net.UDPAddr); ok {
		return a.IP.String()
	}
	return addr.String()
}
