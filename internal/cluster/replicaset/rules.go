// Package replicaset holds the rules by which a partition's replica set changes: how far its leader may commit, which
// change the leader proposes next, and which replica takes over when the leader fails. The rules are pure functions.
// Package replica applies them on a partition's leader, package controller applies them on the Raft leader, and the
// model checker in package replica's tests searches them for faults.
package replicaset

import (
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// LeadMax is how long a node keeps leading replicated partitions without hearing from the Raft leader,
// which may start a failover one second later (RS-8).
const LeadMax = 2 * time.Second

// Lead is the state from which the leader of a partition decides.
type Lead struct {
	Set       *model.ReplicaSet
	Self      model.Volume
	MinInSync int
	End       int64          // end of the leader's log; everything before it is synced locally
	Began     int64          // end of the log at the start of this leader term
	Committed int64          // the high watermark
	Pending   []model.Volume // replicas whose addition to InSync is proposed and not yet decided
	Lacking   []model.Volume // replicas that reported a log end below Committed

	// Undecided is set while a change may still be applied at this epoch that names another leader, or that an earlier
	// process proposed. Only a newer epoch clears it.
	Undecided bool

	// Confirmed returns the offset up to which a replica has confirmed syncing this log in the current leader term, or
	// -1 if it has confirmed nothing.
	Confirmed func(model.Volume) int64
	// TimedOut reports whether a replica, in sync or not, has timed out (RS-5).
	TimedOut func(model.Volume) bool
}

// Commits reports whether the leader may append and commit new records. It may not while too few replicas are in sync
// (RS-6), while a replica outside InSync is eligible to lead (RS-7a; lowering MinInSync does not change the replica
// set), or while a change in flight may name another leader (RS-3a, RS-9).
func (l *Lead) Commits() bool {
	return !l.Undecided && l.Enough() && len(l.Set.Eligible) == 0
}

// Enough reports whether at least MinInSync replicas are in sync.
func (l *Lead) Enough() bool { return len(l.Set.InSync) >= l.MinInSync }

// CommitTo returns how far the high watermark may advance: to the offset that all in-sync and pending replicas have
// confirmed (RS-2).
func (l *Lead) CommitTo() int64 {
	if !l.Commits() {
		return l.Committed
	}
	to := l.End
	for _, vs := range [][]model.Volume{l.Set.InSync, l.Pending} {
		for _, v := range vs {
			if v != l.Self {
				to = min(to, l.Confirmed(v))
			}
		}
	}
	return max(to, l.Committed)
}

// mayJoin reports whether a replica responds and has every record that an in-sync replica must have (RS-2a).
func (l *Lead) mayJoin(v model.Volume) bool {
	return !l.TimedOut(v) && l.Confirmed(v) >= max(l.Began, l.Committed)
}

func (l *Lead) lacks(v model.Volume) bool { return slices.Contains(l.Lacking, v) }

// Next returns the change of the replica set that the leader should propose now, or false if there is none. known lists
// the followers that may be added to InSync. A change of Leader must be carried out as a leadership transfer. An
// unchanged set only increments the epoch, which resolves any proposal in flight. The leader calls Next only while it
// is not waiting for the outcome of a proposal.
func (l *Lead) Next(known []model.Volume) (set model.ReplicaSet, ok bool) {
	s := *l.Set
	if l.Undecided {
		return s, true
	}
	if slices.ContainsFunc(s.InSync, l.lacks) || slices.ContainsFunc(s.Eligible, l.lacks) { // a replica that lost records must not lead (RS-7a)
		s.InSync, s.Eligible = slices.DeleteFunc(slices.Clone(s.InSync), l.lacks), slices.DeleteFunc(slices.Clone(s.Eligible), l.lacks)
		return s, true
	}
	stay := slices.DeleteFunc(slices.Clone(s.InSync), func(v model.Volume) bool { return v != l.Self && l.TimedOut(v) })
	if len(stay) < len(s.InSync) {
		return s.WithInSync(stay, l.MinInSync), true
	}
	inSync, missing := slices.Clone(s.InSync), false
	for _, id := range s.Replicas {
		if _, ok := model.VolumeOf(s.InSync, id); ok {
			continue
		}
		if v, ok := model.VolumeOf(known, id); ok && l.mayJoin(v) {
			inSync = append(inSync, v)
		} else {
			missing = true
		}
	}
	for _, v := range s.Eligible { // even outside the target, it substitutes for a missing replica (RS-7a)
		if _, in := model.VolumeOf(inSync, v.Node); !in && missing && len(inSync) < l.MinInSync && slices.Contains(known, v) && l.mayJoin(v) {
			inSync = append(inSync, v)
		}
	}
	switch {
	case len(inSync) > len(s.InSync), len(s.Eligible) > 0 && l.Enough():
		return s.WithInSync(inSync, l.MinInSync), true
	case missing || s.Settled() || len(s.Eligible) > 0:
		return s, len(l.Pending) > 0
	case s.Leader != s.Replicas[0]:
		s.Leader = s.Replicas[0]
		return s, true
	}
	wanted := slices.DeleteFunc(inSync, func(v model.Volume) bool { return !slices.Contains(s.Replicas, v.Node) })
	return s.WithInSync(wanted, l.MinInSync), true
}

// FailOver returns the replica set after a failover. The new leader is the first in-sync or eligible replica that
// responds, preferring the order of Replicas (RS-7). If there is none, FailOver returns false and the partition waits
// for its old leader. If the new leader is the only replica left in sync, the others stay eligible until it has checked
// its log and removes them itself (RS-4c).
func FailOver(s model.ReplicaSet, minInSync int, answers func(model.Volume) bool) (model.ReplicaSet, bool) {
	var able []model.Volume
	for _, v := range slices.Concat(s.InSync, s.Eligible) {
		if v.Node != s.Leader && answers(v) {
			able = append(able, v)
		}
	}
	if len(able) == 0 {
		return s, false
	}
	next := able[0]
	for _, id := range s.Replicas {
		if v, ok := model.VolumeOf(able, id); ok {
			next = v
			break
		}
	}
	inSync := slices.DeleteFunc(slices.Clone(s.InSync), func(v model.Volume) bool { return v.Node == s.Leader || v.Node == next.Node })
	s.Leader = next.Node
	return s.WithInSync(append(inSync, next), max(minInSync, 2)), true
}
