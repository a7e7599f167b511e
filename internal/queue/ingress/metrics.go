package ingress

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/telemetry"
)

// metrics are the series that accepting and dispatching feed.
type metrics struct {
	rejections *prometheus.CounterVec // topic, reason
	rerouted   *prometheus.CounterVec // topic
	discarded  *prometheus.CounterVec // reason
	deleted    prometheus.Counter
	recreated  prometheus.Counter
	damaged    prometheus.Counter
	shortcuts  prometheus.Counter
	committed  prometheus.Histogram
}

// Reasons of narad_produce_rejections_total.
const (
	rejectDelayedChild = "delayed_child"
	rejectRemoteChild  = "remote_child"
	rejectOverloaded   = "overloaded"
	rejectSchema       = "schema"
)

func newMetrics() *metrics {
	m := &metrics{
		rejections: telemetry.CounterVec(nil, "narad_produce_rejections_total",
			"Produce requests rejected before storing, by topic and reason.", "topic", "reason"),
		rerouted: telemetry.CounterVec(nil, "narad_produce_rerouted_records_total",
			"Records rerouted to another partition because their partition's leader is unavailable.", "topic"),
		discarded: telemetry.CounterVec(nil, "narad_produce_discarded_records_total",
			"Accepted records dropped because the Raft leader confirmed that their topic is deleted.", "reason"),
		damaged: telemetry.Counter(nil, "narad_ingress_damaged_records_total",
			"Accepted records that could not be read from the ingress WAL in two attempts; their remains are in *.damaged files in the WAL's directory."),
		shortcuts: telemetry.Counter(nil, "narad_ingress_wal_bypassed_total",
			"Messages of unreplicated topics that were committed without the ingress WAL, because the node was quiet and somebody waited for them."),
		committed: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name: "narad_produce_commit_wait_seconds",
			Help: "Time that produces waited for the commit of their messages.", Buckets: telemetry.BucketsWait,
		}),
	}
	m.deleted = m.discarded.WithLabelValues("deleted")
	m.recreated = m.discarded.WithLabelValues("recreated")
	return m
}

// collectors are the series and the gauges, which are read at collection.
func (in *Ingress) collectors() []prometheus.Collector {
	return []prometheus.Collector{
		in.metrics.rejections, in.metrics.rerouted, in.metrics.discarded, in.metrics.damaged, in.metrics.shortcuts, in.metrics.committed,
		telemetry.GaugeFunc("narad_ingress_dispatch_backlog_records", "Durable next sequence minus stored checkpoint: what a restart would replay.",
			func() float64 { return float64(in.Backlog()) }),
		telemetry.GaugeFunc("narad_ingress_dispatch_oldest_age_seconds", "Age of the oldest accepted record that is not done, 0 when there is none.", in.oldestAge),
		telemetry.GaugeFunc("narad_ingress_throttled_produces", "Produce requests that wait because their topic's messages arrive faster than they are committed.",
			func() float64 { return float64(in.admission.throttled()) }),
		telemetry.GaugeFunc("narad_ingress_unreadable_records", "Accepted records that cannot be read from the ingress WAL; they are kept and retried.",
			func() float64 { return float64(in.disp.unread.Load()) }),
	}
}

// forget drops the series of a deleted topic.
func (m *metrics) forget(topic string) {
	m.rerouted.DeleteLabelValues(topic)
	m.rejections.DeletePartialMatch(prometheus.Labels{"topic": topic})
}
