package sender

import (
	"math/rand/v2"
	"time"
)

// What a cursor reads at once for each lane: several batches, so that lanes of uneven length rarely wait for each
// other.
const (
	SlabRecordsPerLane = 4000
	SlabBytesPerLane   = 2 << 20
)

// Limits and intervals.
const (
	batchBytesMax = 960 << 10 // of a body, unless one record needs more: below the 1 MiB of older targets and many proxies
	batchBytesMin = 64 << 10  // to which failures halve it
	growAfter     = 20        // accepted batches in a row double it again
	narrowAfter   = 3         // consecutive batches cut at one offset before a record is suspected
	keylessRun    = 128       // consecutive keyless offsets that share a lane, so that a trickle needs one request
	lanesPerSlot  = 2         // lanes with records in memory, for each request a remote may have in flight
	lateMax       = 2         // a link with this many slow reads starts no more

	backoffFirst     = 250 * time.Millisecond
	streamBackoffMax = 2 * time.Second  // for a stream whose batches fail while the remote responds
	gateBackoffMax   = 30 * time.Second // between probes of a remote that does not respond
	stallRetry       = 30 * time.Second // for failures that only an operator can fix
	readTurn         = 2 * time.Second  // how long a read may keep its capacity at the gate
	probeTurn        = time.Second      // how long a check may keep the probe
	awaitMax         = 5 * time.Second  // until a waiting cursor checks its log again
	sourceGrace      = time.Minute      // how long a cursor may fail before it needs an operator; elections end sooner
	warnEvery        = time.Minute
)

// jittered returns d plus or minus a fifth.
func jittered(d time.Duration) time.Duration { return d*4/5 + rand.N(d*2/5+1) }
