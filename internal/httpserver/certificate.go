package httpserver

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/config"
	"github.com/narad-mq/narad/internal/disk"
	"github.com/narad-mq/narad/internal/telemetry"
)

const (
	reloadEvery = time.Second // at most; and only when a client connects
	warnEvery   = time.Minute // of files that cannot be used, and of a certificate that has expired
	pemBytesMax = 1 << 20
)

// Certificate is the one that the API port shows. It follows its files (TLS-4) by their content,
// which holds however they are replaced: written over, renamed, or behind a link that is turned.
type Certificate struct {
	certFile, keyFile string
	clock             clock.Clock
	log               *slog.Logger
	warnings          *telemetry.Limiter
	inUse             atomic.Pointer[tls.Certificate]

	mu     sync.Mutex // is held by the one handshake that reads the files; guards below
	readAt time.Time
	chain  []byte // the file that inUse was made of
}

// LoadCertificate reads the files that the settings name.
func LoadCertificate(cfg config.HTTP, clk clock.Clock, log *slog.Logger) (*Certificate, error) {
	c := &Certificate{certFile: cfg.TLSCertFile, keyFile: cfg.TLSKeyFile, clock: clk, log: log, warnings: telemetry.NewLimiter(clk, warnEvery)}
	if err := c.read(); err != nil {
		return nil, err
	}
	c.warnIfExpired()
	return c, nil
}

// NotAfter is when the certificate in use expires.
func (c *Certificate) NotAfter() time.Time { return c.inUse.Load().Leaf.NotAfter }

// Listener speaks TLS on the connections of l. It offers no HTTP/2: the bound on connections is
// one on requests only while each carries one at a time.
func (c *Certificate) Listener(l net.Listener) net.Listener {
	return tls.NewListener(l, &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			c.reload()
			return c.inUse.Load(), nil
		},
	})
}

// reload reads the files if it is time to. A disk that hangs holds up one handshake, not all.
func (c *Certificate) reload() {
	if !c.mu.TryLock() {
		return
	}
	defer c.mu.Unlock()
	if c.clock.Now().Sub(c.readAt) < reloadEvery {
		return
	}
	if err := c.read(); err != nil {
		c.warnings.Warn(c.log, "files", "http TLS files cannot be used; the certificate in use stays", "err", err, "not_after", c.NotAfter())
	}
	c.warnIfExpired()
}

func (c *Certificate) read() error {
	c.readAt = c.clock.Now()
	chain, err := disk.ReadFile(disk.OS{}, c.certFile, pemBytesMax)
	if err != nil {
		return fmt.Errorf("http.tls_cert_file: %w", err)
	}
	if c.inUse.Load() != nil && bytes.Equal(chain, c.chain) {
		return nil
	}
	key, err := disk.ReadFile(disk.OS{}, c.keyFile, pemBytesMax)
	if err != nil {
		return fmt.Errorf("http.tls_key_file: %w", err)
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return fmt.Errorf("http.tls_cert_file %s with http.tls_key_file %s: %w", c.certFile, c.keyFile, err)
	}
	c.chain = chain
	c.inUse.Store(&pair)
	c.log.Info("http TLS certificate in use", "names", pair.Leaf.DNSNames, "addresses", pair.Leaf.IPAddresses, "not_after", pair.Leaf.NotAfter)
	return nil
}

func (c *Certificate) warnIfExpired() {
	if c.clock.Now().After(c.NotAfter()) {
		c.warnings.Warn(c.log, "expired", "http TLS certificate has expired; replace its files, no restart is needed", "file", c.certFile, "not_after", c.NotAfter())
	}
}
