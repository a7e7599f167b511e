package model

import (
	"errors"
	"math"
)

// Depth is the number and age of the unsettled messages of a partition or a topic.
type Depth struct {
	Ready                int64 `json:"ready"`
	Leased               int64 `json:"leased"`
	Delayed              int64 `json:"delayed"`                 // scheduled, or waiting for a retry
	OldestReadyAgeMS     int64 `json:"oldest_ready_age_ms"`     // since its commit; 0 = there is none
	OldestUnsettledAgeMS int64 `json:"oldest_unsettled_age_ms"` // the same, in any state but scheduled

	// BlockedBy names the topic setting that keeps ready messages from being delivered; "" = none does. For a
	// topic it is that of any partition.
	BlockedBy string `json:"blocked_by,omitempty"`

	// Pending counts the messages that nodes have accepted but not committed yet. It exists only per topic, because
	// such a message may still be rerouted to another partition.
	Pending int64 `json:"pending,omitempty"`
}

// Add adds the depth of another partition.
func (d *Depth) Add(e Depth) {
	d.Ready += e.Ready
	d.Leased += e.Leased
	d.Delayed += e.Delayed
	if d.BlockedBy == "" {
		d.BlockedBy = e.BlockedBy
	}
	d.OldestReadyAgeMS = max(d.OldestReadyAgeMS, e.OldestReadyAgeMS)
	d.OldestUnsettledAgeMS = max(d.OldestUnsettledAgeMS, e.OldestUnsettledAgeMS)
}

// PartitionID names a partition of one topic incarnation.
type PartitionID struct {
	Topic       string      `json:"topic"`
	Incarnation Incarnation `json:"id"`
	Partition   int         `json:"partition"`
}

// Bounds of a peek.
const (
	PeekMessagesMax = 1000
	PeekBytesMax    = 1 << 20 // of keys and previews; the message that reaches it ends the page
)

// PeekRequest asks for unsettled messages in the order of their offsets.
type PeekRequest struct {
	Leased  bool  `json:"leased"`            // false = list the ready messages
	Delayed bool  `json:"delayed,omitempty"` // list the delayed messages instead
	From    int64 `json:"from"`              // offset
	Limit   int   `json:"limit"`
	Bytes   int   `json:"bytes"`   // what is left of PeekBytesMax
	Preview int   `json:"preview"` // bytes of each payload

	// Replay, if above 0, asks instead for that many consecutive, complete messages starting at From, settled or
	// not. Limit is then 0, so a node that does not know this field returns an empty page.
	Replay int `json:"replay,omitempty"`
}

// Take counts a message against the bounds of the request.
func (q *PeekRequest) Take(m *Peeked) {
	q.Limit--
	q.Bytes -= m.Content.Size() + len(m.LastReason)
}

// Full reports whether a bound is reached.
func (q *PeekRequest) Full() bool { return q.Limit <= 0 || q.Bytes <= 0 }

// Peeked is a message returned by a peek. Its payload may be truncated.
type Peeked struct {
	Message
	Size       int // of the whole payload
	AgeMS      int64
	Deliveries int    // so far
	LeaseMS    int64  // until its lease ends; 0 = it is not leased
	DueInMS    int64  `json:",omitempty"` // until it is ready; 0 = it is not delayed
	LastReason string `json:",omitempty"` // of the last nack
}

// PeekPage is one partition's response to a PeekRequest.
type PeekPage struct {
	Messages []Peeked `json:"messages"`
	More     bool     `json:"more"`
	Next     int64    `json:"next"` // with More, the offset to continue from

	// Delayed confirms PeekRequest.Delayed. A node that does not know that field lists its ready messages.
	Delayed bool `json:"delayed,omitempty"`
}

// PurgeRequest says what a purge does.
type PurgeRequest struct {
	Settle  bool `json:"settle"`           // settle every ready and delayed message
	Leased  bool `json:"leased,omitempty"` // with Settle, the leased ones too; needs data format 3
	Keys    bool `json:"keys,omitempty"`   // forget the idempotency keys; needs data format 3
	Storage bool `json:"storage"`          // then remove the segments that are no longer needed
}

// Purged is what a purge did.
type Purged struct {
	Messages   int64 `json:"purged"`
	FreedBytes int64 `json:"freed_bytes,omitempty"` // on one replica
	Kept       int64 `json:"kept,omitempty"`        // records that a storage purge had to keep
}

// Commit times, in Unix milliseconds, that stand for the start and the end of a log.
const (
	TimeOldest int64 = 0
	TimeNewest int64 = math.MaxInt64
)

// ErrIncomplete is wrapped with the partitions that a purge or seek may have missed, and why.
var ErrIncomplete = errors.New("not confirmed by every partition")
