package remote

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/telemetry"
)

// metrics are the series of remotes; a node without remotes has none of them.
type metrics struct {
	requests, errors, refused, bodyBytes, wireBytes *prometheus.CounterVec
	took, slotWait                                  *prometheus.HistogramVec
}

func newMetrics(r *Registry) *metrics {
	reg, byRemote := r.opts.Registry, []string{"remote"}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return telemetry.CounterVec(reg, name, help, append(byRemote, labels...)...)
	}
	histogram := func(name, help string) *prometheus.HistogramVec {
		return telemetry.Register(reg, prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: name, Help: help}, byRemote))
	}
	telemetry.Register(reg, &gauges{
		of:         r,
		state:      prometheus.NewDesc("narad_remote_credential_state", "Whether this node can use a remote's password: 1 for the current state.", []string{"remote", "state"}, nil),
		version:    prometheus.NewDesc("narad_remote_credential_version", "Version of the password that this node has.", byRemote, nil),
		age:        prometheus.NewDesc("narad_remote_credential_age_seconds", "Time since the password was set.", byRemote, nil),
		keyCurrent: prometheus.NewDesc("narad_remote_credential_key_current", "1 if the password is encrypted with this node's current cluster secret.", byRemote, nil),
		allowlist:  prometheus.NewDesc("narad_remotes_allowlist_configured", "1 if remotes.allowed_hosts is set.", nil, nil),
		plainRaft:  prometheus.NewDesc("narad_remotes_plaintext_raft", "1 if Raft runs without TLS on a node with remotes.", nil, nil),
	})
	return &metrics{
		requests:  counter("narad_remote_requests_total", "Requests to a remote, by status; the status is error if there was no response.", "code"),
		errors:    counter("narad_remote_errors_total", "Batches and checks that failed.", "class"),
		refused:   counter("narad_remote_destination_refused_total", "Connections that were blocked and redirects that were not followed.", "reason"),
		bodyBytes: counter("narad_remote_body_bytes_total", "Bytes of batches before compression."),
		wireBytes: counter("narad_remote_wire_bytes_total", "Bytes of batches as sent."),
		took:      histogram("narad_remote_request_seconds", "Time from a request to the end of its response."),
		slotWait:  histogram("narad_remote_inflight_wait_seconds", "Time that batches waited because of max_in_flight."),
	}
}

func (m *metrics) forget(remote string) {
	for _, v := range []interface{ DeletePartialMatch(prometheus.Labels) int }{m.requests, m.errors, m.refused, m.bodyBytes, m.wireBytes, m.took, m.slotWait} {
		v.DeletePartialMatch(prometheus.Labels{"remote": remote})
	}
}

// gauges are read from the cache at a scrape.
type gauges struct {
	of                                                    *Registry
	state, version, age, keyCurrent, allowlist, plainRaft *prometheus.Desc
}

// Describe implements prometheus.Collector.
func (g *gauges) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{g.state, g.version, g.age, g.keyCurrent, g.allowlist, g.plainRaft} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (g *gauges) Collect(ch chan<- prometheus.Metric) {
	c := g.of.cache.Load()
	if len(c.entries) == 0 {
		return
	}
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	oneIf := map[bool]float64{true: 1}
	gauge(g.allowlist, oneIf[!g.of.guard.blind()])
	gauge(g.plainRaft, oneIf[g.of.plaintextRaft()])
	for name, e := range c.entries {
		gauge(g.state, 1, name, e.state())
		gauge(g.version, float64(e.record.CredentialVersion), name)
		gauge(g.age, g.of.opts.Clock.Now().Sub(utc(e.record.PasswordSetAtMS)).Seconds(), name)
		gauge(g.keyCurrent, oneIf[e.record.Sealed.KeyVersion == c.keyVersion], name)
	}
}
