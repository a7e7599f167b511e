package raftnet

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"time"
)

// ErrHandshake: a port answers, but not with TLS that this node trusts.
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
	return conn.Close()
}
