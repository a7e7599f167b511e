package remote

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

const (
	checkConns     = 4 // kept idle besides one for each request with records
	headerBytesMax = 64 << 10
)

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

// pool has the connections to a remote. It speaks HTTP/1.1, so that each request has a congestion
// window of its own on a long link. It knows no proxy and follows no redirect.
type pool struct {
	guard  *guard
	clock  clock.Clock
	at     location
	roots  *x509.CertPool // nil = the system's
	limits model.RemoteLimits

	mu      sync.Mutex // guards all below
	current *http.Transport
	since   time.Time
	last    Connection
}

// Connection describes the last connection to a remote.
type Connection struct {
	RTTMS        float64   `json:"rtt_ms,omitempty"` // lookup and TCP connect
	CertNotAfter time.Time `json:"server_cert_not_after,omitzero"`
}

// transport returns the transport for one request. At the age limit all connections are replaced, busy ones when
// their request ends, so that a DNS or load balancer change takes effect.
func (p *pool) transport() *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.clock.Now()
	if p.current != nil {
		if now.Sub(p.since) < millis(p.limits.ConnMaxAgeMS) {
			return p.current
		}
		p.current.CloseIdleConnections()
	}
	p.since, p.current = now, &http.Transport{
		DialContext: p.dial, DialTLSContext: p.dial, DisableCompression: true, MaxResponseHeaderBytes: headerBytesMax,
		MaxIdleConnsPerHost: p.limits.MaxInFlight + checkConns, IdleConnTimeout: millis(p.limits.IdleConnTimeoutMS),
	}
	return p.current
}

func (p *pool) close() { p.transport().CloseIdleConnections() }

func (p *pool) lastConnection() Connection {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.last
}

func (p *pool) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, millis(p.limits.RequestTimeoutMS)) // a dial outlives its request
	defer cancel()
	began := p.clock.Now()
	conn, err := p.guard.dial(ctx, p.at)
	if err != nil {
		return nil, err
	}
	seen := Connection{RTTMS: float64(p.clock.Now().Sub(began).Microseconds()) / 1000}
	if p.at.scheme == "https" {
		secure := tls.Client(conn, &tls.Config{ServerName: p.at.host, RootCAs: p.roots, MinVersion: tls.VersionTLS12})
		if err := secure.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			if ctx.Err() != nil || connectionEnded(err) {
				return nil, err
			}
			return nil, failure(TLSFailed)
		}
		conn, seen.CertNotAfter = secure, secure.ConnectionState().PeerCertificates[0].NotAfter
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = seen
	return conn, nil
}

// connectionEnded reports whether a handshake failed because its connection ended, which is transient.
func connectionEnded(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && (op.Op == "read" || op.Op == "write") || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
