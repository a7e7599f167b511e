package model

import (
	"fmt"
	"strconv"
	"strings"
)

// Content is the part of a message that every layer stores and passes on unchanged. Its slices are
// never written to once the message is accepted.
type Content struct {
	Key     []byte // nil or empty = no key
	Payload []byte
	Attrs   Attributes `json:",omitempty"`
}

// Size returns the bytes that the content counts against size and memory bounds.
func (c *Content) Size() int { return len(c.Key) + len(c.Payload) + len(c.Attrs) }

// CopyTo returns a copy of c whose bytes are appended to *arena. Nil fields stay nil.
func (c *Content) CopyTo(arena *[]byte) Content {
	clone := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		at := len(*arena)
		*arena = append(*arena, b...)
		return (*arena)[at:len(*arena):len(*arena)]
	}
	return Content{Key: clone(c.Key), Payload: clone(c.Payload), Attrs: clone(c.Attrs)}
}

// Clone returns a copy of c that keeps no larger buffer alive.
func (c *Content) Clone() Content {
	arena := make([]byte, 0, c.Size())
	return c.CopyTo(&arena)
}

// Record is a message on its way to its partition: what the ingress WAL holds, and what a
// partition leader is asked to commit.
type Record struct {
	Content
	AcceptedAt  int64       // Unix milliseconds; 0 for a fan-out copy
	Incarnation Incarnation // of the topic that it was accepted for; "" = commit by topic name
	DedupID     DedupID
}

// Message is a record as stored in a partition.
type Message struct {
	Topic     string
	Partition int
	Offset    int64
	Content
	CommittedAt int64     // Unix milliseconds, stamped by the partition leader
	ID          MessageID `json:",omitzero"` // zero if a leader of an older release served the message
}

// Delivery is one lease of a message.
type Delivery struct {
	Message
	Handle  Handle
	Count   int   // 1 for the first delivery of the record
	FirstAt int64 // time of the first delivery, in Unix ms; 0 = the leader did not say
}

// Handle is a receipt handle: it identifies one delivery, not one message. Its text
// form is partition:offset:nonce, three unsigned decimals (LSE-1).
type Handle struct {
	Partition int
	Offset    int64
	Nonce     int64 // 1 to 2^63-1
}

// HandleTextMax bounds the text form of a handle, in bytes.
const HandleTextMax = 64

// AppendTo appends the text form.
func (h Handle) AppendTo(dst []byte) []byte {
	dst = strconv.AppendInt(dst, int64(h.Partition), 10)
	dst = append(dst, ':')
	dst = strconv.AppendInt(dst, h.Offset, 10)
	dst = append(dst, ':')
	return strconv.AppendInt(dst, h.Nonce, 10)
}

func (h Handle) String() string { return string(h.AppendTo(nil)) }

// ParseHandle decodes a handle; every failure is ErrBadHandle: more or fewer
// than two colons, anything but digits, a leading zero, more than 64 bytes, or a
// value out of range (LSE-1).
func ParseHandle(s string) (Handle, error) {
	if len(s) > HandleTextMax {
		return Handle{}, fmt.Errorf("%w: %d bytes, at most %d", ErrBadHandle, len(s), HandleTextMax)
	}
	p, rest, ok1 := strings.Cut(s, ":")
	o, n, ok2 := strings.Cut(rest, ":")
	if !ok1 || !ok2 {
		return Handle{}, ErrBadHandle
	}
	part, err1 := handleField(p, 1<<31-1)
	off, err2 := handleField(o, 1<<63-1)
	nonce, err3 := handleField(n, 1<<63-1)
	if err1 != nil || err2 != nil || err3 != nil || nonce == 0 {
		return Handle{}, ErrBadHandle
	}
	return Handle{Partition: int(part), Offset: off, Nonce: nonce}, nil
}

func handleField(s string, limit int64) (int64, error) {
	if s == "" || len(s) > 1 && s[0] == '0' {
		return 0, ErrBadHandle
	}
	for i := range len(s) {
		if s[i] < '0' || s[i] > '9' {
			return 0, ErrBadHandle
		}
	}
	v, err := strconv.ParseInt(s, 10, 64)
	if err != nil || v > limit {
		return 0, ErrBadHandle
	}
	return v, nil
}

// SettleOp is what a consumer asks of a lease.
type SettleOp uint8

// The three settlements, numbered as on the wire.
const (
	Ack SettleOp = iota
	Extend
	Nack
)

func (o SettleOp) String() string {
	switch o {
	case Ack:
		return "ack"
	case Extend:
		return "extend"
	case Nack:
		return "nack"
	}
	return fmt.Sprintf("settle op %d", uint8(o))
}

// Run is a half-open range of offsets [Start, End), Start < End.
type Run struct {
	Start, End int64
}

// Position is the settled state of one partition: everything up to and including
// Committed is resolved (-1 = nothing), and so are the offsets of Ahead, which is
// ascending, non-overlapping, non-adjacent, and lies above Committed+1.
type Position struct {
	Committed int64
	Ahead     []Run
}

// NoPosition is the state of a partition in which nothing is acked.
func NoPosition() Position { return Position{Committed: -1} }

// PartitionStats describes one partition; the fields are in the order of the JSON output. The
// numbers are zero if its leader could not be asked.
type PartitionStats struct {
	Index           int    `json:"index"`
	Segments        int    `json:"segments"`
	OldestOffset    int64  `json:"oldest_offset"`
	NextOffset      int64  `json:"next_offset"` // where the next record goes
	HighWatermark   int64  `json:"high_watermark"`
	FirstUnsettled  int64  `json:"first_unsettled_offset"` // the first offset that is not acked
	SizeBytes       int64  `json:"size_bytes"`
	OldestSegmentAt int64  `json:"oldest_segment_at,omitempty"` // Unix seconds
	OwnerNode       string `json:"owner_node"`
	Status          string `json:"status"`                   // ok, under_replicated, owner_unavailable, waiting_for_leader
	OwnerLiveness   string `json:"owner_liveness,omitempty"` // why the leader was not asked; "" = it was

	Messages *Depth `json:"messages,omitempty"` // nil = not known

	// The replica set; absent if the partition has none.
	Replicas []string `json:"replicas,omitempty"` // nodes that should hold a replica, the preferred leader first
	InSync   []string `json:"in_sync,omitempty"`  // nodes that hold every committed record
	Epoch    uint64   `json:"epoch,omitempty"`

	// BehindBytes is how far each replica that is catching up lags, by node.
	BehindBytes map[string]int64 `json:"behind_bytes,omitempty"`
	// Stuck lists the lagging replicas that have made no progress for a minute, and a successor that has
	// rejected leadership for as long (RS-13a).
	Stuck []string `json:"stuck,omitempty"`
}
