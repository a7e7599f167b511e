package raftnet

import (
	"context"
	"log/slog"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
)

// Expiry is checked at startup and every hour. An expired certificate is logged every day (TLS-2).
const (
	certCheckEvery   = time.Hour
	certExpiredEvery = 24 * time.Hour
	day              = 24 * time.Hour
)

// The conditions of /readyz that degrade a node without making it not ready.
const (
	DegradedCertificate = "raft_tls_certificate_expired"
	DegradedCA          = "raft_tls_ca_expired" // every CA of the bundle
)

// certLine is a log line about a certificate.
type certLine struct {
	level slog.Level
	text  string
}

// certWatch logs the approaching expiry of one certificate. It is not safe for concurrent use.
type certWatch struct {
	kind     string // "leaf" or "ca"
	name     string // as in log lines
	notAfter time.Time
	stage    int       // how many of certStages have been logged
	loggedAt time.Time // when the last stage was logged
}

// certStages are the expiry warnings. Each is logged once, and the last is repeated every day.
var certStages = [...]struct {
	before time.Duration
	certLine
}{
	{30 * day, certLine{slog.LevelWarn, " expires in less than 30 days"}},
	{7 * day, certLine{slog.LevelWarn, " expires in less than 7 days"}},
	{day, certLine{slog.LevelError, " expires in less than a day"}},
	{0, certLine{slog.LevelError, " has expired"}},
}

// due returns the line to log now, if any. If several stages have passed, it returns only the
// latest.
func (w *certWatch) due(now time.Time) (certLine, bool) {
	reached := 0
	for reached < len(certStages) && w.notAfter.Sub(now) < certStages[reached].before {
		reached++
	}
	again := reached == len(certStages) && now.Sub(w.loggedAt) >= certExpiredEvery
	if reached <= w.stage && !again {
		return certLine{}, false
	}
	w.stage, w.loggedAt = reached, now
	last := certStages[reached-1]
	return certLine{last.level, w.name + last.text}, true
}

func (w *certWatch) check(now time.Time, log *slog.Logger) {
	line, due := w.due(now)
	if !due {
		return
	}
	attrs := []slog.Attr{slog.String("kind", w.kind), slog.Time("not_after", w.notAfter)}
	if now.After(w.notAfter) {
		attrs = append(attrs, slog.Duration("expired_for", now.Sub(w.notAfter)))
	}
	log.LogAttrs(context.Background(), line.level, line.text, attrs...)
}

// watchCertificates logs which certificates are in use, then watches their expiry until quit is
// closed.
func (t *raftTLS) watchCertificates(clk clock.Clock, log *slog.Logger, quit <-chan struct{}) {
	now := clk.Now()
	ca, _ := t.earliestCA(now)
	log.Info("raft TLS certificate in use", "not_before", t.leaf.NotBefore, "not_after", t.leaf.NotAfter, "ca_not_after", ca.NotAfter)
	if now.Before(t.leaf.NotBefore) {
		log.Error("raft TLS certificate is not valid yet", "kind", "leaf", "not_before", t.leaf.NotBefore)
	}
	if now.Before(ca.NotBefore) {
		log.Error("raft TLS CA certificate is not valid yet", "kind", "ca", "not_before", ca.NotBefore)
	}
	watches := []*certWatch{
		{kind: "leaf", name: "raft TLS certificate", notAfter: t.leaf.NotAfter},
		{kind: "ca", name: "raft TLS CA certificate", notAfter: ca.NotAfter},
	}
	timer := clk.NewTimer(certCheckEvery)
	defer timer.Stop()
	for {
		for _, w := range watches {
			w.check(clk.Now(), log)
		}
		select {
		case <-timer.C():
			timer.Reset(certCheckEvery)
		case <-quit:
			return
		}
	}
}

// Degraded returns the TLS problems that do not make the node unready. A node with an expired
// certificate keeps working until its connections break.
func (t *Transport) Degraded() (conditions []string) {
	secure := t.stream.tls
	if secure == nil {
		return nil
	}
	now := t.clock.Now()
	if now.After(secure.leaf.NotAfter) {
		conditions = append(conditions, DegradedCertificate)
	}
	if _, expired := secure.earliestCA(now); expired {
		conditions = append(conditions, DegradedCA)
	}
	return conditions
}

// CertificateExpiry returns when the certificate and the earliest-expiring CA of the bundle expire.
// ok is false without TLS.
func (t *Transport) CertificateExpiry() (leaf, ca time.Time, ok bool) {
	secure := t.stream.tls
	if secure == nil {
		return leaf, ca, false
	}
	first, _ := secure.earliestCA(t.clock.Now())
	return secure.leaf.NotAfter, first.NotAfter, true
}
