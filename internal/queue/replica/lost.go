package replica

import (
	"context"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Nobody looks at the copies of an idle partition, so one whose disk has lost committed records may
// come to lead. It finds that out by its own files, by the record, or from a copy (RS-4a).

// nowhere is a place that no log is at.
func nowhere() commitlog.Place { return commitlog.Place{End: -1} }

// mayLead reports whether the record says that it has all that is committed. Caller holds the leader's lock.
func (f *follower) mayLead() bool {
	return f.inSync() || slices.Contains(f.l.lead.Set.Eligible, f.volume)
}

// unheard reports whether one of some copies has yet to say that it has no more than this log. Caller holds mu.
func (l *Leader) unheard(copies []model.Volume) bool {
	return slices.ContainsFunc(copies, func(v model.Volume) bool {
		f := l.follower(v)
		return v != l.lead.Self && (f == nil || !f.placed)
	})
}

// question is what a copy is asked beside where it is: whether it has any record behind a place, or one that
// it knows as committed. Then it has the newer positions too, and is to lead. Caller holds the leader's lock.
func (f *follower) question() (anyRecord bool, behind commitlog.Place) {
	switch l := f.l; {
	case !f.mayLead() || !l.lostEnd && f.confirmed >= 0:
		return false, behind
	case l.lostEnd || l.lead.Began == 0:
		return true, commitlog.Place{End: l.log.Held()}
	default:
		return false, l.log.Place()
	}
}

// needed is how many have to be in sync. Who has lost records gives up no copy that may have them, as
// long as any is wanted: those that are silent stay eligible (RS-4c). Caller holds mu.
func (l *Leader) needed() int {
	if l.lostEnd && len(l.lead.Set.Replicas) > 1 {
		return max(l.minInSync, 2)
	}
	return l.minInSync
}

// awaitsCopy reports whether a copy that is away may have what this log has lost. No other is taken in
// meanwhile: that would give it up (RS-4a). Caller holds mu.
func (l *Leader) awaitsCopy() bool { return l.lostEnd && l.now().Sub(l.beganAt) < borrowWaitMax }

// hidesUse reports whether the record has yet to say that the partition has had messages: without that a
// leader that lost its directory would not know. Caller holds mu.
func (l *Leader) hidesUse() bool {
	return l.lead.Committed > 0 && !l.lead.Set.Used && len(l.lead.Set.InSync) > 1
}

// witnessed reports whether a copy in sync knows of no commit that this log lacks. Caller holds mu.
func (l *Leader) witnessed() bool {
	return slices.ContainsFunc(l.copies, func(f *follower) bool { return f.inSync() && f.confirmed >= 0 })
}

// AwaitWitness waits until a copy has said that it knows of no commit that this log lacks, or no other
// is in sync any more and nothing is known to be lost.
func (l *Leader) AwaitWitness(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitWhile(ctx, func() bool { return l.lostEnd || len(l.lead.Set.InSync) > 1 && !l.witnessed() })
}

// withholds reports whether a copy is not to be given the gap that this log has at an offset. Who has
// more at the end is found by asking: passing the lead on would not stop where all have lost the same.
func (l *Leader) withholds(f *follower, offset int64) bool {
	if offset < l.log.Held() {
		return l.giveWay(f)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lostEnd && (l.lead.Undecided || l.unheard(l.lead.Set.InSync) || l.awaitsCopy())
}

// stepDown proposes that a copy leads which has committed records that this log lacks, and that
// this one leaves the set. Caller holds mu.
func (l *Leader) stepDown(f *follower) {
	next, ok := replicaset.TakeOver(*l.lead.Set, l.lead.MinInSync, func(v model.Volume) bool { return v == f.volume })
	if !ok || f.gone || l.ended != nil {
		return
	}
	f.owes = l.now() // it is not the one to be taken out
	if l.asked != nil {
		return // it will say so again
	}
	l.n.opts.Logger.Error("this node's log has lost committed records; a copy that has them takes the partition over",
		"topic", l.key.Topic, "partition", l.key.Partition, "to", next.Leader)
	next.Eligible = slices.DeleteFunc(next.Eligible, func(v model.Volume) bool { return v == l.lead.Self })
	l.lead.Undecided = true
	l.propose(&next)
}
