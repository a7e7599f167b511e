// Package broker is this node's data plane: every partition the node owns, opened
// when first needed, and the queue consumers that wait for their records.
//
// # Who holds what
//
// A topic entry stands for one life (incarnation) of a topic name on this node. It
// holds a slot per partition and the consumers parked on the topic. A recreated topic
// gets a new entry; the old one's logs are closed and its consumer state dropped before that
// opens any.
//
// # Locks
//
// In this order, and never in another:
//
//	topic guard     a share of it for opening and closing a log, all of it to end a life; a later
//	                life's before an earlier one's; held across I/O
//	slot lock       one open or close of a partition; held across I/O
//	marker lock     the look at the directory's marker; held across I/O
//	produce lock    (package partition) one commit cycle
//	waiter lock     the parked consumers of a topic, tokens and announcements
//	notifier lock   announcements that are due
//	queue lock      (package partition) the lease table
//	map lock        look-up, install and drop of topic entries
//
// Nobody asks for the whole guard of a life that goes on, for one hung open would then hold up all
// others. A life touches no file before it has had the whole guard of the one before it. A commit
// cycle never takes a guard, so a close may wait for a cycle while holding one. The
// waiter, queue and map locks are never held across I/O.
//
// # Serving consumers
//
// A consume scans the local partitions and parks when they are dry. A parked consumer
// costs one list entry and one timer. Whatever may make a record available (a commit, a
// nack, an expired lease, a freed cap slot) counts up the topic's wake sequence and,
// only if somebody is parked, puts the topic on the pump's list. The pump reserves in
// memory and gives each reservation to exactly one waiter, which reads the record
// itself. No wake is lost between scan and park: a consumer notes the sequence before
// its scan and looks again if it moved by the time the consumer is in the queue. And no log
// closes that has something for a parked consumer.
//
// # Other nodes
//
// Consumers of another node are one token in the same queue, in order of arrival. When its
// turn comes the token is spent, its node is told of one record, and one is kept back from
// those behind until the node has claimed, passed, or let a second go by. Nothing
// is leased before the claim, so a node that is never heard of again has taken nothing.
// Each node is told by workers of its own, never by the pump.
//
// The other way round a parked consumer can be referred to other owners (Refer): it leaves
// the queue, so that it cannot be handed a record here at the same time, and comes back to
// its place when it found nothing. What came here meanwhile it sees in its next scan. Whom
// to ask, and asking them, is up to package router.
package broker
