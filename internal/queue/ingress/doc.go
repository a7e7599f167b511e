// Package ingress accepts messages on this node and dispatches them.
//
// Accepting is a pure choice of partition and one append to the WAL: a nil return
// is the promise behind a 202. Dispatching moves every record of the WAL to the
// owner of its partition until it is committed, or lawfully discarded; the WAL's
// checkpoint is the first seq that is neither.
//
// # Parts
//
// Pure cores, told the time and doing no I/O: rotations (which partition), tracker (which
// records are not done), queue (those of one partition), health (how a partition does as a
// place to commit to), owner (turns and pacing), confirmations (what the leader said), and
// the scheduler that puts them together. Around them one goroutine, the dispatcher's loop,
// which owns all of it without a lock and never waits for a disk or a node; one goroutine
// per flight, which is a commit or a turn at the WAL's files, at most 16 plus the hung
// commits; and the handover, a bounded queue that carries fresh records from the WAL's sync
// to the loop without reading them back.
//
// # Back-pressure
//
// Producers may be only a small window ahead of the commits; beyond it they wait, and are
// rejected after 5 s (admission). So while partitions are healthy, records go from memory to their
// partitions and the WAL is never read. The dispatcher's other bounds come from the node's memory
// budget (newBounds).
//
// # Topics with copies
//
// Their messages are answered after the commit, so they need no WAL while all is well: producers
// commit them together, past the dispatcher (direct). What that does not settle goes into the WAL, and is
// committed like any other record.
//
// # Records that cannot leave
//
// A record waits while its partition has no owner, or a dead or failing one and no other
// partition of the topic can take it. Memory only has where they are in the WAL: an item for
// each run of them.
//
// The checkpoint is one number, so a single record that waits keeps all that was accepted
// after it, on the disk and for a crash to commit again. Therefore, whenever a segment's
// worth and twice the bytes that wait were accepted, what waits is appended to the WAL
// again, and its old place is done once the copy is synced. Order is not promised. So the
// WAL has at most three times what waits and a segment or two; copies are fewer bytes than
// producers write, and leave the disk to them three quarters of the time; and copies of one
// partition lie side by side, which makes one item of thousands. The disk reserve refuses
// copies like produces: the checkpoint stands until there is room, and nothing else.
//
// A graceful stop does the same with all that is left, for 5 s at most, if anything behind
// it was committed: the next start then repeats nothing.
//
// A record that cannot be read back, or does not decode, keeps its place. It is counted,
// logged, and tried again after a minute; the others go on. If it cannot be read then, be it
// damaged or on a bad sector, the WAL keeps what is left of it in a file of its own, and it is
// done. Only while the disk gives nothing of its segment it is tried on: that may pass.
//
// # Once each
//
// A record has a number that it keeps, whatever becomes of its place in the WAL, and its partition
// stores the number with it. Where a commit failed, or an earlier process may have made one, nobody
// knows whether the record is stored: then the owner is asked (Owner.Find) before the next try. So
// the cost is with the repeats, and a record is stored once in a partition. One that was sent to
// another partition of its topic may be in both.
//
// # Record body
//
// Scope: the body of one WAL frame. Integers are big-endian; every string and
// byte field is a 4-byte length and its bytes.
//
//	03 topic topicID key partition(i32) acceptedAt(i64, Unix ms) origin(u64) number(u64) tried(u8) payload
//
// The id is 16 lowercase hex characters. An empty key is no key. The frame around it has
// the checksum. A body that does not account for each of its bytes, names another format,
// or holds a partition outside 0..2^31-1 does not decode. Largest body: 2 MiB.
package ingress
