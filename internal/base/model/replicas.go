package model

import "slices"

// Bounds of a topic's replication (RS-13).
const (
	ReplicasMax = 5 // copies of a partition
)

// Volume is a data directory of a member: a blank one under the same member id is another.
type Volume struct {
	Node     string `json:"node"`
	Instance ID     `json:"instance"`
}

// ReplicaSet is the replicated record of one partition's copies (RS-1). Replicas is the wish,
// InSync what is; the leader brings the second to the first. Values that come from a metastore
// view are shared: copy before changing.
type ReplicaSet struct {
	Epoch    uint64   `json:"epoch"` // +1 with each change
	Leader   string   `json:"leader"`
	Replicas []string `json:"replicas"`           // nodes meant to hold a copy, the preferred leader first
	InSync   []Volume `json:"in_sync"`            // they hold every committed record; the leader's is one
	Eligible []Volume `json:"eligible,omitempty"` // they may take over too: without them nothing was committed (RS-7a)

	// Of a wish that was changed, until the set is as it says.
	Reason MoveReason `json:"reason,omitempty"`
	Since  int64      `json:"since,omitempty"` // Unix milliseconds

	// MinInSync is less than the topic's while the partition is given copies that it never had, so
	// that commits need not wait for them (RS-13); 0 = the topic's.
	MinInSync int `json:"min_in_sync,omitempty"`

	Recovered uint64 `json:"recovered,omitempty"` // epoch at which it last went on from a copy out of sync (RS-15)
	Used      bool   `json:"used,omitempty"`      // it has had a message; not set = that is not known (RS-4c)
	Pinned    bool   `json:"pinned,omitempty"`    // its move was aborted: it does not move for balance (MV-4)
}

// MoveReason is why copies are on their way.
type MoveReason string

// The reasons.
const (
	MoveRebalance MoveReason = "rebalance" // so that members have about as much each
	MoveDrain     MoveReason = "drain"     // off a member that is being decommissioned
	MoveRepair    MoveReason = "repair"    // a copy is missing, or its member is dead
	MoveReplicas  MoveReason = "replicas"  // the topic's number of copies was changed
)

// VolumeOf is the volume among vs that lies on a node; false when there is none.
func VolumeOf(vs []Volume, node string) (Volume, bool) {
	i := slices.IndexFunc(vs, func(v Volume) bool { return v.Node == node })
	if i < 0 {
		return Volume{}, false
	}
	return vs[i], true
}

// LedBy reports whether v is the leader's volume, and not one that took its node's place.
func (s *ReplicaSet) LedBy(v Volume) bool { return s.Leader == v.Node && slices.Contains(s.InSync, v) }

// Names reports whether a member leads the partition, holds a copy, or is meant to.
func (s *ReplicaSet) Names(node string) bool {
	if s.Leader == node || slices.Contains(s.Replicas, node) {
		return true
	}
	_, inSync := VolumeOf(s.InSync, node)
	_, eligible := VolumeOf(s.Eligible, node)
	return inSync || eligible
}

// Settled reports whether the set is as it is meant to be: nothing is on its way.
func (s *ReplicaSet) Settled() bool {
	if len(s.InSync) != len(s.Replicas) || len(s.Eligible) > 0 || len(s.Replicas) > 0 && s.Leader != s.Replicas[0] {
		return false
	}
	for _, v := range s.InSync {
		if !slices.Contains(s.Replicas, v.Node) {
			return false
		}
	}
	return true
}

// WithInSync is the set after its in-sync volumes changed: who left it stays eligible while
// fewer than most are in sync, for nothing is committed without them (RS-7a).
func (s ReplicaSet) WithInSync(inSync []Volume, minInSync int) ReplicaSet {
	eligible := slices.Concat(s.Eligible, s.InSync)
	s.InSync, s.Eligible = inSync, nil
	if len(inSync) >= minInSync {
		return s
	}
	for _, v := range eligible {
		if !slices.Contains(inSync, v) && !slices.Contains(s.Eligible, v) {
			s.Eligible = append(s.Eligible, v)
		}
	}
	return s
}
