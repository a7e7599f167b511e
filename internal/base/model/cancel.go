package model

import "errors"

// CancelRequest names a message by the keys that it was produced with.
type CancelRequest struct {
	IdempotencyKey []byte `json:"idempotency_key"`
	Key            []byte `json:"key,omitempty"`
	DryRun         bool   `json:"dry_run,omitempty"` // only report whether the message can be cancelled
}

// KeyCancelled is the result of a lookup by dedup id, like NotStored, if the message was cancelled. It is also
// the Offset of the Conflict that a commit of that message has.
const KeyCancelled = -3

// The errors of a cancellation.
var (
	// ErrMessageNotFound: no partition knows the idempotency key.
	ErrMessageNotFound = errors.New("no message with that idempotency key and key is known")
	// ErrDelivered: it is too late to cancel the message.
	ErrDelivered = errors.New("message was already delivered or removed")
	// ErrCancelled: a produce repeats a message that was cancelled.
	ErrCancelled = errors.New("the message with this idempotency key was cancelled")
)
