package model

import (
	"fmt"
	"time"
)

// AnyPartition stands for a partition that the request leaves to the server.
const AnyPartition = -1

// ConsumeRequest asks for messages with a lease each. It travels unchanged from the API to the
// partition's leader.
type ConsumeRequest struct {
	Topic     string
	Partition int           // or AnyPartition
	Max       int           // 1 to ScanMessagesMax
	Wait      time.Duration // how long to wait for the first message; 0 = not at all
	Terms     LeaseTerms
	// Patient waits longer for a slow leader before passing it by, for clients that take an empty result
	// for an empty queue (SQS-107). Only the node that routes the request sees it.
	Patient bool
}

// Check returns ErrInvalid for a request that is out of bounds.
func (r *ConsumeRequest) Check() error {
	if r.Max < 1 || r.Max > ScanMessagesMax || r.Partition < AnyPartition {
		return fmt.Errorf("%w: consume of %d messages from partition %d", ErrInvalid, r.Max, r.Partition)
	}
	return r.Terms.Check()
}

// Settlement is one ack, nack or extend. It travels unchanged from the API to the lease table,
// alone or in a batch.
type Settlement struct {
	Handle Handle
	Op     SettleOp
	// Timed says that After applies: it is the new length of an extended lease, or the
	// delay before a nacked message is delivered again. Otherwise the topic decides.
	Timed bool
	// Dead sends a nacked message to the dead-letter topic now.
	Dead bool
	// ByOffset ignores the handle's nonce and applies an ack or a timed extend to the
	// message in whatever state it is. The front end must have authenticated the handle.
	ByOffset bool
	// Idempotent makes an ack succeed if the message is settled already. The front end must have
	// authenticated the handle.
	Idempotent bool
	// Renews makes an extend by offset apply only to the delivery with this count. If its lease has
	// expired, the handle becomes valid again. 0 = any delivery.
	Renews int32
	After  time.Duration
	Reason string // why the message is nacked
	// TopicID keeps a settlement without a nonce from reaching a later topic of the same name. "" = any.
	TopicID Incarnation
	// SentAt is the Message.SentAt of the delivery. It keeps a settlement by offset from reaching another
	// message, which got the offset after the partition had lost messages (RS-15). 0 = any.
	SentAt int64
}

// Settlements returns a settlement with the same op for each handle.
func Settlements(op SettleOp, handles []Handle) []Settlement {
	list := make([]Settlement, len(handles))
	for i, h := range handles {
		list[i] = Settlement{Handle: h, Op: op}
	}
	return list
}

// Plain reports whether s has only a handle and an op, which every release understands.
func (s Settlement) Plain() bool { return s == Settlement{Handle: s.Handle, Op: s.Op} }

// NeedsPosition reports whether s is also about a message without a lease, so that a closed partition
// must be opened for it.
func (s Settlement) NeedsPosition() bool { return s.ByOffset || s.Idempotent }

// Check returns ErrInvalid if the fields of s are out of bounds or do not fit its op.
func (s Settlement) Check() error {
	var problem string
	switch {
	case s.After < 0 || s.After > LeaseMax || s.After != 0 && !s.Timed:
		problem = fmt.Sprintf("a time of %s, want 0 to %s", s.After, LeaseMax)
	case len(s.Reason) > ReasonBytesMax:
		problem = fmt.Sprintf("a reason of %d bytes, want at most %d", len(s.Reason), ReasonBytesMax)
	case s.Op != Nack && (s.Dead || s.Reason != ""), s.Op == Ack && s.Timed:
		problem = "the fields of a nack"
	case s.Dead && s.Timed:
		problem = "both dead and retry_after: a dead letter is not retried"
	case s.ByOffset && s.Op != Ack && (s.Op != Extend || !s.Timed):
		problem = "no nonce"
	case s.Idempotent && s.Op != Ack, s.SentAt != 0 && !s.ByOffset, s.Renews < 0, s.Renews > 0 && (!s.ByOffset || s.Op != Extend):
		problem = "the fields of another operation"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s with %s", ErrInvalid, s.Op, problem)
}

// ErrNoDeadLetterTopic rejects a nack with Dead.
var ErrNoDeadLetterTopic = fmt.Errorf("%w: the topic has no dead-letter topic; set its max_deliveries or dead_letter_topic", ErrConflict)
