package replica

import (
	"context"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Nothing checks the replicas of an idle partition, so a replica whose disk has lost committed records may become
// leader. It detects the loss from its own files, from the replica set, or from a follower (RS-4a).

// invalidPlace returns a position that matches no log.
func invalidPlace() commitlog.LogEnd { return commitlog.LogEnd{End: -1} }

// mayLead reports whether the follower is in sync or eligible, and so should have all committed records. Caller holds
// the leader's lock.
func (f *follower) mayLead() bool {
	return f.inSync() || slices.Contains(f.l.lead.Set.Eligible, f.volume)
}

// anyUnprobed reports whether any of the replicas has yet to confirm that it is not ahead of this log. Caller holds mu.
func (l *Leader) anyUnprobed(copies []model.Volume) bool {
	return slices.ContainsFunc(copies, func(v model.Volume) bool {
		f := l.follower(v)
		return v != l.lead.Self && (f == nil || !f.placed)
	})
}

// probeCondition returns what a probe asks besides the follower's position: whether the follower has a record past the
// returned position. That is any record if anyRecord is set, and otherwise one known to be committed. Such a follower
// also has the newer consumer positions, and should lead. Caller holds the leader's lock.
func (f *follower) probeCondition() (anyRecord bool, behind commitlog.LogEnd) {
	switch l := f.l; {
	case !f.mayLead() || !l.lostEnd && f.confirmed >= 0:
		return false, behind
	case l.lostEnd || l.lead.Began == 0:
		return true, commitlog.LogEnd{End: max(l.log.Held(), l.early.highest)}
	default:
		return false, l.log.LogEnd()
	}
}

// requiredInSync returns how many replicas must be in sync. A leader that has lost records requires at least two,
// unless the target is a single replica. That keeps unreachable followers eligible, as they may have the records
// (RS-4c). Caller holds mu.
func (l *Leader) requiredInSync() int {
	if l.lostEnd && len(l.lead.Set.Replicas) > 1 {
		return max(l.minInSync, 2)
	}
	return l.minInSync
}

// awaitsLostRecords reports whether the leader still waits for an unreachable follower that may have the lost records.
// No other follower joins InSync meanwhile, because the unreachable one would stop being eligible (RS-4a). Caller holds
// mu.
func (l *Leader) awaitsLostRecords() bool {
	return l.lostEnd && l.now().Sub(l.termStart) < replicaWaitMax
}

// needsUsedFlag reports whether the replica set has yet to record that the partition has had messages. Without that
// flag, a leader could not detect that it lost its directory. Caller holds mu.
func (l *Leader) needsUsedFlag() bool {
	return l.lead.Committed > 0 && !l.lead.Set.Used && len(l.lead.Set.InSync) > 1
}

// witnessed reports whether an in-sync follower has confirmed that it knows of no commit that this log lacks. Caller
// holds mu.
func (l *Leader) witnessed() bool {
	return slices.ContainsFunc(l.followers, func(f *follower) bool { return f.inSync() && f.confirmed >= 0 })
}

// AwaitEndConfirmed waits until a follower confirms that it knows of no commit that this log lacks, or until no follower is
// in sync. It keeps waiting while the log end is considered lost.
func (l *Leader) AwaitEndConfirmed(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.waitWhile(ctx, func() bool { return l.lostEnd || len(l.lead.Set.InSync) > 1 && !l.witnessed() })
}

// withholdsGap reports whether a follower must wait instead of skipping the gap that the local log has at offset. For a
// gap at the log end, the leader probes the followers. Passing leadership on would never stop if all replicas had lost
// the same records.
func (l *Leader) withholdsGap(f *follower, offset int64) bool {
	if offset < l.log.Held() {
		return l.transferForDamage(f)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lostEnd && (l.lead.Undecided || l.anyUnprobed(l.lead.Set.InSync) || l.awaitsLostRecords())
}

// stepDown proposes f as leader, because f has committed records that this log lacks. The proposal also removes this
// replica from InSync and Eligible. Caller holds mu.
func (l *Leader) stepDown(f *follower) {
	next, ok := replicaset.FailOver(*l.lead.Set, l.lead.MinInSync, func(v model.Volume) bool { return v == f.volume })
	if !ok || f.removed || l.ended != nil {
		return
	}
	f.waitingSince = l.now() // f must not time out meanwhile
	if l.proposed != nil {
		return // f will report it again
	}
	l.n.opts.Logger.Error("this node's log has lost committed records; failing over to a replica that has them",
		"topic", l.key.Topic, "partition", l.key.Partition, "to", next.Leader)
	next.Eligible = slices.DeleteFunc(next.Eligible, func(v model.Volume) bool { return v == l.lead.Self })
	l.lead.Undecided = true
	l.propose(&next)
}
