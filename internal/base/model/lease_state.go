package model

// StreamWindowMax is the most messages that a consume stream may have leased at a time, and so the most
// leases that one request asks a leader about (C-31).
const StreamWindowMax = 1000

// LeaseState is what a node knows about the lease that a handle names. The numbers are sent between nodes.
type LeaseState uint8

// The states.
const (
	LeaseUnknown LeaseState = iota // the node does not lead the partition, or cannot be sure that it does
	LeaseLive
	LeaseEnded // acked, nacked, expired or lost
)
