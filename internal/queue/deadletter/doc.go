// Package deadletter moves dying messages to their topic's dead-letter topic, exactly once.
//
// The lease table decides when a message dies. The mover then takes four steps, for a batch at a time:
//
//  1. It gives the death a ticket, which fixes the target partition and the dedup id of the letter.
//  2. It waits until the ticket is on the disk of every in-sync replica of the source.
//  3. It commits the letter to the target.
//  4. It settles the message in the source.
//
// A process or a new leader that finds a ticket does not know whether step 3 happened, so it asks the target
// partition to search for the dedup id first. Because the partition is in the ticket, adding partitions to the
// target changes nothing. A seek forgets the death and its ticket, so a second death is a second letter.
//
// A source partition has a goroutine only while it has dying messages. A target partition that fails delays only
// the letters for that partition, and these keep their order.
package deadletter
