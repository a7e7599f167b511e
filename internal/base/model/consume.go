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
}

// Check returns ErrInvalid for a request that is out of bounds.
func (r *ConsumeRequest) Check() error {
	if r.Max < 1 || r.Max > ScanMessagesMax || r.Partition < AnyPartition {
		return fmt.Errorf("%w: consume of %d messages from partition %d", ErrInvalid, r.Max, r.Partition)
	}
	if t := r.Terms; t.Length < 0 || t.Length > LeaseMax || t.Length != 0 && !t.Chosen || t.Marks&^allLeaseMarks != 0 {
		return fmt.Errorf("%w: a lease of %s with marks %#x", ErrInvalid, t.Length, t.Marks)
	}
	return nil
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
	After    time.Duration
	Reason   string // why the message is nacked
}

// Settlements returns a settlement with the same op for each handle.
func Settlements(op SettleOp, handles []Handle) []Settlement {
	list := make([]Settlement, len(handles))
	for i, h := range handles {
		list[i] = Settlement{Handle: h, Op: op}
	}
	return list
}
