package raftnet

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"
)

// ErrHandshake: a port answers, but not with TLS that both ends trust.
var ErrHandshake = errors.New("no handshake")

// Probe dials Raft ports as a node would, and says nothing to them.
type Probe struct{ tls *raftTLS }

// NewProbe reads the files, nil for plaintext, and holds the certificate to what peers with the
// same CA file ask of it at either end of a connection. chain leads from it to its CA.
func NewProbe(files *TLS, now time.Time) (_ *Probe, chain []*x509.Certificate, err error) {
	t, err := loadTLS(files)
	if err != nil {
		return nil, nil, err
	}
	if t == nil {
		return &Probe{}, nil, nil
	}
	o := x509.VerifyOptions{DNSName: clusterName, Roots: t.client.RootCAs, Intermediates: x509.NewCertPool(), CurrentTime: now}
	for _, der := range t.client.Certificates[0].Certificate[1:] {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, nil, err
		}
		o.Intermediates.AddCert(cert)
	}
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		o.KeyUsages = []x509.ExtKeyUsage{usage}
		chains, err := t.leaf.Verify(o)
		if err != nil {
			return nil, nil, fmt.Errorf("%w; want one of the CA for %s, with serverAuth and clientAuth", err, clusterName)
		}
		chain = chains[0]
	}
	return &Probe{t}, chain, nil
}

// Dial connects, and hangs up.
func (p *Probe) Dial(addr string, timeout time.Duration) error {
	conn, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return err
	}
	if p.tls != nil {
		conn, err = p.tls.dial(conn, timeout)
		if late, ok := errors.AsType[net.Error](err); ok && late.Timeout() {
			return err
		} else if err != nil {
			return fmt.Errorf("%w: %w", ErrHandshake, err)
		}
	}
	if secure, ok := conn.(*tls.Conn); ok {
		return awaitVerdict(secure, timeout)
	}
	return conn.Close()
}

// awaitVerdict hangs up, and waits for the peer to do so: under TLS 1.3 a client learns only by
// reading that its certificate was refused.
func awaitVerdict(conn *tls.Conn, timeout time.Duration) error {
	defer conn.Close()
	limit, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	defer context.AfterFunc(limit, func() { _ = conn.NetConn().Close() })() // ends the read

	_ = conn.CloseWrite() // fails if the peer has hung up; the read says why
	_, err := conn.Read(make([]byte, 1))
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		return fmt.Errorf("%w: it refuses this node's certificate: %w", ErrHandshake, err)
	}
	return nil
}
