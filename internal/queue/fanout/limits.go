package fanout

import "time"

// Bounds and cadences.
const (
	reconcileEvery   = time.Second      // wanted cursors against running ones
	reconcileForced  = 30 * time.Second // a full pass at least this often
	sweepTicks       = 30               // caught-up ticks between two looks for orphaned cursor files
	sweepTopicsMax   = 256              // topic directories one such look goes through; the next continues
	commitsInFlight  = 16               // child partitions of one slab committed to at once
	quickTries       = 3                // of a failing commit, before the cursor backs off
	quickRetryFirst  = 100 * time.Millisecond
	retryBackoff     = time.Second      // between rounds over what failed
	persistRetry     = time.Second      // between tries to write a position
	dueWakeMax       = 30 * time.Second // longest sleep of a delay cursor: wall clocks step
	commitRecordsMax = 65_536           // of one commit; its bytes are the node-RPC's to bound
	commitTimeout    = 30 * time.Second // of one commit to a child partition's owner
	confirmTimeout   = 5 * time.Second  // of one question to the leader
	stopGrace        = 5 * time.Second  // for the slabs in flight when the engine closes
	haltMax          = 2 * time.Second  // for those of a partition that goes to another node
	stopAbandonAfter = 2 * time.Second  // for those that were cancelled then
	tornReads        = 3                // reads of a cursor file that does not check out
	tornReadsApart   = 10 * time.Millisecond
	clockSkewMax     = 2 * time.Second // between the nodes that led a parent partition
	unsureFor        = time.Minute     // in which a cursor asks for whatever it copies
	startsAtOnce     = 16              // cursors reading their files at the same time
	warnEvery        = time.Minute
	slabRecordsMax   = 65_536   // and the offsets behind a position that its file can tell of
	cursorFileMax    = 12 << 10 // bytes of a cursor file that are looked at
	nativeBucketsMax = 100
)

// Bounds of what the cursors of a node do at once; see admission.
const (
	batchRecordBytes = 448         // memory for one record of a batch besides key and payload, until it is committed
	commitsMin       = 64          // commits to children in flight on a node,
	commitsPerCore   = 16          // or so many for each core if that is more
	overdueAfter     = time.Second // a batch stops counting against other cursors
	overdueCommits   = 4           // times the commits in flight may be overdue before the node is congested
	congestedCommits = 4           // that one batch counts for then
	pooledRecordsMin = 256         // a smaller batch does not take a pooled buffer, which may be large
)

// Defaults of Options.
const (
	DefaultMaxBatchRecords = 4096
	DefaultMaxBatchBytes   = 4 << 20
)
