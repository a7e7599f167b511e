package noderpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quic-go/quic-go"

	"github.com/narad-mq/narad/internal/base/clock"
)

// Dialling.
const (
	dialTimeout = time.Second
	backoffMin  = 250 * time.Millisecond
	// DialBackoffMax is the longest time for which a node is not dialled again after a failure.
	DialBackoffMax = 2 * time.Second
)

// Errors of a dial.
var (
	errBackoff  = errors.New("backing off after a failed dial") // a dial failed recently
	errNoAnswer = errors.New("no response to the handshake within 1s")
)

// peer is an address and its current connection, if any.
type peer struct {
	client *Client
	addr   string
	tls    *tls.Config
	link   atomic.Pointer[link]

	mu      sync.Mutex // guards the rest
	dialing *dial      // the dial in progress, shared by all waiters
	failed  error      // why the last attempt failed; nil after a successful authentication
	backoff clock.Backoff
	retryAt time.Time // end of the backoff
}

// dial is an attempt all callers share; err is set before done is closed.
type dial struct {
	done chan struct{}
	link *link
	err  error
}

func newPeer(c *Client, addr string) *peer {
	return &peer{client: c, addr: addr, tls: c.security.clientTLS()}
}

// idle reports whether dropping p would lose nothing but its backoff. It never blocks, because the
// caller holds the client's lock, which a holder of p.mu may be waiting for.
func (p *peer) idle() bool {
	if !p.mu.TryLock() {
		return false
	}
	defer p.mu.Unlock()
	return p.dialing == nil && p.link.Load() == nil
}

func (p *peer) close() {
	if l := p.link.Load(); l != nil {
		l.close(closeDone, "client is closed")
	}
}

// stream returns the next stream for an operation, dialling and opening it if needed. ctx limits
// only this caller's wait; the dial or open continues for other callers.
func (p *peer) stream(ctx context.Context, op Op) (*clientStream, error) {
	if l := p.link.Load(); l != nil {
		l.dropIfWrong()
	}
	l := p.link.Load()
	if l != nil && l.conn.Context().Err() != nil {
		p.link.CompareAndSwap(l, nil)
		l = nil
	}
	if l == nil {
		var err error
		if l, err = p.connect(ctx); err != nil {
			return nil, err
		}
	}
	// Joins, heartbeats and status requests go to whoever responds: they are how outdated records get corrected.
	if err := l.checkResponder(); err != nil && !op.skipsCatchUp() {
		return nil, err
	}
	return l.stream(ctx, laneOf(op))
}

// connect waits for the connection, and starts a dial if none is in progress.
func (p *peer) connect(ctx context.Context) (*link, error) {
	p.mu.Lock()
	if l := p.link.Load(); l != nil {
		p.mu.Unlock()
		return l, nil
	}
	d := p.dialing
	if d == nil {
		if p.failed != nil && p.client.clk.Now().Before(p.retryAt) {
			err := p.failed
			p.mu.Unlock()
			return nil, fmt.Errorf("%w: %w", errBackoff, err)
		}
		d = &dial{done: make(chan struct{})}
		if !p.client.start(func() { p.dial(d) }) {
			p.mu.Unlock()
			return nil, errClosed
		}
		p.dialing = d
	}
	p.mu.Unlock()
	select {
	case <-d.done:
		return d.link, d.err
	case <-ctx.Done():
		return nil, fmt.Errorf("while dialling: %w", ctx.Err())
	}
}

// dial connects under the client's context.
func (p *peer) dial(d *dial) {
	conn, err := p.handshake()
	if err == nil {
		d.link = newLink(p, conn)
		p.link.Store(d.link)
		context.AfterFunc(conn.Context(), func() { p.connectionEnded(d.link) })
	}
	d.err = err
	p.mu.Lock()
	p.dialing = nil
	if err != nil && p.client.ctx.Err() == nil {
		p.fail(err)
	}
	p.mu.Unlock()
	close(d.done)
}

// fail starts the backoff, which doubles with each consecutive failure. The caller holds mu.
func (p *peer) fail(err error) {
	p.failed, p.retryAt = err, p.client.clk.Now().Add(p.backoff.Next(backoffMin, DialBackoffMax))
}

// resetBackoff is called once the peer has responded and proved that it knows the secret.
func (p *peer) resetBackoff() {
	p.mu.Lock()
	p.failed, p.backoff = nil, clock.Backoff{}
	p.mu.Unlock()
}

// connectionEnded forgets a connection that has ended.
func (p *peer) connectionEnded(l *link) {
	if cause := explainClose(context.Cause(l.conn.Context())); closedAsRejecting(cause) {
		p.backOff(cause)
	}
	p.link.CompareAndSwap(l, nil)
}

// closedAsRejecting reports whether the peer closed the connection because it accepts no requests
// from this node.
//
// If the peer closed it as busy, it ran none of the unanswered requests. If it closed it as
// rejected, it ran no request from a stream without a proof: a peer that requires no proof accepts
// all such streams, and one that requires a proof accepts none. It may have run requests from a
// stream with a proof, because the stream that it rejected may be a different one.
func closedAsRejecting(cause error) bool {
	return closedBy(cause, closeRejected) || closedBy(cause, closeBusy)
}

// explainClose adds ErrNotAccepting or ErrProof to cause if the peer closed the connection as busy or
// rejected.
func explainClose(cause error) error {
	switch {
	case closedBy(cause, closeBusy):
		return fmt.Errorf("%w: %w", ErrNotAccepting, cause)
	case closedBy(cause, closeRejected):
		return fmt.Errorf("%w: %w", ErrProof, cause)
	}
	return cause
}

// closedBy reports whether the peer closed the connection with code.
func closedBy(cause error, code quic.ApplicationErrorCode) bool {
	var app *quic.ApplicationError
	return errors.As(cause, &app) && app.Remote && app.ErrorCode == code
}

// backOff starts the backoff for a peer that responds but fails authentication or rejects this
// node. Redialling immediately would fail the same way.
func (p *peer) backOff(err error) {
	p.mu.Lock()
	p.fail(err)
	p.mu.Unlock()
}

func (p *peer) handshake() (*quic.Conn, error) {
	ctx, stop := context.WithTimeout(p.client.ctx, dialTimeout)
	defer stop()
	addr, err := resolve(ctx, p.addr)
	if err != nil {
		return nil, err
	}
	transport, err := p.client.socket()
	if err != nil {
		return nil, err
	}
	conn, err := transport.Dial(ctx, addr, p.tls, quicConfig(-1))
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		// This must not look like the caller's own deadline.
		return nil, fmt.Errorf("dial %s: %w", addr, errNoAnswer)
	case err != nil:
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	}
	return conn, nil
}

// resolve looks a host up, and like net.ResolveUDPAddr prefers an IPv4 address.
func resolve(ctx context.Context, addr string) (net.Addr, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("port of %q: %w", addr, err)
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			return nil, err
		}
		ip = ips[0]
		for _, candidate := range ips {
			if candidate.Unmap().Is4() {
				ip = candidate
				break
			}
		}
	}
	return net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip.Unmap(), uint16(number))), nil
}
