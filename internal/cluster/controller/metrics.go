package controller

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// metrics are the Raft leader's series. The gauges are 0 on every other node.
type metrics struct {
	refused   prometheus.Gauge // 1 while the breaker refuses to mark voters dead
	colocated prometheus.Gauge
	failovers prometheus.Counter // not reset when leadership is lost

	leaderless, underReplicated, moving prometheus.Gauge
}

// tally counts the partitions that are leaderless, under-replicated or moving.
type tally struct{ leaderless, underReplicated, moving int }

func (t *tally) add(v *model.TopicView, s *model.ReplicaSet, leaderless bool) {
	copies := 1
	if s != nil {
		copies = len(s.InSync)
		t.moving += one(!s.Settled())
	}
	t.leaderless += one(leaderless)
	t.underReplicated += one(copies < v.Copies())
}

func (m *metrics) set(t tally) {
	m.leaderless.Set(float64(t.leaderless))
	m.underReplicated.Set(float64(t.underReplicated))
	m.moving.Set(float64(t.moving))
}

func newMetrics(reg prometheus.Registerer) *metrics {
	return &metrics{
		refused: telemetry.Gauge(reg, "narad_dead_marking_refused",
			"1 while the leader refuses to mark voters dead, since fewer than a quorum would stay alive; 0 elsewhere."),
		colocated: telemetry.Gauge(reg, "narad_colocated_child_partitions",
			"On the leader, child partitions on the node of their parent's partition of the same index; 0 elsewhere."),
		leaderless: telemetry.Gauge(reg, "narad_partitions_without_leader",
			"On the leader, partitions whose partition leader is unreachable; 0 elsewhere."),
		underReplicated: telemetry.Gauge(reg, "narad_partitions_under_replicated",
			"On the leader, partitions with fewer in-sync replicas than their topic's replicas setting; 0 elsewhere."),
		moving: telemetry.Gauge(reg, "narad_moves_in_flight",
			"On the leader, partitions whose replicas are being moved or repaired; 0 elsewhere."),
		failovers: telemetry.Counter(reg, "narad_failovers_total",
			"Partition failovers that this node performed as the Raft leader."),
	}
}

// reset zeroes the gauges when this node stops being the leader.
func (m *metrics) reset() {
	m.refused.Set(0)
	m.colocated.Set(0)
	m.set(tally{})
}
