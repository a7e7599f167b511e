package ingress

import (
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// view returns the topic from the local metadata, or nil if the metadata has no such partition. In that
// case the metadata is behind, or the records belong to a deleted incarnation.
func (d *destination) view() *model.TopicView {
	if v := d.topic.view; v != nil && int(d.partition) < v.Partitions {
		return v
	}
	return nil
}

// route sets the target of f and returns the most records that it may carry. Zero means that nothing can
// be sent before f.from.again.
func (s *scheduler) route(f *task, now time.Time) (limit uint64) {
	d := f.from
	to, node, alive, err := s.placement.Leader(d.topic.name, int(d.partition))
	if err != nil || to == nil { // not a failure: there is no leader that could have failed
		d.again = now.Add(d.backoff.Next(unownedRetryMin, unownedRetryMax))
		return 0
	}
	d.backoff.Reset()
	d.owner = s.ownerOf(node)
	d.noteLiveness(alive, now)
	f.at, f.to, f.owner = d, to, d.owner
	if d.rerouting(now) {
		return s.reroute(f, now)
	}
	switch {
	case d.ownCommit != nil || d.hung > 0:
		d.again = now.Add(recheckEvery) // the owner may be reported dead meanwhile
	case d.healthy():
		return ^uint64(0)
	case d.retriable(now):
		f.budget = probeBudget
		return 1
	default:
		d.again = d.retryAt
		if grace := d.failingSince.Add(rerouteGrace); grace.Before(d.again) {
			d.again = grace
		}
	}
	return 0
}

// reroute picks a target for the records of a partition whose leader is dead or failing. One record a
// second still goes to that partition, to detect its recovery. The others go to the topic's next healthy
// partition.
func (s *scheduler) reroute(f *task, now time.Time) (limit uint64) {
	d := f.from
	if d.ownCommit == nil && d.retriable(now) && !d.owner.full() {
		f.budget = probeBudget
		return 1
	}
	if d.reroutedCommit == nil {
		if s.pickAlternative(f, (*health).healthy) {
			s.report.rerouting(f)
			return ^uint64(0)
		}
		if s.pickAlternative(f, func(h *health) bool { return h.retriable(now) }) {
			f.budget = probeBudget
			return 1
		}
	}
	d.again = now.Add(recheckEvery)
	if d.ownCommit == nil && d.retryAt.After(now) {
		d.again = d.retryAt
	}
	return 0
}

// pickAlternative points f at the next partition, counting up and wrapping around, whose leader is alive
// and whose health satisfies able.
func (s *scheduler) pickAlternative(f *task, able func(*health) bool) bool {
	t, count := f.from.topic, f.from.topic.view.Partitions
	for i := 1; i < count; i++ {
		p := int32((int(f.from.partition) + i) % count)
		if d := t.destinations[p]; d != nil && !able(&d.health) {
			continue
		}
		if to, node, alive, err := s.placement.Leader(t.name, int(p)); err == nil && to != nil && alive {
			f.at, f.to, f.owner = s.destination(t, p), to, s.ownerOf(node)
			return true
		}
	}
	return false
}
