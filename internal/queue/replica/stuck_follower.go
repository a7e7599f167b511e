package replica

import (
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// stuckAfter is how long requests to a follower must fail before it is reported as stuck (RS-13a).
const stuckAfter = time.Minute

// stuckRetry is the interval between leadership transfers to a stuck successor. Each attempt pauses the partition and
// costs a change of its replica set.
const stuckRetry = time.Minute

// failures spans the requests that a follower rejected or did not respond to since it last made progress. A follower
// that merely has much to catch up, or is queued, has none.
type failures struct{ first, last time.Time }

// add records a failure, and discards the failures before since.
func (f *failures) add(now, since time.Time) {
	if !f.first.After(since) {
		f.first = now
	}
	f.last = now
}

// lasted reports whether the failures started after since and continued for stuckAfter.
func (f *failures) lasted(since time.Time) bool {
	return f.first.After(since) && f.last.Sub(f.first) >= stuckAfter
}

// noteAbsence records the outcome of an RPC. A node that fails only RPCs with data does not count as away.
func (k *link) noteAbsence(steps []peer.AppendRequest, answered bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case answered && k.away:
		k.away, k.back = false, k.n.opts.Clock.Now()
	case !answered && !carriesData(steps):
		k.away = true
	}
}

// backAt returns when the node last became reachable again. Earlier failures do not count against its followers,
// because each may be queued for a long time before it can succeed.
func (k *link) backAt() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.back
}

// noteFailedTransfer records that a node did not accept a leadership transfer.
func (l *Leader) noteFailedTransfer(node string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v, _ := model.VolumeOf(l.lead.Set.InSync, node)
	f := l.follower(v)
	if f == nil || node != l.lead.Set.Replicas[0] {
		return
	}
	if !f.transferOngoing() {
		f.transferFailures = failures{}
	}
	if f.transferFailures.add(l.now(), f.link.backAt()); f.stuckAsSuccessor() {
		l.n.workers.Go(func() {
			if clock.Sleep(l.n.ctx, l.n.opts.Clock, stuckRetry) {
				l.recheck()
			}
		})
	}
}

// transferOngoing reports whether the leader is still trying to transfer leadership to the follower. Caller holds the
// leader's lock.
func (f *follower) transferOngoing() bool {
	return f.volume.Node == f.l.lead.Set.Replicas[0] && f.l.now().Sub(f.transferFailures.last) < 2*stuckRetry
}

// stuckAsSuccessor reports whether leadership transfers to the follower keep failing. Caller holds the leader's lock.
func (f *follower) stuckAsSuccessor() bool {
	return f.transferOngoing() && f.transferFailures.lasted(f.link.backAt())
}

// inTransferBackoff reports whether it is too early to retry a leadership transfer to a node. Caller holds mu.
func (l *Leader) inTransferBackoff(node string) bool {
	return slices.ContainsFunc(l.followers, func(f *follower) bool {
		return f.volume.Node == node && f.stuckAsSuccessor() && l.now().Sub(f.transferFailures.last) < stuckRetry
	})
}

// Stuck returns the nodes whose out-of-sync followers make no progress, and the preferred leader if transfers to it
// keep failing.
func (l *Leader) Stuck() (nodes []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.followers {
		if !f.inSync() && f.failures.lasted(f.link.backAt()) || f.stuckAsSuccessor() {
			nodes = append(nodes, f.volume.Node)
		}
	}
	return nodes
}
