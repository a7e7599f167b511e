package fanout

import (
	"cmp"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/remote/sender"
)

// RemoteStatus is what a listing adds for a remote child (RC-8). It shows the worst state among the partitions.
type RemoteStatus struct {
	Remote           *model.RemoteChild   `json:"remote"`
	Paused           bool                 `json:"paused"`
	State            sender.State         `json:"state"`
	NeedsAttention   bool                 `json:"needs_attention"` // the state lasts until an operator acts
	Advice           string               `json:"advice,omitempty"`
	LagSeconds       float64              `json:"lag_seconds"`
	HeadroomSeconds  *float64             `json:"retention_headroom_seconds,omitempty"`
	SourceDrained    bool                 `json:"source_drained"` // the parent's consumers have acked all before the start
	BlockedAt        *model.BlockedRecord `json:"blocked_at"`
	TargetVerifiedAt *time.Time           `json:"target_verified_at"`
	LastSuccessAt    *time.Time           `json:"last_success_at"`
	Partitions       []PartitionStatus    `json:"partitions,omitempty"`
}

// PartitionStatus is the status of one parent partition of a remote child. Pointer fields are nil if the partition's
// leader did not report them.
type PartitionStatus struct {
	Partition     int                  `json:"partition"`
	Node          string               `json:"node"`
	StartOffset   int64                `json:"start_offset"`
	NextOffset    *int64               `json:"next_offset"`
	HighWatermark *int64               `json:"high_watermark"`
	AckFrontier   *int64               `json:"ack_frontier"`
	State         sender.State         `json:"state"`
	LastSuccessAt *time.Time           `json:"last_success_at"`
	BlockedAt     *model.BlockedRecord `json:"blocked_at"`
}

// Trim removes the partition rows unless partitions is set, and the user names unless users is set. It accepts the nil
// status of a local child.
func (s *RemoteStatus) Trim(partitions, users bool) {
	if s != nil && !partitions {
		s.Partitions = nil
	}
	if s != nil && !users {
		s.Remote = s.Remote.Anonymous()
	}
}

// remoteStatus summarizes the leaders' reports, which are indexed by partition.
func remoteStatus(parent, stub *model.TopicView, reports []*peer.CursorLag) *RemoteStatus {
	s := &RemoteStatus{Remote: stub.Remote, Paused: stub.Remote.Paused, State: sender.Running, SourceDrained: true}
	verified, accepted := make([]time.Time, len(reports)), make([]time.Time, len(reports))
	for p, l := range reports {
		part := PartitionStatus{Partition: p, Node: parent.OwnerOf(p), State: sender.Unknown}
		if p < len(stub.AttachOffsets) {
			part.StartOffset = stub.AttachOffsets[p]
		}
		if l != nil && l.Remote != nil {
			part.fill(l, stub.Remote)
			verified[p], accepted[p] = l.Remote.VerifiedAt, l.Remote.LastSuccessAt
			s.LagSeconds = max(s.LagSeconds, l.Remote.LagSeconds)
		}
		s.State = sender.Worse(s.State, part.State)
		s.SourceDrained = s.SourceDrained && part.AckFrontier != nil && *part.AckFrontier >= min(part.StartOffset, *part.NextOffset) // FO-16
		s.BlockedAt = cmp.Or(s.BlockedAt, part.BlockedAt)
		s.Partitions = append(s.Partitions, part)
	}
	s.NeedsAttention, s.Advice, s.HeadroomSeconds = s.State.NeedsOperator(), s.State.Advice(), headroom(parent, s.LagSeconds)
	s.TargetVerifiedAt = shownTime(slices.MinFunc(verified, time.Time.Compare))
	s.LastSuccessAt = shownTime(slices.MaxFunc(accepted, time.Time.Compare))
	return s
}

// fill applies a leader's report. For pauses and skips, this node's metadata overrides the report, so that a listing
// reflects a change that has already been acknowledged.
func (s *PartitionStatus) fill(l *peer.CursorLag, settings *model.RemoteChild) {
	r := l.Remote
	if !l.Inexact {
		s.NextOffset, s.HighWatermark, s.AckFrontier = &l.Next, &l.HighWatermark, r.AckFrontier
	}
	s.State, s.BlockedAt, s.LastSuccessAt = sender.State(r.State), r.BlockedAt, shownTime(r.LastSuccessAt)
	if b := r.BlockedAt; b != nil && b.State == r.State && settings.Skips(b) {
		s.State, s.BlockedAt = sender.Running, nil
	}
	switch {
	case settings.Paused:
		s.State = sender.Worse(s.State, sender.Paused)
	case s.State == sender.Paused:
		s.State = sender.Running
	}
}

func shownTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return new(t.UTC().Truncate(time.Second))
}
