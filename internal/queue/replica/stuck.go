package replica

import (
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// stuckAfter is for how long the steps to a copy fail until it is told of as stuck (RS-13a).
const stuckAfter = time.Minute

// stuckRetry is how often a successor that is stuck is offered the lead: each try stops the partition, and
// costs a change of its record.
const stuckRetry = time.Minute

// failures are the steps that a copy refused or did not answer since it last got any further. One that is
// large, or waits for its turn, has none.
type failures struct{ first, last time.Time }

// add notes one more. Those before since count no longer.
func (f *failures) add(now, since time.Time) {
	if !f.first.After(since) {
		f.first = now
	}
	f.last = now
}

// lasted reports whether they began after since, and went on for stuckAfter.
func (f *failures) lasted(since time.Time) bool {
	return f.first.After(since) && f.last.Sub(f.first) >= stuckAfter
}

// noteAbsence notes what became of a request. A node that fails only those with records is not away.
func (k *link) noteAbsence(steps []peer.CopyStep, answered bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case answered && k.away:
		k.away, k.back = false, k.n.opts.Clock.Now()
	case !answered && !carriesData(steps):
		k.away = true
	}
}

// backAt is when the node last came back. What failed until then is held against none of its copies: each may
// wait long for its turn to do better.
func (k *link) backAt() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.back
}

// refusedBy notes a hand-over that a node did not take.
func (l *Leader) refusedBy(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v, _ := model.VolumeOf(l.lead.Set.InSync, node)
	f := l.follower(v)
	if f == nil || node != l.lead.Set.Replicas[0] {
		return
	}
	if !f.offered() {
		f.refusals = failures{}
	}
	if f.refusals.add(l.now(), f.link.backAt()); f.takesNoLead() {
		l.n.workers.Go(func() {
			if clock.Sleep(l.n.ctx, l.n.opts.Clock, stuckRetry) {
				l.look()
			}
		})
	}
}

// offered reports whether the tries to hand over to it still go on. Caller holds the leader's lock.
func (f *follower) offered() bool {
	return f.volume.Node == f.l.lead.Set.Replicas[0] && f.l.now().Sub(f.refusals.last) < 2*stuckRetry
}

// takesNoLead reports whether it is stuck as a successor. Caller holds the leader's lock.
func (f *follower) takesNoLead() bool { return f.offered() && f.refusals.lasted(f.link.backAt()) }

// spares reports whether it is too early to offer a node the lead again. Caller holds mu.
func (l *Leader) spares(node string) bool {
	return slices.ContainsFunc(l.copies, func(f *follower) bool {
		return f.volume.Node == node && f.takesNoLead() && l.now().Sub(f.refusals.last) < stuckRetry
	})
}

// Stuck are the nodes whose copies are being made and get no further, and the one that is to lead and does not.
func (l *Leader) Stuck() (nodes []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.copies {
		if !f.inSync() && f.failures.lasted(f.link.backAt()) || f.takesNoLead() {
			nodes = append(nodes, f.volume.Node)
		}
	}
	return nodes
}
