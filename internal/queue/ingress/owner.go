package ingress

import "time"

// Pacing of commits to this node's own owner. Its fsyncs share the disk with the
// group commit producers wait for, so commits to it leave together, and after
// they landed the disk is left to the WAL for a few times what they took: the second
// write must commit seldom and much, never in lock-step with the WAL's sync.
const (
	restFactor = 3
	restMax    = 20 * time.Millisecond
)

// A commit that a producer waits for neither rests nor lingers: what comes while it is under
// way is the next batch. urgentLead puts it before all that may have to; what was queued
// longer ago goes first all the same.
const urgentLead = 2 * lingerMax

// latencyWeight is the weight of a new measurement in an owner's moving average:
// one in eight.
const latencyWeight = 8

// walNode stands for the WAL's own files among the owners: reading from them and
// appending to them again takes turns like commits do.
const walNode = ""

// owner is what the dispatcher knows of one member it commits to.
type owner struct {
	node      string
	local     bool
	latency   time.Duration // moving average of commits; 0 = not measured
	restUntil time.Time     // local only: no commit leaves before
	inFlight  int           // commits to it, hung ones not
	hung      int           // commits to it that hang
	paused    bool          // the WAL only: the memory for what is read back is full
	failing   bool          // the last commit that ended failed
	ready     dueHeap       // destinations that wait for their turn
	all       *[]*owner     // this one among them
}

// troubled reports whether a commit to it hangs, or the last one failed.
func (o *owner) troubled() bool { return o.hung > 0 || o.failing }

// full reports whether one commit more to the owner has to wait. A node that falls silent
// holds each for a second before it counts as hung, and it may own any number of
// partitions: so none but this one gets every slot, and one in trouble gets few.
func (o *owner) full() bool {
	limit := ownerSlotsMax
	switch {
	case o.local:
		return false // what holds it up holds up accepting too
	case o.paused:
		return true
	case o.node == walNode:
		limit = readsMax
	case o.troubled():
		limit = stuckSlotsMax
		together := 0
		for _, o := range *o.all {
			if o.troubled() {
				together += o.inFlight
			}
		}
		if together >= troubledMax {
			return true
		}
	}
	return o.inFlight >= limit
}

// clogged reports whether what waits for its turn may wait for long.
func (o *owner) clogged() bool { return o.troubled() && o.full() }

// measured notes a commit that took d and ended now. After an urgent one there is no rest:
// a producer waits for it, or the dispatcher is behind.
func (o *owner) measured(d time.Duration, urgent bool, now time.Time) {
	d = max(d, 1)
	if o.latency == 0 {
		o.latency = d
	} else {
		o.latency += (d - o.latency) / latencyWeight
	}
	if o.local && !urgent {
		o.restUntil = now.Add(min(restFactor*o.latency, restMax))
	}
}

// lingerUntil is when a queue may leave although another commit is in flight: at once
// when it is long or nothing is measured yet; else after twice the owner's latency,
// 50 ms at most, counted from the oldest record queued.
func lingerUntil(oldest time.Time, queued int, latency time.Duration) time.Time {
	if queued >= lingerRecords || latency == 0 {
		return oldest
	}
	return oldest.Add(min(2*latency, lingerMax))
}
