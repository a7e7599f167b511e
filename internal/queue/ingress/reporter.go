package ingress

import (
	"log/slog"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// reporter counts dispatch events and logs them, at most once a minute per topic and message.
type reporter struct {
	metrics *metrics
	log     *slog.Logger
	lines   *telemetry.Limiter
}

func newReporter(m *metrics, log *slog.Logger, clk clock.Clock) *reporter {
	return &reporter{metrics: m, log: log, lines: telemetry.NewLimiter(clk, logEvery)}
}

func (r *reporter) warn(msg, topic string, args ...any) {
	if topic != "" {
		args = append([]any{"topic", topic}, args...)
	}
	r.lines.Warn(r.log, topic+" "+msg, msg, args...)
}

// rerouting logs that records are rerouted to another partition.
func (r *reporter) rerouting(f *task) {
	msg := "rerouting produce records for stuck partition owner"
	switch {
	case f.from.dead:
		msg = "rerouting produce records for unavailable partition owner"
	case f.from.rerouteNow:
		msg = "rerouting produce records of a partition with too few in-sync replicas"
	}
	r.warn(msg, f.from.topic.name, "partition", f.from.partition, "to_partition", f.at.partition, "owner", f.from.owner.node)
}

// failed logs a rejected or failed commit.
func (r *reporter) failed(f *task, res *result) {
	msg := "produce dispatcher: a commit failed; its records stay in the WAL and will be retried"
	if res.outcome() == refused {
		msg = "partition leader rejected produce records accepted for another topic incarnation; checking them again"
	}
	r.warn(msg, f.from.topic.name, "partition", f.at.partition, "owner", f.owner.node, "records", len(f.items), "err", res.err)
}

// discarded counts a record that was dropped after the leader's confirmation.
func (r *reporter) discarded(it item, d *destination) {
	msg, counter := "discarding undispatched record for deleted topic", r.metrics.deleted
	if d.topic.view != nil {
		msg, counter = "discarding undispatched record of a deleted topic incarnation", r.metrics.recreated
	}
	counter.Inc()
	r.warn(msg, d.topic.name, "topic_id", string(it.rec.Incarnation), "partition", d.partition, "seq", it.seq)
}
