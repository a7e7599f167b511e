package model

import (
	"errors"
	"fmt"
	"time"
)

// ErrRemoteChild: a request for messages, or an alter, names the stub of a remote child.
var ErrRemoteChild = errors.New("remote child")

// CheckLocal returns an error for the stub of a remote child, which has no messages or settings in this cluster.
func (t *Topic) CheckLocal() error {
	if t.Remote == nil {
		return nil
	}
	return fmt.Errorf("%w %q lives on remote %s; consume it there", ErrRemoteChild, t.Name, t.Remote.Name)
}

// Anonymous returns a copy without the user names, which only admins may see. It returns nil for nil.
func (r *RemoteChild) Anonymous() *RemoteChild {
	if r == nil {
		return nil
	}
	c := *r
	c.CreatedBy, c.PausedBy = "", ""
	return &c
}

// Skips reports whether an admin has skipped this exact record. The offset alone may have belonged to another record
// (RC-27).
func (r *RemoteChild) Skips(b *BlockedRecord) bool {
	at, marked := r.SkipCommittedAt[b.Partition][b.Offset]
	return marked && at == b.CommittedAt
}

// StreamReport is the state of replicating one parent partition to a remote child, as reported by the partition
// leader.
type StreamReport struct {
	State         string         `json:"state"`
	BlockedAt     *BlockedRecord `json:"blocked_at,omitempty"`
	VerifiedAt    time.Time      `json:"verified_at,omitzero"`     // when the target last passed a check
	LastSuccessAt time.Time      `json:"last_success_at,omitzero"` // when it last accepted records
	LagSeconds    float64        `json:"lag_seconds"`              // age of the first record that it lacks
	AckFrontier   *int64         `json:"ack_frontier,omitempty"`   // of the parent's consumers; nil = not known
}

// BlockedRecord is a parent's record that the target of a remote child rejects.
type BlockedRecord struct {
	Partition   int    `json:"partition"`
	Offset      int64  `json:"offset"`
	State       string `json:"state"` // rejected_record or record_too_large
	CommittedAt int64  `json:"committed_at_ms"`
}
