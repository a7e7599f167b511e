package ingress

import (
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// view is the topic as this replica shows it, nil where that has no such partition: the replica is
// behind, or the records are of a life of the topic that had more.
func (d *destination) view() *model.TopicView {
	if v := d.topic.view; v != nil && int(d.partition) < v.Partitions {
		return v
	}
	return nil
}

// route finds where records of f.from may go now, and returns how many at most. 0 means
// nowhere before from.again.
func (s *scheduler) route(f *flight, now time.Time) (limit uint64) {
	d := f.from
	to, node, alive, err := s.where.Owner(d.topic.name, int(d.partition))
	if err != nil || to == nil { // not a failure: there is nobody who could have one
		d.pause = min(max(2*d.pause, unownedRetryMin), unownedRetryMax)
		d.again = now.Add(d.pause)
		return 0
	}
	d.pause = 0
	d.owner = s.ownerOf(node)
	d.seen(alive, now)
	f.at, f.to, f.owner = d, to, d.owner
	if d.rerouting(now) {
		return s.reroute(f, now)
	}
	switch {
	case d.home != nil || d.hung > 0:
		d.again = now.Add(recheckEvery) // the owner may be reported dead meanwhile
	case d.well():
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

// reroute finds a place for records of a partition whose owner is dead or fails: one
// record a second goes there all the same, to find out when the owner is back; the others
// go to the next partition of the topic that is well.
func (s *scheduler) reroute(f *flight, now time.Time) (limit uint64) {
	d := f.from
	if d.home == nil && d.retriable(now) && !d.owner.full() {
		f.budget = probeBudget
		return 1
	}
	if d.away == nil {
		if s.detour(f, now, (*health).well) {
			s.report.rerouting(f)
			return ^uint64(0)
		}
		if s.detour(f, now, func(h *health) bool { return h.retriable(now) }) {
			f.budget = probeBudget
			return 1
		}
	}
	d.again = now.Add(recheckEvery)
	if d.home == nil && d.retryAt.After(now) {
		d.again = d.retryAt
	}
	return 0
}

// detour sends f to the next partition, counting up and wrapping, whose owner is alive and
// which is as asked.
func (s *scheduler) detour(f *flight, now time.Time, able func(*health) bool) bool {
	t, count := f.from.topic, f.from.topic.view.Partitions
	for i := 1; i < count; i++ {
		p := int32((int(f.from.partition) + i) % count)
		if d := t.destinations[p]; d != nil && !able(&d.health) {
			continue
		}
		if to, node, alive, err := s.where.Owner(t.name, int(p)); err == nil && to != nil && alive {
			f.at, f.to, f.owner = s.destination(t, p), to, s.ownerOf(node)
			return true
		}
	}
	return false
}
