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

// ErrHandshake means that a port responds, but the mutual TLS handshake fails.
var ErrHandshake = errors.New("no handshake")

// Probe dials Raft ports as a node would, without sending a request.
type Probe struct{ tls *raftTLS }

// NewProbe reads the TLS files (nil for plaintext) and verifies the certificate as a peer with the
// same CA file would, for both client and server use. chain leads from the certificate to its CA.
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

// Dial connects to addr and closes the connection.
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
		return awaitRejection(secure, timeout)
	}
	return conn.Close()
}

// awaitRejection closes the write side and waits for the peer to close. With TLS 1.3, a client
// learns that its certificate was rejected only by reading.
func awaitRejection(conn *tls.Conn, timeout time.Duration) error {
	defer conn.Close()
	limit, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	defer context.AfterFunc(limit, func() { _ = conn.NetConn().Close() })() // ends the read

	_ = conn.CloseWrite() // fails if the peer has hung up; the read says why
	_, err := conn.Read(make([]byte, 1))
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		return fmt.Errorf("%w: it rejects this node's certificate: %w", ErrHandshake, err)
	}
	return nil
}
