package sender

import (
	"math/rand/v2"
	"time"
)

// What a cursor reads at once, for each lane: several batches, so that lanes of uneven length wait
// little for each other.
const (
	SlabRecordsPerLane = 4000
	SlabBytesPerLane   = 2 << 20
)

// Bounds and cadences.
const (
	batchBytesMax = 960 << 10 // of a body, unless one record needs more: below the 1 MiB of older targets and many proxies
	batchBytesMin = 64 << 10  // to which failures halve it
	growAfter     = 20        // accepted batches in a row double it again
	narrowAfter   = 3         // batches cut in a row at one offset, from which on a record is suspected
	keylessRun    = 128       // offsets in a row that share a lane if they have no key: a trickle takes one request
	lanesPerSlot  = 2         // lanes with records in memory, for each request a remote may have in flight
	lateMax       = 2         // slabs of a link whose reads outlast their turn, at which it begins no more

	backoffFirst     = 250 * time.Millisecond
	streamBackoffMax = 2 * time.Second  // of a stream whose batches fail while the remote answers
	gateBackoffMax   = 30 * time.Second // between two probes of a remote that does not
	stallRetry       = 30 * time.Second // of what only a person can mend
	readTurn         = 2 * time.Second  // for which a read may keep its room at the gate
	probeTurn        = time.Second      // for which a check may keep the probe
	awaitMax         = 5 * time.Second  // after which a waiting cursor looks at its log again
	sourceGrace      = time.Minute      // for which a cursor may fail before a person is called: elections end sooner
	warnEvery        = time.Minute
)

// jittered is d, give or take a fifth.
func jittered(d time.Duration) time.Duration { return d*4/5 + rand.N(d*2/5+1) }
