// Package partition is one owned partition at work: its log, the leases and the
// settled position of its queue, and the combiner that turns many commits into one
// fsync. The produce lock serialises everything that changes the log's end.
//
// # Locks
//
// Three locks, taken in this order and never in another:
//
//	produce lock   one commit cycle, or one close
//	queue lock     the lease table; held for arithmetic only, never across I/O
//	combiner lock  the queue of waiting batches; held for list work only
//
// Readers of the log (consume, replay) take none of them for the read itself: a
// record is reserved under the queue lock first and read afterwards, so no two
// consumers read the same live copy (LSE-2).
//
// # Queue state
//
// The lease table is built from disk when the partition opens and lives as long as it.
// Where the disk does not give the position, commits go on, and each consumer that comes
// for records tries to read it again. Leases are memory only; what was settled reaches the disk through
// the position committer, which is told after the queue lock was released.
package partition
