package httpserver

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/userfile"
)

const (
	reloadEvery = time.Second     // at most, and only when a client connects
	warnEvery   = time.Minute     // between warnings about unusable files or an expired certificate
	keyGrace    = 3 * time.Second // for the certificate to follow a new key, before the log warns
)

var errExpired = errors.New("its certificate has expired")

// Certificate is the certificate of the API port. It is reloaded when the content of its files changes
// (TLS-4), whether they are overwritten, renamed, or behind a symlink that changes.
type Certificate struct {
	certFile, keyFile string
	clock             clock.Clock
	log               *slog.Logger
	warnings          *telemetry.Limiter
	inUse             atomic.Pointer[tls.Certificate]

	mu          sync.Mutex // held by the handshake that reads the files; guards the fields below
	readAt      time.Time
	chain, key  []byte    // the content that inUse was parsed from
	keyOffSince time.Time // since when only the key has changed, and is unusable; zero otherwise
}

// LoadCertificate reads the files that the settings name.
func LoadCertificate(cfg config.HTTP, clk clock.Clock, log *slog.Logger) (*Certificate, error) {
	c := &Certificate{certFile: cfg.TLSCertFile, keyFile: cfg.TLSKeyFile, clock: clk, log: log, warnings: telemetry.NewLimiter(clk, warnEvery)}
	if _, err := c.read(); err != nil {
		return nil, err
	}
	c.warnIfExpired()
	return c, nil
}

// NotAfter is when the certificate in use expires.
func (c *Certificate) NotAfter() time.Time { return c.inUse.Load().Leaf.NotAfter }

// Listener wraps l in TLS. It offers no HTTP/2, because the connection limit bounds requests only
// if each connection carries one at a time.
func (c *Certificate) Listener(l net.Listener) net.Listener {
	return tls.NewListener(l, &tls.Config{
		MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"},
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			c.reload()
			return c.inUse.Load(), nil
		},
	})
}

// reload reads the files if a reload is due. A hung disk blocks only one handshake.
func (c *Certificate) reload() {
	if !c.mu.TryLock() {
		return
	}
	defer c.mu.Unlock()
	if c.clock.Now().Sub(c.readAt) < reloadEvery {
		return
	}
	keyAlone, err := c.read()
	if !keyAlone {
		c.keyOffSince = time.Time{}
	} else if c.keyOffSince.IsZero() {
		c.keyOffSince = c.readAt
	}
	if err != nil && (!keyAlone || c.readAt.Sub(c.keyOffSince) >= keyGrace) {
		kind := "files"
		if errors.Is(err, errExpired) { // a recent warning about a mismatched key must not suppress this one
			kind = "expired files"
		}
		c.warnings.Warn(c.log, kind, "http TLS files cannot be used; the certificate in use stays", "err", err, "not_after", c.NotAfter())
	}
	c.warnIfExpired()
}

// read loads the files. With an error, keyAlone reports that the certificate's file is unchanged.
func (c *Certificate) read() (keyAlone bool, err error) {
	c.readAt = c.clock.Now()
	chain, err := userfile.ReadPEM(c.certFile)
	if err != nil {
		return false, fmt.Errorf("http.tls_cert_file: %w", err)
	}
	old := c.inUse.Load()
	sameChain := old != nil && bytes.Equal(chain, c.chain)
	key, err := userfile.ReadPEM(c.keyFile)
	if err != nil {
		return sameChain, fmt.Errorf("http.tls_key_file: %w", err)
	}
	if sameChain && bytes.Equal(key, c.key) {
		return false, nil
	}
	pair, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return sameChain, fmt.Errorf("http.tls_cert_file %s with http.tls_key_file %s: %w", c.certFile, c.keyFile, err)
	}
	if old != nil && c.readAt.After(pair.Leaf.NotAfter) && !c.readAt.After(old.Leaf.NotAfter) {
		return false, fmt.Errorf("http.tls_cert_file %s: %w, at %s: put a valid one there before the next start", c.certFile, errExpired, pair.Leaf.NotAfter.Format(time.RFC3339))
	}
	c.chain, c.key = chain, key
	c.inUse.Store(&pair)
	c.log.Info("http TLS certificate in use", "names", pair.Leaf.DNSNames, "addresses", pair.Leaf.IPAddresses, "not_after", pair.Leaf.NotAfter)
	return false, nil
}

func (c *Certificate) warnIfExpired() {
	if c.clock.Now().After(c.NotAfter()) {
		c.warnings.Warn(c.log, "expired", "http TLS certificate has expired; replace its files, no restart is needed", "file", c.certFile, "not_after", c.NotAfter())
	}
}
