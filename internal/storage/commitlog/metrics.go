package commitlog

import (
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// nativeBucketsMax bounds the native form of each histogram.
const nativeBucketsMax = 100

// Metrics are the series that partition logs feed, shared by all logs of a node.
type Metrics struct {
	fsync, flush, sweep prometheus.Observer      // of the node: its partitions share one disk
	hwmPersist          *prometheus.HistogramVec // outcome
	flushBytes          *prometheus.CounterVec   // topic, partition
	deletedBytes        *prometheus.CounterVec   // topic, partition, reason
	deletedMessages     *prometheus.CounterVec   // topic, partition, reason
	errors              *prometheus.CounterVec   // component, kind

	mu   sync.Mutex // guards open and every series.forgotten
	open map[*series]struct{}
}

// NewMetrics registers the series on reg; nil leaves them unregistered but usable.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	part := []string{"topic", "partition"}
	hist := func(name, help string, labels ...string) *prometheus.HistogramVec {
		return telemetry.Register(reg, prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: name, Help: help, Buckets: telemetry.BucketsDisk,
			NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: nativeBucketsMax,
		}, labels))
	}
	return &Metrics{
		fsync: hist("narad_storage_fsync_duration_seconds", "Partition file syncs.").WithLabelValues(),
		flush: hist("narad_storage_flush_duration_seconds", "Buffered writes to segments.").WithLabelValues(),
		sweep: hist("narad_storage_retention_run_duration_seconds", "One retention pass over a partition.").WithLabelValues(),
		hwmPersist: hist("narad_storage_high_watermark_persist_duration_seconds",
			"High watermark file writes: at most one per log open and one per close.", "outcome"),
		flushBytes: telemetry.CounterVec(reg, "narad_storage_flush_bytes_total", "Bytes written to segments.", part...),
		deletedBytes: telemetry.CounterVec(reg, "narad_storage_retention_bytes_deleted_total",
			"Bytes deleted by retention.", append(part, "reason")...),
		deletedMessages: telemetry.CounterVec(reg, "narad_storage_retention_messages_deleted_total",
			"Messages deleted by retention.", append(part, "reason")...),
		errors: telemetry.Errors(reg),
		open:   map[*series]struct{}{},
	}
}

// Forget removes every series of a deleted topic. Logs of that topic that are still open do not recreate
// them (MET-4).
func (m *Metrics) Forget(topic string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.open {
		if s.key.Topic == topic {
			s.forgotten = true
		}
	}
	labels := prometheus.Labels{"topic": topic}
	for _, v := range []*prometheus.CounterVec{m.flushBytes, m.deletedBytes, m.deletedMessages} {
		v.DeletePartialMatch(labels)
	}
}

// series are the children of one open log, each made at its first observation, so
// that an idle partition costs none. All methods but newSeries and close are
// called under the log's write lock.
type series struct {
	m         *Metrics
	key       model.PartitionKey
	forgotten bool // guarded by m.mu: make no child any more

	flushBytes prometheus.Counter
}

func (m *Metrics) newSeries(key model.PartitionKey) *series {
	s := &series{m: m, key: key}
	m.mu.Lock()
	m.open[s] = struct{}{}
	m.mu.Unlock()
	return s
}

func (s *series) close() {
	s.m.mu.Lock()
	delete(s.m.open, s)
	s.m.mu.Unlock()
}

func (s *series) labels(extra ...string) []string {
	return append([]string{s.key.Topic, strconv.Itoa(s.key.Partition)}, extra...)
}

// observe runs f, which may create children, unless the series were forgotten.
func (s *series) observe(f func()) {
	s.m.mu.Lock()
	defer s.m.mu.Unlock()
	if !s.forgotten {
		f()
	}
}

func (s *series) synced(d time.Duration) { s.m.fsync.Observe(d.Seconds()) }

func (s *series) flushed(d time.Duration, bytes int) {
	s.m.flush.Observe(d.Seconds())
	if s.flushBytes == nil {
		s.observe(func() { s.flushBytes = s.m.flushBytes.WithLabelValues(s.labels()...) })
	}
	if s.flushBytes != nil {
		s.flushBytes.Add(float64(bytes))
	}
}

func (s *series) hwmPersisted(d time.Duration, err error) {
	outcome := "ok"
	if err != nil {
		outcome = "error"
	}
	s.m.hwmPersist.WithLabelValues(outcome).Observe(d.Seconds())
}

func (s *series) swept(d time.Duration, sw Swept) {
	s.m.sweep.Observe(d.Seconds())
	s.observe(func() {
		if sw.Segments > 0 {
			s.m.deletedBytes.WithLabelValues(s.labels("age")...).Add(float64(sw.Bytes))
			s.m.deletedMessages.WithLabelValues(s.labels("age")...).Add(float64(sw.Messages))
		}
	})
}

// failed counts narad_errors_total{component="storage"}.
func (s *series) failed(kind string) { s.m.errors.WithLabelValues("storage", kind).Inc() }
