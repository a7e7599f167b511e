// Package preflight finds out what would go wrong if a node started, by trying the steps of a start. It leaves no
// files behind and does not disturb a running node.
package preflight

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/userfile"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// expiresSoon is how long before a certificate expires the check warns.
const expiresSoon = 14 * 24 * time.Hour

// Status is the severity of a finding.
type Status string

// The statuses.
const (
	OK   Status = "ok"
	Warn Status = "warn" // the node would serve, now or once its peers run
	Fail Status = "fail" // the node would not start, or would be unusable
)

// Finding is the result of one check.
type Finding struct {
	Status Status `json:"status"`
	Area   string `json:"area"`
	Text   string `json:"text"`
}

// Options is what a node would be started with.
type Options struct {
	Config  config.Config // not validated yet
	Secret  string        // of the cluster
	Unknown []string      // NARAD_* variables that are not settings
	FS      disk.FS
	Clock   clock.Clock

	AdminPassword string // root's initial password; "" = generate one

	OtherVariables []string // variables that are read but are not settings; an Unknown one may be a misspelling
	Warnings       []string // about the environment
}

type checker struct {
	Options
	area     string
	findings []Finding

	raft    *raftnet.Probe // nil = its files cannot be used
	cluster model.ID       // that the data directory belongs to
	peers   []peerResponse
}

// Check checks all areas, or only the settings if they are invalid.
func Check(ctx context.Context, o Options) []Finding {
	c := &checker{Options: o, area: "settings"}
	if !c.settings() {
		return c.findings
	}
	for _, step := range []struct {
		area string
		run  func()
	}{
		{"ports", c.ports}, {"volume", c.volume}, {"limits", c.limits}, {"certificates", c.certificates},
		{"peers", func() { c.askPeers(ctx) }}, {"clock", c.clocks},
	} {
		c.area = step.area
		step.run()
	}
	return c.findings
}

// note adds a finding for each line of a text.
func (c *checker) note(s Status, format string, args ...any) {
	for line := range strings.SplitSeq(fmt.Sprintf(format, args...), "\n") {
		c.findings = append(c.findings, Finding{s, c.area, line})
	}
}

func (c *checker) settings() (understood bool) {
	invalid := c.Config.Validate()
	if err := errors.Join(invalid, c.Config.CheckPosture(c.Secret != "")); err != nil {
		c.note(Fail, "%v", err)
	} else {
		c.note(OK, "valid for node %s", c.Config.Cluster.NodeID)
	}
	// Only a warning: the password has no effect once there are users, and only the metadata knows whether there
	// are.
	if err := access.ValidatePassword("NARAD_ADMIN_PASSWORD", c.AdminPassword); err != nil && c.AdminPassword != "" && c.Config.Security.Enabled {
		c.note(Warn, "%v: shorten it, or nobody can sign in to a new cluster", err)
	}
	for _, name := range c.Unknown {
		if meant := config.SimilarVariable(name, c.OtherVariables...); meant != "" {
			c.note(Warn, "%s is not a setting and has no effect; did you mean %s?", name, meant)
		} else {
			c.note(Warn, "%s is not a setting and has no effect", name)
		}
	}
	for _, text := range c.Warnings {
		c.note(Warn, "%s", text)
	}
	for _, why := range c.Config.MisplacedSelf() {
		c.note(Warn, "other nodes may be unable to reach this node: %s", why)
	}
	return invalid == nil
}

func (c *checker) ports() {
	h := &c.Config.HTTP
	for _, p := range []struct{ key, network, addr string }{
		{"http.addr", "tcp", h.Addr}, {"http.addr", "udp", h.Addr}, {"cluster.addr", "tcp", c.Config.Cluster.Addr},
		{"http.metrics_addr", "tcp", h.MetricsAddr}, {"http.pprof_addr", "tcp", h.PprofAddr},
	} {
		if p.addr == "" || p.key == "http.pprof_addr" && p.addr == h.MetricsAddr { // those two may share one
			continue
		}
		l, err := listen(p.network, p.addr)
		if err != nil {
			c.note(Fail, "%v: stop the process that uses the port, or change %s", err, p.key)
			continue
		}
		defer l.Close() // hold all ports at once, as a node does
		c.note(OK, "%s %s is free (%s)", p.network, p.addr, p.key)
	}
}

func listen(network, addr string) (io.Closer, error) {
	if network == "udp" {
		return net.ListenPacket(network, addr)
	}
	return net.Listen(network, addr)
}

func (c *checker) certificates() {
	cfg := &c.Config
	switch pair, err := userfile.ReadKeyPair(cfg.HTTP.TLSCertFile, cfg.HTTP.TLSKeyFile); {
	case !cfg.HTTP.TLS():
		c.note(OK, "none for clients: the API speaks plain HTTP")
	case err != nil:
		c.note(Fail, "http.tls_cert_file, http.tls_key_file: %v", err)
	case len(names(pair.Leaf)) == 0:
		c.note(Fail, "http.tls_cert_file names no host, so clients reject it: give it a subjectAltName")
	case !forServers(pair.Leaf):
		c.note(Fail, "http.tls_cert_file is not a server certificate, so clients reject it: give it the extendedKeyUsage serverAuth")
	default:
		c.validity("http.tls_cert_file", pair.Leaf)
		c.namesListener(pair.Leaf)
	}
	var files *raftnet.TLS
	if sec := cfg.Security; cfg.RaftTLS() {
		files = &raftnet.TLS{CertFile: sec.ClusterTLSCertFile, KeyFile: sec.ClusterTLSKeyFile, CAFile: sec.ClusterTLSCAFile}
	}
	probe, chain, err := raftnet.NewProbe(files, c.Clock.Now())
	if c.raft = probe; err != nil {
		c.note(Fail, "security.cluster_tls_cert_file, its key or its CA: %v", err)
	}
	key := "security.cluster_tls_cert_file"
	for _, cert := range chain {
		c.validity(key, cert)
		key = "the CA of " + key
	}
}

// namesListener only warns, because clients may use another name or a load balancer.
func (c *checker) namesListener(cert *x509.Certificate) {
	host, _, _ := net.SplitHostPort(c.Config.HTTP.Addr)
	host, _, _ = strings.Cut(host, "%") // a certificate names no zone
	if host != "" && !net.ParseIP(host).IsUnspecified() && cert.VerifyHostname(host) != nil {
		c.note(Warn, "http.tls_cert_file does not name %s (http.addr), so clients that connect by that name reject it: add it to the subjectAltName", host)
	}
}

func (c *checker) validity(what string, cert *x509.Certificate) {
	if hosts := names(cert); len(hosts) > 0 {
		what += " (for " + strings.Join(hosts, ", ") + ")"
	}
	switch now, end := c.Clock.Now(), stamp(cert.NotAfter); {
	case now.Before(cert.NotBefore):
		c.note(Fail, "%s is valid from %s, but it is %s: check the clock", what, stamp(cert.NotBefore), stamp(now))
	case now.After(cert.NotAfter):
		c.note(Fail, "%s expired at %s: renew it", what, end)
	case cert.NotAfter.Sub(now) < expiresSoon:
		c.note(Warn, "%s expires at %s: renew it", what, end)
	default:
		c.note(OK, "%s is valid until %s", what, end)
	}
}

// forServers reports whether a certificate is valid for a server. A certificate that names no usage is valid for
// all.
func forServers(cert *x509.Certificate) bool {
	return len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) == 0 ||
		slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageServerAuth) || slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny)
}

func names(cert *x509.Certificate) (hosts []string) {
	for _, ip := range cert.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return append(hosts, cert.DNSNames...)
}

func stamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }
