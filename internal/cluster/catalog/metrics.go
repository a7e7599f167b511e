package catalog

import (
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/prometheus/client_golang/prometheus"
)

// metrics holds the state machine's metrics. Gauges are atomics that are read at scrape time, so a
// successful apply needs no label lookup.
type metrics struct {
	applyErrors      *prometheus.CounterVec
	snapshotFailures prometheus.Counter
	applyStalled     atomic.Bool
	applyStopped     atomic.Bool
	fsmBytes         atomic.Int64
	snapshotBytes    atomic.Int64 // last snapshot written here
	snapshotNanos    atomic.Int64 // and how long it took, copy included
	all              []prometheus.Collector
}

func newMetrics(applied *atomic.Uint64) *metrics {
	m := &metrics{
		applyErrors:      telemetry.CounterVec(nil, "narad_metastore_apply_errors_total", "Failed attempts to apply a Raft entry, by cause.", "kind"),
		snapshotFailures: telemetry.Counter(nil, "narad_metastore_snapshot_failures_total", "Snapshots of the metadata database that failed."),
	}
	for _, kind := range []string{"storage", "unknown_entry_type", "undecodable", "newer_database", "another_history", "other_cluster"} {
		m.applyErrors.WithLabelValues(kind)
	}
	m.all = []prometheus.Collector{m.applyErrors, m.snapshotFailures}
	gauge := func(name, help string, read func() float64) {
		m.all = append(m.all, telemetry.GaugeFunc(name, help, read))
	}
	gauge("narad_metastore_fsm_bytes", "Size of fsm.db in bytes; a snapshot needs this much free space.", func() float64 { return float64(m.fsmBytes.Load()) })
	gauge("narad_metastore_applied_index", "Highest index whose effects are stored.", func() float64 { return float64(applied.Load()) })
	gauge("narad_metastore_apply_stalled", "1 while retrying a failed disk write.", func() float64 { return telemetry.Flag(m.applyStalled.Load()) })
	gauge("narad_metastore_apply_stopped", "1 once this node stopped applying entries.", func() float64 { return telemetry.Flag(m.applyStopped.Load()) })
	gauge("narad_metastore_snapshot_bytes", "Size of the last snapshot written here.", func() float64 { return float64(m.snapshotBytes.Load()) })
	gauge("narad_metastore_snapshot_duration_seconds", "Duration of the last snapshot written here, copy included.", func() float64 {
		return time.Duration(m.snapshotNanos.Load()).Seconds()
	})
	return m
}

// Describe implements prometheus.Collector.
func (m *Machine) Describe(ch chan<- *prometheus.Desc) {
	for _, c := range m.metrics.all {
		c.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (m *Machine) Collect(ch chan<- prometheus.Metric) {
	for _, c := range m.metrics.all {
		c.Collect(ch)
	}
}
