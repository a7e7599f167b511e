// Package position stores each partition's consumer position, which records the settled offsets. It
// contains the file format, its recovery, and the Committer, the one goroutine per node that writes the
// files.
//
// # The file
//
// The file is consumer.position in the partition directory, mode 0600. Only the Committer writes it on a
// running node. It holds two slots. The anchor is the newest slot known to be durable, and is never
// overwritten. The other slot, the window, receives the writes. A successful sync of the window makes it
// the anchor.
//
// A slot consists of whole pages of 4,096 bytes. One page is enough unless there are very many gaps
// between settled offsets. Page k of slot s is page 2k + s of the file, so the file grows with its
// content. Integers are big-endian.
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
// The caps of package lease bound the number of runs. A run takes 2 to 20 bytes, and at most 4 if it and
// its gap are each shorter than 16,384 offsets. With a single gap the file has 8 KiB.
//
// From data format 3 on, a slot has up to 2.5 MiB, which is room for 131,072 runs of any length and for
// 655,000 runs of 4 bytes. In format 2 it has up to 1 MiB, the most that an older release reads. That is
// room for 262,000 runs of 4 bytes, and for any 120,000 runs that span fewer than 10^13 offsets. Of a
// larger set only the lowest offsets are stored, which is logged; the rest are redelivered after a restart.
//
// # Write order and sync points
//
// Before the first write after a start or a Forget, the file is primed: a missing or short file is
// extended to two pages with zeros, and the file and its directory are synced. This must precede any write
// to the window, because the newest slot may exist only in the page cache.
//
// Every tick T then writes, without syncing, the window of each partition that had acks since the previous
// tick. Once per interval D each written partition is synced and its slots swap roles. A failed sync
// leaves the anchor unchanged, and the window is rewritten in full before the next sync. Close writes and
// syncs everything outstanding.
//
// # The journal of deliveries
//
// The committer also writes the partition's journal (package deliveries), with the same ticks and syncs. A
// changed entry waits for one tick and is dropped if its message is settled by then. A tick in which only
// entries changed does not write the position.
//
// # Files that hang or fail
//
// The committer waits one second for a write or sync. If the call has not returned by then, the file is
// skipped until it does, and is then written again. More than 16 hung files block all partitions. A file
// that fails is retried with a backoff that doubles from one tick to 10 s.
//
// # Recovery
//
// Recovery uses the valid slot with the larger seq, ignoring slots that are known to belong to another
// incarnation. A missing file or a slot of zeros holds no position. A short, torn or damaged slot, or one
// with an unknown magic, is ignored and logged. If no slot is valid, the partition starts at -1, which
// redelivers messages and skips none. An I/O error on a slot is returned and not treated as damage,
// because that slot may be the newest. The partition then serves no consumers until a later read succeeds.
//
// # Assumptions, and what is not detected
//
// Those of package disk. A file rolled back to an older copy is not detected: acks since then
// are delivered again.
//
// # Forgetting, and the create fence
//
// The committer writes through a directory handle whose identity it has checked, never into a new
// directory at the same path. Code that drops a partition's consumer state must call Tracked.Forget before
// the directory is replaced or removed. Code that creates the state must call Load and Track under one
// lock (or its read side) that the drop takes exclusively, so that a position read from a replaced
// directory is dropped with it.
package position
