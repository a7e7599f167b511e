// Package ingress accepts produced messages on this node and dispatches them to the leaders of their
// partitions. The code calls a partition's leader its owner.
//
// # Produce paths
//
//   - A plain produce to an unreplicated topic chooses a partition, appends to the write-ahead log
//     (WAL) and returns. A nil return is the guarantee behind a 202 response. The dispatcher commits
//     the record in the background (accept.go). Commit and CommitMany also wait for that commit
//     (commit_wait.go).
//   - On a quiet node, a single such message that a consumer or its producer waits for is committed
//     without the WAL, if this node leads its partition (shortcut.go).
//   - A produce to a replicated topic returns only after the commit, so it normally bypasses the WAL
//     and the dispatcher. Concurrent producers share a commit. Records that cannot be committed this
//     way go into the WAL, and the producer waits for the dispatcher (direct.go).
//   - A message with an idempotency key, or from an ordered source such as another cluster, never
//     enters the WAL and is never rerouted to another partition (idempotent.go, stream.go).
//   - The same holds for a produce to an ordered topic, and for keyed messages to the parent of one
//     (ordered.go).
//
// The dispatcher retries each WAL record until the record is done: committed, discarded because its topic
// was deleted, stored again elsewhere in a WAL, or quarantined as damaged. The WAL's checkpoint is the
// first sequence number (seq) that is not done. The frontier is the first seq that the dispatcher has not
// picked up yet.
//
// # Structure
//
// The decisions are made by types that do no I/O and take the time as an argument: rotations (the next
// partition), tracker (which records are not done), queue (the records of one partition), health (whether
// commits to a partition succeed), owner (concurrency limits and pacing per node), confirmations (which
// topics the Raft leader confirmed deleted), and the scheduler, which combines them.
//
// The dispatcher's loop is one goroutine. It owns the scheduler without a lock and never waits for a disk
// or a node. Each task, which is a commit or a WAL read or re-append, runs on its own goroutine; at most
// 16 run at once, not counting hung commits. The freshQueue is a bounded queue that passes newly synced
// records to the loop, so that they need not be read back from disk. A steady stream of records that nobody
// waits for gathers there for a few milliseconds (demand.go).
//
// # Back-pressure
//
// Producers may be only a small window ahead of the commits. Beyond that window they wait, and are
// rejected after 5 s (admission). So while partitions are healthy, records go from memory to their
// partitions and the WAL is never read. The dispatcher's other limits come from the node's memory budget
// (newBounds).
//
// # Records that cannot be committed
//
// A record waits while its partition has no leader, or while the leader is dead or failing and no other
// partition of the topic can take the record. Memory then holds only WAL positions: one item per run of
// consecutive records.
//
// The checkpoint is a single number, so one waiting record keeps all later records on disk, and a crash
// would dispatch them again. The dispatcher therefore re-appends the waiting records to the WAL whenever
// producers have written one segment plus twice the waiting bytes. An original is done once its copy is
// synced. Order is not guaranteed. As a result:
//
//   - The WAL holds at most three times the waiting bytes, plus a segment or two.
//   - Re-appending writes fewer bytes than producers do, and leaves the disk to producers three
//     quarters of the time.
//   - The copies for one partition are adjacent, so one item covers thousands of records.
//
// The disk reserve rejects re-appends as it rejects produces. The only effect is that the checkpoint stays
// where it is until there is space.
//
// If records beyond the checkpoint were committed, a graceful stop spends up to 5 s re-appending all
// unfinished records, so that the next start repeats no commit.
//
// A record that cannot be read back or decoded stays in the WAL while the others proceed. It is counted,
// logged and retried after a minute. If that read fails too, because of corruption or a bad sector, the
// WAL quarantines the remains in a separate file and the record is done. Retries continue only while the
// whole segment is unreadable, because that may be temporary.
//
// # Deduplication
//
// Each record has a dedup id (model.DedupID) that survives re-appending, and its partition stores the id
// with it. If a commit failed, or an earlier process may have sent one, the record may already be stored,
// so the retry tells the partition leader to search its log first (package commit). Only retries pay for this
// search, and a partition stores a record once. A record that was rerouted to another partition of its
// topic may end up in both.
//
// # Record body
//
// This is the body of one WAL frame. Integers are big-endian. Every string and byte field is a 4-byte
// length followed by the bytes.
//
//	03 topic topicID key partition(i32) acceptedAt(i64, Unix ms) origin(u64) number(u64) tried(u8) payload
//
// A record with attributes starts with 04 instead, and has one more field at the end: its model.Attributes.
//
// The topic id is 16 lowercase hex characters. An empty key means no key. The enclosing frame holds the
// checksum. Decoding fails if the body has missing or extra bytes, names another format, or holds a
// partition outside 0..2^31-1. A body is at most 2 MiB.
package ingress
