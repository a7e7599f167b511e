package noderpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// Limits of the client.
const (
	fallbackBudget = 5 * time.Second // timeout for a caller without a deadline
	peersMax       = 4096            // addresses that a client keeps state for
	attemptsMax    = 2               // for a request whose connection ended before any byte was written
)

// ErrUnreached means that no part of the request was executed, so it is safe to retry. After any
// other error from Call, the outcome is unknown.
var ErrUnreached = errors.New("node not reached")

// ErrNotAccepting means that the node said it accepts no requests, because it is stopping or at
// capacity. The error also matches ErrUnreached.
var ErrNotAccepting = errors.New("the node is not accepting requests")

// Errors of a call. The first two are wrapped with ErrUnreached.
var (
	errClosed   = errors.New("node RPC client is closed")
	errTooMany  = errors.New("too many peer addresses")
	errLostConn = errors.New("connection lost")
)

// ProtocolError means that the peer could not parse the request, or this node could not parse the
// response. The outcome is unknown.
type ProtocolError struct{ Text string }

func (e *ProtocolError) Error() string { return "cluster rpc: " + e.Text }

// ClientOptions configures a Client.
type ClientOptions struct {
	// Name distinguishes a node's clients in log lines, such as main and introduction.
	Name string
	// Secret is the cluster secret. If it is empty, no proofs are sent, which is an error with
	// Secured.
	Secret  []byte
	Secured bool
	// AllowLegacy allows falling back to the authentication of releases that predate proofs.
	AllowLegacy bool
	// Cluster returns this node's cluster id, or zero while it is unknown; nil means always
	// unknown. Peers of another cluster are rejected.
	Cluster func() model.ID
	// Members returns the member records, which say which node an address belongs to. It is called for
	// every request; nil = any node may respond.
	Members func() []model.Member
	Clock   clock.Clock
	Logger  *slog.Logger
	// Metrics counts the calls. It may be nil.
	Metrics *Metrics
	Replica Replica // nil = none
}

// Client calls other nodes, over one connection to each, from a UDP socket of its own
// that it opens on first use. All methods are safe for concurrent use.
type Client struct {
	security security
	log      *slog.Logger
	clk      clock.Clock
	metrics  *Metrics
	buffers  buffers
	replica  Replica
	members  func() []model.Member
	warn     *telemetry.Limiter // rate-limits warnings per address

	ctx     context.Context // of dials and connections; ends with Close
	cancel  context.CancelFunc
	running sync.WaitGroup // dials, stream opens, readers, pings

	mu        sync.RWMutex // guards the rest
	peers     map[string]*peer
	transport *quic.Transport // nil before the first dial
	closed    bool
}

// NewClient returns a client without opening a socket. It returns ErrNoSecret for a secured node
// without a secret.
func NewClient(o ClientOptions) (*Client, error) {
	sec, err := newSecurity(o.Secret, o.Secured, o.AllowLegacy, o.Cluster)
	if err != nil {
		return nil, err
	}
	metrics := o.Metrics
	if metrics == nil {
		metrics = NewMetrics(nil)
	}
	c := &Client{
		security: sec, log: o.Logger.With("rpc_client", o.Name), clk: o.Clock, metrics: metrics,
		replica: replicaOr(o.Replica), peers: map[string]*peer{},
		members: o.Members, warn: telemetry.NewLimiter(o.Clock, time.Minute),
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Call sends op with the encoded fields in body to the node at addr (host:port). It waits for the
// response until ctx ends, or for 5 s if ctx has no deadline. It then waits for this node's
// metadata to catch up with the responder's, and sets Response.Ahead if that does not happen in
// time. Call does not retain body, and the caller owns the response. An error status is returned as
// a response, not as an error.
func (c *Client) Call(ctx context.Context, addr string, op Op, body []byte) (Response, error) {
	start := c.clk.Now()
	if _, ok := ctx.Deadline(); !ok {
		var stop context.CancelFunc
		ctx, stop = context.WithTimeout(ctx, fallbackBudget)
		defer stop()
	}
	res, err := c.call(ctx, addr, op, body)
	if err != nil {
		err = fmt.Errorf("%s to %s: %w", op, addr, err)
	}
	c.metrics.observe(op, res, err, c.clk.Now().Sub(start))
	if err != nil || op.skipsCatchUp() {
		return res, err
	}
	if res.index, err = acceptStamp(c.replica, res.index); err != nil {
		return Response{}, fmt.Errorf("%s to %s: %w", op, addr, err)
	}
	res.Ahead = !c.replica.Reach(ctx, res.index)
	return res, nil
}

func (c *Client) call(ctx context.Context, addr string, op Op, body []byte) (Response, error) {
	if 1+len(body) > bodyMax {
		return Response{}, fmt.Errorf("%w: %w: %d bytes, at most %d", ErrUnreached, ErrFrameTooLarge, len(body), bodyMax-1)
	}
	p, err := c.peer(addr)
	if err != nil {
		return Response{}, fmt.Errorf("%w: %w", ErrUnreached, err)
	}
	for attempt := 1; ; attempt++ {
		st, err := p.stream(ctx, op)
		if err == nil {
			var res Response
			if res, err = st.call(ctx, op, body); !errors.Is(err, errUnwritten) {
				return res, err
			}
		}
		if ctx.Err() != nil || attempt == attemptsMax || !errors.Is(err, errUnwritten) {
			return Response{}, fmt.Errorf("%w: %w", ErrUnreached, err)
		}
	}
}

// peer returns the state for an address. At peersMax, it makes room by dropping addresses that have
// no connection.
func (c *Client) peer(addr string) (*peer, error) {
	c.mu.RLock()
	p, closed := c.peers[addr], c.closed
	c.mu.RUnlock()
	if p != nil && !closed {
		return p, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, errClosed
	}
	if p := c.peers[addr]; p != nil {
		return p, nil
	}
	if len(c.peers) >= peersMax {
		maps.DeleteFunc(c.peers, func(_ string, p *peer) bool { return p.idle() })
	}
	if len(c.peers) >= peersMax {
		return nil, fmt.Errorf("%w: %d", errTooMany, peersMax)
	}
	p = newPeer(c, addr)
	c.peers[addr] = p
	return p, nil
}

// socket returns the client's transport, opening its socket the first time.
func (c *Client) socket() (*quic.Transport, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, errClosed
	}
	if c.transport == nil {
		socket, err := net.ListenUDP("udp", nil)
		if err != nil {
			return nil, fmt.Errorf("open the UDP socket of node RPC: %w", err)
		}
		c.transport = &quic.Transport{Conn: socket, ConnectionIDLength: connectionIDLength}
	}
	return c.transport, nil
}

// start runs f on a goroutine that Close waits for, or returns false if the client is closed. f
// must return soon after the client's context ends.
func (c *Client) start(f func()) bool {
	c.mu.RLock()
	defer c.mu.RUnlock()
	if c.closed {
		return false
	}
	c.running.Go(f)
	return true
}

// Close fails every call, closes the connections and the socket, and waits.
func (c *Client) Close() error {
	c.mu.Lock()
	already := c.closed
	c.closed = true
	peers, transport := c.peers, c.transport
	c.mu.Unlock()
	c.cancel()
	if already {
		c.running.Wait()
		return nil
	}
	for _, p := range peers {
		p.close()
	}
	c.running.Wait()
	if transport == nil {
		return nil
	}
	return errors.Join(transport.Close(), transport.Conn.Close())
}
