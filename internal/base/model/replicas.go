package model

import "slices"

// Bounds of a topic's replication (RS-13).
const (
	ReplicasMax = 5 // replicas of a partition
)

// Volume is a member's data directory. An empty directory under the same member id is a different volume.
type Volume struct {
	Node     string `json:"node"`
	Instance ID     `json:"instance"`
}

// ReplicaSet is the Raft record of one partition's replicas (RS-1). Replicas is the target and InSync the current
// state; the partition leader moves the second towards the first. Values that come from a metastore view are shared:
// copy before changing.
type ReplicaSet struct {
	Epoch    uint64   `json:"epoch"` // +1 with each change
	Leader   string   `json:"leader"`
	Replicas []string `json:"replicas"`           // nodes that should hold a replica, the preferred leader first
	InSync   []Volume `json:"in_sync"`            // replicas that have every committed record, including the leader
	Eligible []Volume `json:"eligible,omitempty"` // may also become leader: nothing was committed without them (RS-7a)

	// Reason and Since are set from when the target changes until the set has converged.
	Reason MoveReason `json:"reason,omitempty"`
	Since  int64      `json:"since,omitempty"` // Unix milliseconds

	// MinInSync is lower than the topic's while the partition gains replicas that it never had, so that commits need
	// not wait for them (RS-13); 0 = the topic's.
	MinInSync int `json:"min_in_sync,omitempty"`

	Recovered uint64 `json:"recovered,omitempty"` // epoch of the last recovery from an out-of-sync replica (RS-15)
	Used      bool   `json:"used,omitempty"`      // it has had a message; false = unknown (RS-4c)
	Pinned    bool   `json:"pinned,omitempty"`    // its move was aborted, so rebalancing skips it (MV-4)
}

// MoveReason is why a partition's replicas are moving.
type MoveReason string

// The reasons.
const (
	MoveRebalance MoveReason = "rebalance" // to even out the load of the members
	MoveDrain     MoveReason = "drain"     // off a member that is being decommissioned
	MoveRepair    MoveReason = "repair"    // a replica is missing, or its member is dead
	MoveReplicas  MoveReason = "replicas"  // the topic's replica count was changed
)

// VolumeOf returns the volume among vs that is on a node, or false if there is none.
func VolumeOf(vs []Volume, node string) (Volume, bool) {
	i := slices.IndexFunc(vs, func(v Volume) bool { return v.Node == node })
	if i < 0 {
		return Volume{}, false
	}
	return vs[i], true
}

// LedBy reports whether v is the leader's volume, and not a replacement on the same node.
func (s *ReplicaSet) LedBy(v Volume) bool { return s.Leader == v.Node && slices.Contains(s.InSync, v) }

// Names reports whether a member leads the partition, holds a replica, or is in the target.
func (s *ReplicaSet) Names(node string) bool {
	if s.Leader == node || slices.Contains(s.Replicas, node) {
		return true
	}
	_, inSync := VolumeOf(s.InSync, node)
	_, eligible := VolumeOf(s.Eligible, node)
	return inSync || eligible
}

// Settled reports whether the set has converged on its target.
func (s *ReplicaSet) Settled() bool {
	if len(s.InSync) != len(s.Replicas) || len(s.Eligible) > 0 || len(s.Replicas) > 0 && s.Leader != s.Replicas[0] {
		return false
	}
	return !slices.ContainsFunc(s.InSync, func(v Volume) bool { return !slices.Contains(s.Replicas, v.Node) })
}

// WithInSync returns the set with new in-sync volumes. A volume that left stays eligible while fewer than the given
// minimum are in sync, because nothing is committed in that state (RS-7a).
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
