package ingress

import "time"

// The bounds of the dispatcher.
const (
	windowPerDestination = 64
	windowMin            = 4096
	windowMax            = 65536
	queueMin             = 4096 // least per-destination queue cap, in records

	// The bounds up to handoverBytesMax are lower where memory is short: see newBounds.

	heldBytesMax = 256 << 20 // of records in memory; past it the WAL alone has what comes

	// runsMax bounds the dispatcher's memory of records that wait in the WAL only: an
	// item for each run of a destination's. From half of it on, short runs are joined by
	// appending them again; at the bound nothing more is taken on.
	runsMax = 4 << 20

	rereadBytesMax = 64 << 20 // of records that were read back from the WAL for their partitions

	// The window of admission: what producers may be ahead of the commits.
	admitBytesMax   = 16 << 20
	admitRecords    = 16384
	shareDivisorMax = 16 // a topic whose commits are slow gets as little as this part of its share

	handoverRecordsMax = 65536
	handoverBytesMax   = 64 << 20

	slotsMax        = 16 // commits and turns at the WAL under way; hung commits do not count
	ownerSlotsMax   = 12 // of these to one other node, so that one that falls silent leaves room
	stuckSlotsMax   = 4  // to one where a commit hangs or failed last
	troubledMax     = 8  // to all such together
	readsMax        = 4  // turns at the WAL
	lingerRecords   = 64 // a queue this long does not linger
	confirmsMax     = 4  // confirmations asked at once
	confirmedIDsMax = 4096

	freeRecords = 8192    // the memory of a larger batch is not kept
	takeChunk   = 1024    // records taken on before results are looked at again
	readRecords = 4096    // records read from the WAL at once
	readBytes   = 4 << 20 // or so many bytes, and one record more
	failuresMax = 4       // places in a row that are tried in vain, before the rest waits as well

	// A run of so many records or bytes is long: it is not appended again just to save memory.
	longRunRecords = 1024
	longRunBytes   = 1 << 20

	// moveEvery is how many bytes are accepted, besides twice what waits, before what
	// waits is appended to the WAL again, if segments have their usual size; else it is
	// theirs. So this writes less than producers do, and the WAL keeps little more.
	moveEvery = 64 << 20
)

// The times of the dispatcher.
const (
	hungAfter        = time.Second
	lingerMax        = 50 * time.Millisecond
	commitBudget     = 30 * time.Second
	probeBudget      = 5 * time.Second
	failureBackoff   = time.Second
	movedBackoff     = 10 * time.Millisecond // of a partition that is being handed over
	rerouteGrace     = 3 * time.Second
	recheckEvery     = time.Second           // of a partition that nothing can go to
	unownedRetryMin  = 10 * time.Millisecond // doubled from look to look up to
	unownedRetryMax  = time.Second
	unreadableRetry  = time.Minute // of records that could not be read from the WAL
	unconfirmedFor   = time.Second
	confirmBudget    = 5 * time.Second
	surveyEvery      = time.Second
	logEvery         = time.Minute // per topic and message
	stopGrace        = 5 * time.Second
	stopAbandonAfter = 2 * time.Second      // after the commits left were cancelled
	drainPoll        = 5 * time.Millisecond // how often Drain looks whether anything is left
	stopMoveBudget   = 5 * time.Second      // to append again what is left at a stop
	commitWaitMax    = 5 * time.Second      // of a producer for its commit, once the message is in the WAL
	admitWaitMax     = 5 * time.Second      // of a producer for admission; then it is rejected
	admitHoldMax     = 2 * time.Second      // for which a produce that waits for its commit counts against other topics
)

// bounds are the limits that depend on the node's memory budget.
type bounds struct {
	handoverBytes int64
	heldBytes     int64
	rereadBytes   int64
	admitBytes    int64
	runs          int
}

// runBytes is the memory of one run, in a queue that has just doubled.
const runBytes = 2 * 48

// newBounds gives a quarter of the dispatcher's memory each to the handover, to fresh records,
// to records read back from the WAL, and to runs. The window of admission fits into the first.
func newBounds(memory int64) bounds {
	quarter := memory / 4
	return bounds{
		handoverBytes: min(quarter, handoverBytesMax),
		heldBytes:     min(quarter, heldBytesMax),
		rereadBytes:   min(quarter, rereadBytesMax),
		admitBytes:    min(quarter, admitBytesMax),
		runs:          int(min(quarter/runBytes, runsMax)),
	}
}

// window is how many records the dispatcher works on at once.
func window(destinations int) int {
	return min(max(windowPerDestination*destinations, windowMin), windowMax)
}

// queueCap is how many records one destination may queue in memory.
func queueCap(destinations int) int { return max(window(destinations)/4, queueMin) }

// heldMax is the number of records in memory, hung commits aside, at which nothing more
// is taken on.
func heldMax(destinations int) int {
	return max(window(destinations), 4*queueCap(destinations))
}
