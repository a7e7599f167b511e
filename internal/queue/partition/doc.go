// Package partition implements a partition that this node leads: its log, the
// leases and settled position of its queue, and the combiner, which groups
// concurrent commits into one fsync. The produce lock serialises everything that
// changes the log end.
//
// # Locks
//
// The three main locks are always taken in this order:
//
//	produce lock   one commit cycle, or one close
//	queue lock     the lease table; never held across I/O
//	combiner lock  the queue of waiting batches; held only for list operations
//
// Readers of the log (consume, replay) hold none of them during the read. A
// consumer reserves a record under the queue lock first and reads it afterwards, so
// no two consumers hold a live lease on the same record (LSE-2).
//
// # Queue state
//
// The lease table is built when the partition opens, from the position on disk or
// from the state that the previous leader transferred, and lives until the
// partition closes. If the position cannot be read, commits continue and each
// consume tries to read it again. Leases are kept in memory. Settled offsets reach
// the disk through the position committer, which is notified of each change and
// writes in the background.
package partition
