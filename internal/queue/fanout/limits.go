package fanout

import "time"

// Limits and intervals.
const (
	reconcileEvery    = time.Second      // between comparisons of wanted and running cursors
	reconcileForced   = 30 * time.Second // a full pass at least this often
	sweepTicks        = 30               // ticks with current metadata between sweeps for orphaned cursor files
	sweepTopicsMax    = 256              // topic directories per sweep; the next sweep continues from there
	commitsInFlight   = 16               // concurrent commits to child partitions for one batch
	quickTries        = 3                // attempts at a failing commit before retryBackoff applies
	quickRetryFirst   = 100 * time.Millisecond
	retryBackoff      = time.Second      // between later attempts
	persistRetry      = time.Second      // between attempts to write a position
	dueWakeMax        = 30 * time.Second // longest sleep of a delay cursor, because the wall clock can jump
	commitTimeout     = 30 * time.Second // for one commit to a child partition's leader
	confirmTimeout    = 5 * time.Second  // for one request to the Raft leader
	stopGrace         = 5 * time.Second  // for the batches in flight when the engine closes
	haltMax           = 2 * time.Second  // for the batches in flight before a leadership transfer
	stopAbandonAfter  = 2 * time.Second  // for the commits that are cancelled after stopGrace
	tornReads         = 3                // reads of a cursor file that fails validation
	tornReadsApart    = 10 * time.Millisecond
	clockSkewMax      = 2 * time.Second // assumed between successive leaders of a parent partition
	duplicateCheckFor = time.Minute     // how long a new cursor checks for duplicates whatever the commit time
	startsAtOnce      = 16              // cursors reading their files at the same time
	warnEvery         = time.Minute
	batchRecordsMax   = 65_536   // also the number of offsets that a cursor file's bitmap can cover
	cursorFileMax     = 12 << 10 // bytes of a cursor file that are read
	nativeBucketsMax  = 100
)

// Bounds of what the cursors of a node do at once; see admission.
const (
	batchRecordBytes = 448         // memory for one record of a batch besides key and payload, until it is committed
	commitsMin       = 64          // commits to children in flight on a node,
	commitsPerCore   = 16          // or so many for each core if that is more
	overdueAfter     = time.Second // after this, a held batch stops counting against other cursors
	overdueCommits   = 4           // the node is congested when overdue commits reach this multiple of the limit
	congestedCommits = 4           // commits that one batch counts for during congestion
	pooledRecordsMin = 256         // a smaller batch does not take a pooled buffer, which may be large
)

// Defaults of Options.
const (
	DefaultMaxBatchRecords = 4096
	DefaultMaxBatchBytes   = 4 << 20
)
