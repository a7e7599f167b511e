package ingress

import "time"

// Pacing of local commits. Their fsyncs share the disk with the WAL's group commit, which producers wait
// for. So local commits start together, and afterwards the disk is left to the WAL for a few times as long
// as they took. This keeps partition writes rare and large, and out of lock-step with the WAL's syncs.
const (
	cooldownFactor = 3
	cooldownMax    = 20 * time.Millisecond
)

// A commit that a producer waits for skips the cooldown and the linger; records that arrive while it is in
// flight form the next batch. urgentLead moves its due time ahead of commits that may linger, but records
// queued long enough ago still go first.
const urgentLead = 2 * lingerMax

// latencyWeight is the weight of a new measurement in an owner's moving average:
// one in eight.
const latencyWeight = 8

// walNode is the node name of the pseudo-owner that stands for the WAL, so that WAL tasks are scheduled
// like commits.
const walNode = ""

// owner is the dispatcher's state for one node that it commits to.
type owner struct {
	node          string
	local         bool
	latency       time.Duration // moving average of commits; 0 = not measured
	cooldownUntil time.Time     // local only: no commit starts before this time, unless it is urgent
	inFlight      int           // commits in flight, not counting hung ones
	hung          int           // commits to it that hang
	paused        bool          // the WAL only: the memory for what is read back is full
	failing       bool          // the last commit that ended failed
	ready         dueHeap       // destinations that wait for their turn
	all           *[]*owner     // all owners, including this one
}

// troubled reports whether a commit to it hangs, or the last one failed.
func (o *owner) troubled() bool { return o.hung > 0 || o.failing }

// full reports whether another commit to the owner has to wait. An unreachable node holds each slot for a
// second before the commit counts as hung, and it may lead any number of partitions. So only the local
// node may use every slot, and a troubled node gets few.
func (o *owner) full() bool {
	limit := ownerSlotsMax
	switch {
	case o.local:
		return false // whatever blocks local commits blocks accepting too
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

// clogged reports whether destinations queued at this owner may have a long wait.
func (o *owner) clogged() bool { return o.troubled() && o.full() }

// measured records a commit that took d and ended now. No cooldown follows an urgent commit, which means
// that a producer waited for it, that the dispatcher is behind, or that a consumer waited for the only record
// that the dispatcher had.
func (o *owner) measured(d time.Duration, urgent bool, now time.Time) {
	d = max(d, 1)
	if o.latency == 0 {
		o.latency = d
	} else {
		o.latency += (d - o.latency) / latencyWeight
	}
	if o.local && !urgent {
		o.cooldownUntil = now.Add(min(cooldownFactor*o.latency, cooldownMax))
	}
}

// lingerUntil returns when a queue may be sent although another commit is in flight. That is at once if
// the queue is long or no latency is measured yet. Otherwise it is twice the owner's latency, at most 50
// ms, after the oldest record was queued.
func lingerUntil(oldest time.Time, queued int, latency time.Duration) time.Time {
	if queued >= lingerRecords || latency == 0 {
		return oldest
	}
	return oldest.Add(min(2*latency, lingerMax))
}
