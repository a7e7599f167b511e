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
}

// Check returns ErrInvalid for a request that is out of bounds.
func (r *ConsumeRequest) Check() error {
	if r.Max < 1 || r.Max > ScanMessagesMax || r.Partition < AnyPartition {
		return fmt.Errorf("%w: consume of %d messages from partition %d", ErrInvalid, r.Max, r.Partition)
	}
	return nil
}

// Settlement is one ack, nack or extend. It travels unchanged from the API to the lease table,
// alone or in a batch.
type Settlement struct {
	Handle Handle
	Op     SettleOp
}

// Settlements returns a settlement with the same op for each handle.
func Settlements(op SettleOp, handles []Handle) []Settlement {
	list := make([]Settlement, len(handles))
	for i, h := range handles {
		list[i] = Settlement{Handle: h, Op: op}
	}
	return list
}
