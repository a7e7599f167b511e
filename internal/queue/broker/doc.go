// Package broker is a node's data plane. It opens the node's partitions on first
// use, as leader or as follower, and serves the consumers that wait for their
// records. In names and errors, a partition's "owner" is its leader and a "copy" is
// a replica.
//
// # Topics and slots
//
// A topic entry represents one incarnation of a topic name on this node. It holds
// one slot per partition and the topic's parked (long-polling) consumers. A
// recreated topic gets a new entry. The old entry's logs are closed and its
// consumer state is dropped before the new entry opens a log.
//
// # Locks
//
// Locks are always taken in this order:
//
//	topic guard     read-locked to open or close a log, write-locked to end an incarnation;
//	                a later incarnation's before an earlier one's; held across I/O
//	slot lock       one open or close of a partition; held across I/O
//	marker lock     the check of the directory's incarnation marker; held across I/O
//	produce lock    (package partition) one commit cycle
//	waiter lock     a topic's parked consumers, tokens and announcements
//	notifier lock   pending announcements
//	queue lock      (package partition) the lease table
//	map lock        looking up, adding and removing topic entries
//
// The guard of a live incarnation is never write-locked, because one hung open
// would then block all other opens. An incarnation touches no file until it has
// held the write lock of the previous incarnation's guard. A commit cycle never
// takes a guard, so a close may wait for a cycle while holding a guard. The waiter,
// queue and map locks are never held across I/O.
//
// # Serving consumers
//
// A consume scans the local partitions and parks if no record is available. A
// parked consumer costs one list entry and one timer. Every event that may make a
// record available (a commit, a nack, an expired lease, room under a cap)
// increments the topic's wake sequence. If a consumer is parked, the event also
// queues the topic for the pump, the goroutine that matches records with parked
// consumers. The pump reserves records in memory and gives each reservation to
// exactly one consumer, which reads the record itself.
//
// No wakeup is lost between scanning and parking: a consumer notes the sequence
// before its scan, and scans again if the sequence has changed by the time it is in
// the queue. A log is never closed as idle while it has records for a parked
// consumer.
//
// # Consumers on other nodes
//
// All consumers that wait on another node are represented by one token in the same
// queue, in order of arrival. When the token reaches the front, it is removed and
// one record is announced to its node. One record is then held back from later
// waiters until that node claims it, declines it, or a second has passed. Nothing
// is leased before the claim, so a node that disappears holds no records.
// Announcements are sent by per-node workers, never by the pump.
//
// In the other direction, a parked consumer can be referred to other partition
// leaders (see Broker.Refer). It leaves the queue, so that it cannot get a local
// record at the same time, and returns to the front if it found nothing. Its next
// scan sees any records that arrived meanwhile. Package router chooses the nodes
// and sends the requests.
package broker
