package model

import (
	"errors"
	"slices"
)

// Sentinels of members and users; see errors.go for the rules.
var (
	// ErrMemberNotFound: no member record of that id.
	ErrMemberNotFound = errors.New("member not found")
	// ErrMemberRemoved: the id was decommissioned and is tombstoned until readmitted.
	ErrMemberRemoved = errors.New("member was decommissioned")
	// ErrMemberRuns: another process with that id is running at the recorded address.
	ErrMemberRuns = errors.New("another process runs under this node id")
	// ErrVolumeReplaced: the data directory was decommissioned, and its node id has rejoined with a different one.
	ErrVolumeReplaced = errors.New("this data directory was decommissioned, and its node id has rejoined with a different one")
	// ErrOtherCluster: a node, or its data directory, belongs to another cluster.
	ErrOtherCluster = errors.New("another cluster")
	// ErrAllDraining: placement found live members, all of them draining; nothing
	// was written (TC-16).
	ErrAllDraining = errors.New("every live member is being decommissioned, so no member can take new partitions; " +
		"wait for restarting members to come back, abort a decommission or add a node")
	// ErrNoMember: no member is alive, so new partitions stay unassigned until one is
	// (TC-17).
	ErrNoMember = errors.New("metastore: no alive member to own new partitions")
	// ErrUserNotFound: no user of that name.
	ErrUserNotFound = errors.New("user not found")
	// ErrUserExists: a user create names one that exists.
	ErrUserExists = errors.New("user already exists")
)

// MemberStatus is what the controller last decided about a member.
type MemberStatus string

// The two statuses.
const (
	MemberAlive MemberStatus = "alive"
	MemberDead  MemberStatus = "dead"
)

// Member is the replicated record of a cluster member. Values that come from a
// metastore are shared: copy before changing.
type Member struct {
	ID          string       `json:"id"`
	Addr        string       `json:"addr"`                // API address, host:port
	RaftAddr    string       `json:"raft_addr,omitempty"` // host:port peers dial for Raft
	Status      MemberStatus `json:"status"`
	Draining    bool         `json:"draining,omitempty"`
	HeartbeatAt int64        `json:"heartbeat_at"`          // Unix milliseconds, the sender's clock
	Build       string       `json:"build,omitempty"`       // release it reported last
	EntryTypes  int          `json:"entry_types,omitempty"` // newest Raft entry type it applies; 0 reads as the base set
	Instance    ID           `json:"instance,omitzero"`     // data directory it reported last
	Zone        string       `json:"zone,omitempty"`        // failure domain, as configured; "" = not set
	Secured     bool         `json:"secured,omitempty"`     // it has run with security on at some time
}

// Receives reports whether new partitions may be placed on the member.
func (m *Member) Receives() bool { return m.Status == MemberAlive && !m.Draining }

// BacklogRounds is the order in which to read the members' WALs so that no record is missed: a member that is being
// decommissioned forwards its records to members that stay. The result is valid if the rounds are unchanged
// afterwards.
type BacklogRounds struct{ Leaving, Staying []Member }

// BacklogRoundsOf sorts members into rounds.
func BacklogRoundsOf(members []Member) (r BacklogRounds) {
	for _, m := range members {
		if m.Draining {
			r.Leaving = append(r.Leaving, m)
		} else {
			r.Staying = append(r.Staying, m)
		}
	}
	return r
}

// HoldFor reports whether the rounds are still valid: no member has joined, left, or started or stopped draining.
func (r BacklogRounds) HoldFor(members []Member) bool {
	now, same := BacklogRoundsOf(members), func(a, b Member) bool { return a.ID == b.ID }
	return slices.EqualFunc(r.Leaving, now.Leaving, same) && slices.EqualFunc(r.Staying, now.Staying, same)
}
