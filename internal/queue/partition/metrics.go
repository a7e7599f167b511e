package partition

import (
	"strconv"

	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/prometheus/client_golang/prometheus"
)

// Metrics holds the per-partition traffic counters of a node.
type Metrics struct {
	produced, producedBytes *prometheus.CounterVec
	consumed, consumedBytes *prometheus.CounterVec
	corrupt, unread         *prometheus.CounterVec
	extended, nacked        *prometheus.CounterVec
	repeats, duplicates     *prometheus.CounterVec
	expired                 *prometheus.CounterVec
	firstDelivery           *prometheus.HistogramVec
}

// Counters are one partition's counters, resolved once so that no message pays for a
// label look-up. Those from Extended on are shared by the partitions of a topic.
type Counters struct {
	MessagesProduced, BytesProduced prometheus.Counter
	MessagesConsumed, BytesConsumed prometheus.Counter
	CorruptSkipped, ReadErrors      prometheus.Counter
	Extended, Nacked, Repeats       prometheus.Counter
	Duplicates                      prometheus.Counter
	FirstDelivery                   prometheus.Observer

	topic   string
	expired *prometheus.CounterVec // a series begins with its first message
}

func (c *Counters) countExpired(cause string, n int) {
	if n > 0 {
		c.expired.WithLabelValues(c.topic, cause).Add(float64(n))
	}
}

// NewMetrics makes the counters and registers them; a nil registry leaves them
// unregistered and usable.
func NewMetrics(reg prometheus.Registerer) *Metrics {
	firstDelivery := prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "narad_time_to_first_delivery_seconds", Help: "From the commit of a message to its first delivery.",
		Buckets: []float64{.005, .025, .1, .5, 2.5, 10, 60, 600, 3600},
	}, []string{"topic"})
	return &Metrics{
		firstDelivery: telemetry.Register(reg, firstDelivery),
		produced:      telemetry.CounterVec(reg, "narad_messages_produced_total", "Messages appended to a partition log, on its leader.", "topic", "partition"),
		producedBytes: telemetry.CounterVec(reg, "narad_bytes_produced_total", "Payload bytes appended to a partition log.", "topic", "partition"),
		consumed:      telemetry.CounterVec(reg, "narad_messages_consumed_total", "Messages handed to queue consumers; redeliveries count again, replays never.", "topic", "partition"),
		consumedBytes: telemetry.CounterVec(reg, "narad_bytes_consumed_total", "Payload bytes handed to queue consumers.", "topic", "partition"),
		corrupt:       telemetry.CounterVec(reg, "narad_consumer_corrupt_skipped_total", "Damaged records skipped: each is a lost message.", "topic", "partition"),
		unread:        telemetry.CounterVec(reg, "narad_consumer_read_errors_total", "Reads that failed with an I/O error; their messages are retried every 30 seconds.", "topic", "partition"),
		expired:       telemetry.CounterVec(reg, "narad_messages_expired_total", "Messages dropped undelivered because of their ttl or the topic's max_age_ms.", "topic", "cause"),
		extended:      telemetry.CounterVec(reg, "narad_ack_extended_total", "Leases extended.", "topic"),
		nacked:        telemetry.CounterVec(reg, "narad_nack_total", "Leases released, including records dropped from a batch response.", "topic"),
		repeats:       telemetry.CounterVec(reg, "narad_repeats_total", "Duplicate messages that were not stored again because their partition already had them.", "topic"),
		duplicates:    telemetry.CounterVec(reg, "narad_duplicates_refused_total", "Messages that were not stored again because of their idempotency key.", "topic"),
	}
}

// For resolves the counters of one partition.
func (m *Metrics) For(topic string, partition int) *Counters {
	p := strconv.Itoa(partition)
	return &Counters{
		topic:            topic,
		expired:          m.expired,
		MessagesProduced: m.produced.WithLabelValues(topic, p),
		BytesProduced:    m.producedBytes.WithLabelValues(topic, p),
		MessagesConsumed: m.consumed.WithLabelValues(topic, p),
		BytesConsumed:    m.consumedBytes.WithLabelValues(topic, p),
		CorruptSkipped:   m.corrupt.WithLabelValues(topic, p),
		ReadErrors:       m.unread.WithLabelValues(topic, p),
		Extended:         m.extended.WithLabelValues(topic),
		Nacked:           m.nacked.WithLabelValues(topic),
		Repeats:          m.repeats.WithLabelValues(topic),
		Duplicates:       m.duplicates.WithLabelValues(topic),
		FirstDelivery:    m.firstDelivery.WithLabelValues(topic),
	}
}

// Forget removes every series of a topic. Counters that were resolved earlier keep
// working but are no longer exported.
func (m *Metrics) Forget(topic string) {
	match := prometheus.Labels{"topic": topic}
	m.firstDelivery.Delete(match)
	m.expired.DeletePartialMatch(match)
	for _, v := range []*prometheus.CounterVec{
		m.produced, m.producedBytes, m.consumed, m.consumedBytes, m.corrupt, m.unread, m.extended, m.nacked, m.repeats, m.duplicates,
	} {
		v.DeletePartialMatch(match)
	}
}
