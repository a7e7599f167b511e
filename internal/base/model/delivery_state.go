package model

import (
	"fmt"
	"time"
)

const (
	// LeaseMax bounds a chosen lease length and the delay of a retry.
	LeaseMax = 12 * time.Hour
	// ReasonBytesMax bounds the reason of a nack, which the leader keeps in memory.
	ReasonBytesMax = 256
	// BackoffStepsMax bounds the delays in a topic's retry_backoff_ms.
	BackoffStepsMax = 10
)

// LeaseTerms are what a consume chooses about its leases. The zero value leaves
// everything to the topic.
type LeaseTerms struct {
	Length time.Duration
	Chosen bool // Length applies, even if it is 0
	Marks  LeaseMarks
}

// Or returns the chosen length of a lease, or else the topic's.
func (t LeaseTerms) Or(visibility time.Duration) time.Duration {
	if t.Chosen {
		return t.Length
	}
	return visibility
}

// Check returns ErrInvalid for terms that are out of bounds.
func (t LeaseTerms) Check() error {
	if t.Length < 0 || t.Length > LeaseMax || t.Length != 0 && !t.Chosen || t.Marks&^allLeaseMarks != 0 {
		return fmt.Errorf("%w: a lease of %s with marks %#x", ErrInvalid, t.Length, t.Marks)
	}
	return nil
}

// LeaseMarks change what happens when a lease ends without an ack. The values are stored
// and sent between nodes.
type LeaseMarks uint8

const (
	// DiesLate keeps a message that has used up its deliveries until it would be delivered
	// again, so that a late ack by offset still settles it.
	DiesLate LeaseMarks = 1 << iota
	// Independent makes the lease end on its own. Without it, on an ordered topic, the later
	// messages of its key are released with it.
	Independent

	allLeaseMarks = DiesLate | Independent
)

// DeathCause says why a message goes to the dead-letter topic. The values are stored.
type DeathCause uint8

// The causes of death.
const (
	Alive DeathCause = iota
	DiedMaxDeliveries
	DiedRejected
	DiedExpired
)

// String returns the cause as metrics label it.
func (c DeathCause) String() string {
	switch c {
	case Alive:
		return "alive"
	case DiedMaxDeliveries:
		return "max_deliveries"
	case DiedRejected:
		return "rejected"
	case DiedExpired:
		return "expired"
	}
	return "unknown"
}

// DeliveryState is what a partition remembers about one unsettled message that was
// delivered or is dying. Times are in Unix ms, and 0 means none.
type DeliveryState struct {
	Offset    int64      `json:"offset"`
	Count     int        `json:"count,omitempty"`      // deliveries so far
	FirstAt   int64      `json:"first_at,omitempty"`   // the first delivery
	NotBefore int64      `json:"not_before,omitempty"` // the end of its wait for a retry
	Nacks     uint8      `json:"nacks,omitempty"`      // nacks that followed the topic's backoff, up to BackoffStepsMax
	Marks     LeaseMarks `json:"marks,omitempty"`      // of its last lease
	Cause     DeathCause `json:"cause,omitempty"`      // not Alive = it waits to be moved to the dead-letter topic
	DiedAt    int64      `json:"died_at,omitempty"`
	Ticket    uint64     `json:"ticket,omitempty"` // set by the mover, to store the dead letter once
	Reason    string     `json:"reason,omitempty"` // of the last nack
}

// Empty reports whether there is nothing to remember about the offset.
func (s DeliveryState) Empty() bool { return s == DeliveryState{Offset: s.Offset} }

// checkBackoff checks the delays of retry_backoff_ms.
func checkBackoff(t *Topic) error {
	for _, ms := range t.RetryBackoffMS {
		if ms < 0 || ms > LeaseMax.Milliseconds() {
			return fmt.Errorf("retry_backoff_ms has a delay of %d, want 0 to %d", ms, LeaseMax.Milliseconds())
		}
	}
	return nil
}

// The values of Depth.BlockedBy: the topic settings that can stop deliveries.
const (
	BlockedByInFlight   = "max_in_flight_per_partition"
	BlockedByAckedAhead = "max_acked_ahead_per_partition"
)
