package ingress

import "time"

// The bounds of the dispatcher.
const (
	windowPerDestination = 64
	windowMin            = 4096
	windowMax            = 65536
	queueMin             = 4096 // lower bound of queueCap, in records

	// newBounds lowers the limits from here to freshQueueBytesMax when memory is short.

	heldBytesMax = 256 << 20 // of records in memory; further records are kept only in the WAL

	// runsMax limits the items that track WAL-only records, one per run of a destination. From half the
	// limit on, short runs are merged by re-appending them. At the limit the dispatcher picks up no more
	// records.
	runsMax = 4 << 20

	rereadBytesMax = 64 << 20 // of records that were read back from the WAL for their partitions

	// The admission window: how far producers may be ahead of the commits.
	admitBytesMax   = 16 << 20
	admitRecords    = 16384
	shareDivisorMax = 16 // a topic whose commits are slow gets as little as this part of its share

	freshQueueRecordsMax = 65536
	freshQueueBytesMax   = 64 << 20

	slotsMax        = 16 // tasks in flight; hung commits do not count
	ownerSlotsMax   = 12 // slots for one remote node, so that an unreachable node cannot take them all
	stuckSlotsMax   = 4  // slots for a node where a commit hangs or the last one failed
	troubledMax     = 8  // slots for all such nodes together
	readsMax        = 4  // WAL tasks in flight
	lingerRecords   = 64 // a queue this long does not linger
	confirmsMax     = 4  // confirmations asked at once
	confirmedIDsMax = 4096

	freeRecords = 8192    // buffers for more records than this are not reused
	takeChunk   = 1024    // records enqueued before the loop checks for results again
	readRecords = 4096    // records read from the WAL at once
	readBytes   = 4 << 20 // or so many bytes, and one record more
	failuresMax = 4       // consecutive failed reads after which the rest of a run counts as unreadable

	// A run with this many records or bytes is long, and is not re-appended just to save memory.
	longRunRecords = 1024
	longRunBytes   = 1 << 20

	// reappendEvery is how many bytes must be accepted, on top of twice the waiting bytes, before waiting
	// records are re-appended. Options.SegmentBytes replaces it if set. So re-appending writes less than
	// producers do, and the WAL stays small.
	reappendEvery = 64 << 20
)

// The dispatcher's timeouts and intervals.
const (
	hungAfter          = time.Second
	lingerMax          = 50 * time.Millisecond
	commitBudget       = 30 * time.Second
	probeBudget        = 5 * time.Second
	failureBackoff     = time.Second
	movedBackoff       = 10 * time.Millisecond // during a leadership transfer
	rerouteGrace       = 3 * time.Second
	recheckEvery       = time.Second           // for a partition that cannot take records
	unownedRetryMin    = 10 * time.Millisecond // backoff while a partition has no leader; doubles up to unownedRetryMax
	unownedRetryMax    = time.Second
	unreadableRetry    = time.Minute // of records that could not be read from the WAL
	unconfirmedFor     = time.Second
	confirmBudget      = 5 * time.Second
	surveyEvery        = time.Second
	logEvery           = time.Minute // per topic and message
	stopGrace          = 5 * time.Second
	stopAbandonAfter   = 2 * time.Second      // after the commits left were cancelled
	drainPoll          = 5 * time.Millisecond // how often Drain checks the backlog
	stopReappendBudget = 5 * time.Second      // for re-appending unfinished records at a stop
	commitWaitMax      = 5 * time.Second      // of a producer for its commit, once the message is in the WAL
	admitWaitMax       = 5 * time.Second      // of a producer for admission; then it is rejected
	admitHoldMax       = 2 * time.Second      // for which a produce that waits for its commit counts against other topics
)

// bounds are the limits that depend on the node's memory budget.
type bounds struct {
	freshQueueBytes int64
	heldBytes       int64
	rereadBytes     int64
	admitBytes      int64
	runs            int
}

// runBytes is the memory of one run, in a queue that has just doubled.
const runBytes = 2 * 48

// newBounds gives a quarter of the dispatcher's memory each to the freshQueue, to fresh records, to
// records read back from the WAL, and to runs. The admission window fits into the first quarter.
func newBounds(memory int64) bounds {
	quarter := memory / 4
	return bounds{
		freshQueueBytes: min(quarter, freshQueueBytesMax),
		heldBytes:       min(quarter, heldBytesMax),
		rereadBytes:     min(quarter, rereadBytesMax),
		admitBytes:      min(quarter, admitBytesMax),
		runs:            int(min(quarter/runBytes, runsMax)),
	}
}

// window is how many records the dispatcher works on at once.
func window(destinations int) int {
	return min(max(windowPerDestination*destinations, windowMin), windowMax)
}

// queueCap is how many records one destination may queue in memory.
func queueCap(destinations int) int { return max(window(destinations)/4, queueMin) }

// heldMax is the number of records in memory, not counting hung commits, at which the dispatcher picks up
// no more.
func heldMax(destinations int) int {
	return max(window(destinations), 4*queueCap(destinations))
}
