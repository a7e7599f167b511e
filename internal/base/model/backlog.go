package model

import (
	"errors"
	"math"
)

// Depth is how many messages of a partition or a topic are not settled, and for how long.
type Depth struct {
	Ready                int64 `json:"ready"`
	Leased               int64 `json:"leased"`
	OldestReadyAgeMS     int64 `json:"oldest_ready_age_ms"`     // since its commit; 0 = there is none
	OldestUnsettledAgeMS int64 `json:"oldest_unsettled_age_ms"` // the same, ready or leased

	// Pending is how many messages nodes have accepted and not committed yet. Only a topic as a
	// whole has it: a message may still go to another partition.
	Pending int64 `json:"pending,omitempty"`
}

// Add counts another partition in.
func (d *Depth) Add(e Depth) {
	d.Ready += e.Ready
	d.Leased += e.Leased
	d.OldestReadyAgeMS = max(d.OldestReadyAgeMS, e.OldestReadyAgeMS)
	d.OldestUnsettledAgeMS = max(d.OldestUnsettledAgeMS, e.OldestUnsettledAgeMS)
}

// PartitionID names a partition of one life of a topic.
type PartitionID struct {
	Topic       string      `json:"topic"`
	Incarnation Incarnation `json:"id"`
	Partition   int         `json:"partition"`
}

// Bounds of a peek.
const (
	PeekMessagesMax = 1000
	PeekBytesMax    = 1 << 20 // of keys and previews: the message that reaches it is the last of its page
)

// PeekRequest asks for unsettled messages in the order of their offsets.
type PeekRequest struct {
	Leased  bool  `json:"leased"` // else the ready ones
	From    int64 `json:"from"`   // offset
	Limit   int   `json:"limit"`
	Bytes   int   `json:"bytes"`   // what is left of PeekBytesMax
	Preview int   `json:"preview"` // bytes of each payload

	// Replay, if above 0, asks for so many consecutive stored messages from From on instead, settled or
	// not, and whole. Limit is 0 then, so a node that does not know the field returns an empty page.
	Replay int `json:"replay,omitempty"`
}

// Take counts a message against the bounds of the request.
func (q *PeekRequest) Take(m *Peeked) {
	q.Limit--
	q.Bytes -= m.Content.Size()
}

// Full reports whether a bound is reached.
func (q *PeekRequest) Full() bool { return q.Limit <= 0 || q.Bytes <= 0 }

// Peeked is a message that was looked at. Its payload may be cut.
type Peeked struct {
	Message
	Size       int // of the whole payload
	AgeMS      int64
	Deliveries int   // so far
	LeaseMS    int64 // until its lease ends; 0 = it is ready
}

// PeekPage is what one partition answers a PeekRequest with.
type PeekPage struct {
	Messages []Peeked `json:"messages"`
	More     bool     `json:"more"`
	Next     int64    `json:"next"` // with More, the offset to go on from
}

// PurgeRequest says what a purge does.
type PurgeRequest struct {
	Settle  bool `json:"settle"`  // all that is ready
	Storage bool `json:"storage"` // remove the segments that nobody needs then
}

// Purged is what a purge did.
type Purged struct {
	Messages   int64 `json:"purged"`
	FreedBytes int64 `json:"freed_bytes,omitempty"` // of one copy
	Kept       int64 `json:"kept,omitempty"`        // records that a purge of storage had to leave
}

// The ends of a log among commit times, which are Unix milliseconds.
const (
	TimeOldest int64 = 0
	TimeNewest int64 = math.MaxInt64
)

// ErrIncomplete is wrapped with the partitions that a purge or seek may have missed, and why.
var ErrIncomplete = errors.New("not confirmed by every partition")
