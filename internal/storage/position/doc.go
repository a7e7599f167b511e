// Package position keeps the settled frontier of each partition on disk: the state file,
// its recovery, and the one goroutine per node that writes it.
//
// # The file
//
// consumer.position in the partition directory, mode 0600, created and written by the
// Committer only. It holds two slots. The anchor is the newest slot known to be durable and
// is never written while it is the anchor; the other is the window. A successful sync of the
// window makes it the anchor.
//
// A slot is whole pages of 4,096 bytes, one unless very many messages were passed over. Page
// k of slot s is page 2k + s of the file: it grows with what it holds. Integers are
// big-endian.
//
//	 0      4     8     16          24            32     36     40
//	+------+-----+-----+-----------+-------------+------+------+------+------+
//	| NPO1 | CRC | seq | committed | incarnation | runs | body | body | 0... |
//	|      | u32 | u64 | i64       | 8 bytes     | u32  | len  |      |      |
//	+------+-----+-----+-----------+-------------+------+------+------+------+
//
// committed is the last offset of the resolved prefix, -1 = none. The body is one pair of
// uvarints per run of settled offsets above it, ascending: the gap (>= 1) of unresolved
// offsets since the end of the run before, the first one counted from committed + 1, and the
// length (>= 1). incarnation is the topic's id, zero = unknown. The CRC is CRC-32C over what
// follows it up to the end of the body, checked at every read. An unused slot is zeros.
//
// # Limits
//
// A partition has at most max_acked_ahead_per_partition + max_in_flight_per_partition runs
// (package lease): 2,048 by default, of 2 to 20 bytes each, so that the file stays under 96
// KiB; with a single gap it has 8. A slot has at most 1 MiB, and with it room for 52,000 runs
// of any length. A larger set keeps its lowest offsets: the rest is delivered again after a
// restart.
//
// # Write order and sync points
//
// First touch after a start or a forget (prime): extend a missing or short file to two pages
// of zeros, sync it and its directory. Only then is a window written, because the newest slot
// may have been in the page cache only. Then every tick T writes the window of each partition
// acked since, without sync; once per interval D each written partition is synced and the
// slots swap. A failed sync leaves the anchor alone, and nothing is synced again before the
// window was written again in full. Close writes and syncs all that is behind.
//
// # Files that hang or fail
//
// The committer waits for a write or sync for a second. A file that has not answered by then
// is passed over until it does, and is then written afresh; more than 16 of them hold up all.
// One that fails is tried again after pauses that double, from a tick to 10 s.
//
// # Recovery
//
// Of the valid slots that are not of another known incarnation the one with the larger seq
// counts. A missing or short file, zeros, a torn or damaged slot, an unknown magic: that slot
// does not count, and a line says so. With nothing valid the partition starts at -1, which
// delivers again and skips nothing. A slot that the disk does not give is no damage but an
// error: it may be the newest. The partition then has no consumers until a later read succeeds.
//
// # Assumptions, and what is not detected
//
// Those of package disk. A file rolled back to an older copy is not detected: acks since then
// are delivered again.
//
// # Forgetting, and the create fence
//
// State is written through a directory pinned by identity, never into one that
// appeared under the same path. Whoever drops a partition's consumer state calls
// Tracked.Forget before the directory is replaced or removed. Whoever creates it
// calls Load and Track under one lock (or the read side of one) that the drop
// takes as a whole, so that a position read from a replaced directory is dropped
// with it.
package position
