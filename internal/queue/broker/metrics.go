package broker

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// metrics holds the broker's Prometheus metrics.
type metrics struct {
	reg     prometheus.Registerer // nil = unregistered
	log     *commitlog.Metrics
	traffic *partition.Metrics

	waited     *prometheus.HistogramVec
	empty      *prometheus.CounterVec
	rejected   *prometheus.CounterVec
	noLease    prometheus.Counter
	passedOver prometheus.Counter
	evicted    prometheus.Counter
	handedOver prometheus.Counter
	coldSwept  prometheus.Counter
	panics     prometheus.Counter
	coldPanics prometheus.Counter // deprecated name of panics
	state      *collector
}

func newMetrics(b *Broker) *metrics {
	reg := b.opts.Registry
	m := &metrics{
		reg:     reg,
		log:     commitlog.NewMetrics(reg),
		traffic: partition.NewMetrics(reg),
		waited: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "narad_consume_wait_seconds", Help: "How long a queue consume took, by outcome.",
			Buckets:                     telemetry.BucketsWait,
			NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: 100, NativeHistogramMinResetDuration: time.Hour,
		}, []string{"topic", "outcome"}),
		empty:      telemetry.CounterVec(reg, "narad_consume_empty_total", "Consumes that returned nothing.", "topic"),
		rejected:   telemetry.CounterVec(reg, "narad_ack_rejected_total", "Acks, extends and nacks that were rejected or failed.", "reason"), // shared with the router
		evicted:    telemetry.Counter(reg, "narad_idle_logs_evicted_total", "Partition logs closed for idleness."),
		handedOver: telemetry.Counter(reg, "narad_handovers_total", "Partition leadership transfers from this node to another replica."),
		coldSwept:  telemetry.Counter(reg, "narad_cold_retention_swept_total", "Closed partitions opened to delete expired data."),
		panics:     telemetry.Counter(reg, "narad_retention_panics_total", "Recovered panics in retention; the partition is then skipped for 30 minutes."),
		coldPanics: telemetry.Counter(reg, "narad_cold_retention_panics_total", "Deprecated: use narad_retention_panics_total."),
		state:      newCollector(b),
	}
	m.passedOver = telemetry.Errors(reg).WithLabelValues("storage", "partition_unusable")
	m.noLease = m.rejected.WithLabelValues(RejectNoLease)
	if reg != nil {
		reg.MustRegister(m.waited, m.state)
	}
	return m
}

// unregister removes the collector that reads the broker at scrape time.
func (m *metrics) unregister() {
	if m.reg != nil {
		m.reg.Unregister(m.state)
	}
}

// forget removes every series of a topic.
func (m *metrics) forget(topic string) {
	match := prometheus.Labels{"topic": topic}
	m.waited.DeletePartialMatch(match)
	m.empty.DeletePartialMatch(match)
	m.traffic.Forget(topic)
	m.log.Forget(topic)
}

// The outcomes of a consume.
const (
	outcomeHit = iota
	outcomeTimeout
	outcomeCancelled
	outcomeNoWait
	outcomes
)

var outcomeNames = [outcomes]string{"hit", "timeout", "cancelled", "no_wait"}

// waitMetrics holds one topic's consume series. Each series is created at its first
// observation and then cached.
type waitMetrics struct {
	m      *metrics
	topic  string
	waited [outcomes]atomic.Pointer[prometheus.Observer]
	empty  atomic.Pointer[prometheus.Counter]
}

// CountConsume counts a consume request that a client sent to this node, whichever
// node supplied the records.
func (b *Broker) CountConsume(topic string, took time.Duration, records int, wait time.Duration, err error) {
	if t, _, found := b.lookup(topic); found == nil {
		t.waits.observe(took, records, wait, err)
	}
}

// observe records one consume. A failed consume counts only if its context ended.
func (w *waitMetrics) observe(took time.Duration, records int, wait time.Duration, err error) {
	outcome := outcomeHit
	switch {
	case records > 0:
	case err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded):
		return
	case err != nil:
		outcome = outcomeCancelled
	case wait <= 0:
		outcome = outcomeNoWait
	default:
		outcome = outcomeTimeout
	}
	o := w.waited[outcome].Load()
	if o == nil {
		made := w.m.waited.WithLabelValues(w.topic, outcomeNames[outcome])
		o = &made
		w.waited[outcome].Store(o)
	}
	(*o).Observe(took.Seconds())
	if records > 0 {
		return
	}
	c := w.empty.Load()
	if c == nil {
		made := w.m.empty.WithLabelValues(w.topic)
		c = &made
		w.empty.Store(c)
	}
	(*c).Inc()
}
