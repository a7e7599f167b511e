// Package replicaset holds the rules by which a partition's replica set changes: how far its leader
// may commit, which change the leader proposes next, and who takes over when the leader fails.
// They are pure functions. Package replica applies them on a partition's leader, package controller
// on the Raft leader, and the protocol model in package replica's tests searches them for faults.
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
	End       int64          // of the leader's log: all before is synced here
	Began     int64          // where its log ended when it began to lead
	Committed int64          // how far its high watermark is
	Pending   []model.Volume // proposed to be taken in, and not decided yet
	Lacking   []model.Volume // whose logs end before Committed, by their own word

	// Undecided is set while a change may be applied at this epoch that hands the lead over, or
	// that a process before this one proposed. A newer epoch ends it, and nothing else.
	Undecided bool

	// Confirmed is how far a volume has synced this log, as it told this leader since it
	// began to lead; -1 = it told nothing.
	Confirmed func(model.Volume) int64
	// Silent reports whether a volume, in sync or not, owes an answer for too long (RS-5).
	Silent func(model.Volume) bool
}

// Commits reports whether anything new may be appended and committed: not while too few are in
// sync (RS-6), nor while one that is not may lead next (RS-7a; a lowered MinInSync does not change
// the record), nor while another may lead by a change under way (RS-3a, RS-9).
func (l *Lead) Commits() bool {
	return !l.Undecided && l.Enough() && len(l.Set.Eligible) == 0
}

// Enough reports whether at least MinInSync replicas are in sync.
func (l *Lead) Enough() bool { return len(l.Set.InSync) >= l.MinInSync }

// CommitTo is how far the high watermark may be: where every copy that counts has come (RS-2).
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

// mayJoin reports whether a copy answers, and holds all that one in sync has to (RS-2a).
func (l *Lead) mayJoin(v model.Volume) bool {
	return !l.Silent(v) && l.Confirmed(v) >= max(l.Began, l.Committed)
}

func (l *Lead) lacks(v model.Volume) bool { return slices.Contains(l.Lacking, v) }

// Next is the change of the record that the leader wants now, false for none. known are the
// volumes that it copies to. One that changes the leader is made by a hand-over alone; one that
// changes nothing decides what is under way. It is asked while no answer to a proposal is awaited.
func (l *Lead) Next(known []model.Volume) (set model.ReplicaSet, ok bool) {
	s := *l.Set
	if l.Undecided {
		return s, true
	}
	if slices.ContainsFunc(s.InSync, l.lacks) || slices.ContainsFunc(s.Eligible, l.lacks) { // its disk lost records: it must not lead (RS-7a)
		s.InSync, s.Eligible = slices.DeleteFunc(slices.Clone(s.InSync), l.lacks), slices.DeleteFunc(slices.Clone(s.Eligible), l.lacks)
		return s, true
	}
	stay := slices.DeleteFunc(slices.Clone(s.InSync), func(v model.Volume) bool { return v != l.Self && l.Silent(v) })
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
	for _, v := range s.Eligible { // wished or not, it stands in for one that is missing (RS-7a)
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

// TakeOver is the set after its leader fell silent: the first copy that may lead and answers
// takes over (RS-7). false: there is none, and the partition waits for its leader. One that would be left
// alone gives the others up itself, once it has looked at its log (RS-4c).
func TakeOver(s model.ReplicaSet, minInSync int, answers func(model.Volume) bool) (model.ReplicaSet, bool) {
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
