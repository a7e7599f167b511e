package replica

import (
	"context"
	"slices"

	"github.com/narad-mq/narad/internal/commitlog"
	"github.com/narad-mq/narad/internal/model"
)

// Nobody looks at the copies of an idle partition, so one whose disk has lost committed records may
// come to lead. It finds that out by its own files, or from a copy that refuses to be cut (RS-4a).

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

// mayHaveAll reports whether the leader began with nothing, and a copy that may lead has yet to say that it
// had nothing either. What it has may be committed without its knowing (RS-4c). Caller holds the leader's lock.
func (f *follower) mayHaveAll() bool { return f.l.lead.Began == 0 && f.confirmed < 0 && f.mayLead() }

// spares reports whether a silent copy stays in sync: it would not be eligible, it may have what this log
// has lost, and no commit, flush or hand-over waits for it. Caller holds mu.
func (l *Leader) spares(f *follower) bool {
	waits := l.lead.End > 0 || l.flushed > 0 || l.leaving
	return !waits && l.lead.MinInSync == 1 && f.mayHaveAll() && !l.witnessed()
}

// witnessed reports whether a copy in sync knows of no commit that this log lacks. Caller holds mu.
func (l *Leader) witnessed() bool {
	return slices.ContainsFunc(l.copies, func(f *follower) bool { return f.inSync() && f.confirmed >= 0 })
}

// AwaitWitness waits until a copy has said that it knows of no commit that this log lacks, or no other
// is in sync any more.
func (l *Leader) AwaitWitness(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitWhile(ctx, func() bool { return len(l.lead.Set.InSync) > 1 && !l.witnessed() })
}

// withholds reports whether a copy is not to be given the gap that this log has at an offset. Who has
// more at the end is found by asking: passing the lead on would not stop where all have lost the same.
func (l *Leader) withholds(f *follower, offset int64) bool {
	if offset < l.log.Held() {
		return l.giveWay(f)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lostEnd && (l.lead.Undecided || l.unheard(l.lead.Set.InSync))
}

// stepDown proposes that a copy leads which has committed records that this log lacks, and that
// this one leaves the set. Caller holds mu.
func (l *Leader) stepDown(f *follower) {
	next, ok := TakeOver(*l.lead.Set, l.lead.MinInSync, func(v model.Volume) bool { return v == f.volume })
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
