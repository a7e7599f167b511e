// Package wal is a node's ingress write-ahead log. It holds the records that the node has accepted but not
// yet committed to their partition leaders. A record is acknowledged after its group commit was synced,
// and is kept until the checkpoint has passed it. Records below the checkpoint are called done.
//
// # 1 Scope and version
//
// This is format 2, recognised by its segment names. Integers are big endian and checksums are CRC-32C.
// Only the node that wrote a log reads it. Format 1 named its segments <20 digits>.wal, and a later format
// N ends their names with .v<N>.wal. If Open finds another version of a segment or of the checkpoint, it
// fails with a *model.FormatError and changes nothing. As an exception, format 1 segments next to current
// ones only cause a warning.
//
// # 2 Files and names
//
//	<20 digits>-<salt>.wal  segment, named by its first seq and its salt, 16 hex digits; removed
//	                        or recycled once all of it is below the synced checkpoint
//	dispatch.checkpoint     the first seq that is not done (disk.EncodeFact, magic NCP1)
//	<20 digits>.damaged     the remains of the unreadable record with that seq, for an
//	                        operator: the bytes up to the next valid frame; never removed
//
// Other files are ignored. Seqs start at 1 and are consecutive. The salt is random for each use of a file.
// It is kept in the name so that one bad sector in the file cannot destroy it.
//
// # 3 Segment
//
// A segment holds frames from its first byte on, in seq order. The last frame is followed by the end of
// the file or by at least a frame header's length of zeros. Anything may follow those zeros.
//
// # 4 Frame
//
//	 0      8        16       20       24       28
//	+------+--------+--------+--------+--------+---------...
//	| salt | seq    | word   | CRC of | CRC of | body
//	|      |        |        | body   | 0..23  |
//	+------+--------+--------+--------+--------+---------...
//
//	word:  bit 31      the group continues with the next frame
//	       bits 22-30  number of the group in its segment, modulo 512
//	       bits 0-21   body length, 1 to 2 MiB
//
// A group is the set of frames covered by one write and one sync. The first group of a segment has number
// 0, so if a segment's first frame is alone in its group, its word is just the length (as in the example
// at the end). Bodies are opaque. No frame spans two segments.
//
// # 5 What a frame header proves
//
// A valid header proves that this log wrote it to this segment, and gives the frame's length. Neither a
// payload nor data from an earlier use of the file contains the salt, so a search scans each byte once and
// finds only real frames. Recovery verifies the bodies, unless their whole segment is below the
// checkpoint, and every read verifies them again.
//
// # 6 Limits
//
// A body has at most 2 MiB. A segment has at most 64 MiB of frames, but always at least one frame. Appends
// wait while 64 MiB are staged. Two segments are kept for recycling. Only one group is unsynced at a time.
// After 64 failed reads in a segment, the rest of that segment is skipped.
//
// # 7 Write order and sync points
//
// A new segment is given its name and the directory is synced before any frame is written to it. A
// recycled file is also renamed, and its first block is cleared and synced first. The previous segment
// gets no more frames once these steps begin. If a step fails, the append fails and the next append starts
// over with the same file.
//
// Each group takes one write and one sync. Then Log.Next moves, OnDurable is called and the waiters wake.
// The next group is written only after that sync.
//
// The checkpoint is overwritten in place within 10 ms of a change and synced within 250 ms. Only segments
// below the synced value are removed, oldest first, with a directory sync after each. Segments kept for
// recycling remain the oldest segments of the log until they are reused, so they too are dispatched again
// if the checkpoint is lost.
//
// Syncing a growing file costs a file system journal commit. The log therefore writes zeros ahead of the
// tail in steps of 256 KiB, as part of the group that reaches the edge, and recycles segments at their
// full length. Measured on ext4, in syncs per second for groups of 256 B / 64 KiB: growing file 6,900 /
// 4,900; zero steps of 64 KiB to 1 MiB 9,700 / 5,900; steps of 4 MiB 9,600 / 4,200, with stalls of 10 ms;
// pre-zeroed or recycled file 9,700 / 7,400. A rarely used node thus writes 256 KiB of zeros, not 64 MiB,
// and needs no background work for it.
//
// In a recycled file, the first write to each block covers the whole block. A partial write would make the
// kernel read the rest, which fails if the sector has gone bad. On a full write the disk remaps a bad
// sector.
//
// # 8 Recovery
//
// Recovery checks the segments before it changes any of them. Segments are sorted by name.
//
//  1. A segment whose successor starts at or below the checkpoint is not read.
//  2. A segment with a successor must have every frame up to the successor's base, good or damaged
//     (below). What follows is outside the log, except that a frame of that base seq there
//     means the successor does not belong here.
//  3. The newest segment is judged by the table below. It is never appended to again: its
//     last group is written over itself and synced (a process that died after a failed
//     sync leaves pages that only look stored), and a new segment starts after it. If it has
//     no frame, its file becomes the new segment, with another salt.
//  4. If the checkpoint is missing, short or damaged, dispatch starts at the oldest segment. It
//     also starts there, with a warning, if the checkpoint is below that segment. If the checkpoint
//     is above the next seq, Open fails. With no segments, the next seq is the checkpoint.
//
// A damaged or unreadable record does not affect other records. The scan logs its file and position and
// continues at the next frame. Readers get ErrCorrupt or the I/O error for it and can skip it, and
// SetAside quarantines it so that the log can move on. Damage below the checkpoint is not logged.
//
// The table decides by what follows the last good frame of the newest segment. "fail" means that Open
// returns an error with file and position.
//
//	found                                         decision
//	R1 zeros or the end of the file, no frame     end there
//	   after that
//	R2 other bytes, no frame after them           torn: end there
//	R3 bad frame, then only frames of the         torn: end at the bad frame
//	   bad frame's group
//	R4 bad frame, then a frame of another         damaged: that group was written after
//	   group, or below the checkpoint             this one was synced
//	R5 frame with an unexpected seq or group,     fail
//	   or a later frame with an earlier seq
//	R6 R2 or R3, with unreadable sectors there    fail: accepted records may be on them
//	   or after that
//
// A bad frame's group is inferred from the previous frame: the same group if that frame's group continues,
// otherwise the next, and 0 at the start of the segment. A torn write never leaves unreadable sectors. In
// a segment with a successor, R1 means that records are missing and Open fails, while R2, R3 and R6 mean
// that they are damaged.
//
// # 9 Assumptions
//
// Those of package disk. A write torn by a crash leaves any mix of old and new sectors
// within it, and nothing else.
//
// # 10 What is not detected
//
// Damage to the last group of a log that was not closed looks like a group that was never synced. A clean
// Close starts an empty segment, so after it all damage to pending records is detected. A newest segment
// that vanished or was truncated to nothing is detected only if the checkpoint had reached into it. A
// device that falsely reported a sync is detected only if a later segment or the checkpoint depends on the
// lost data.
//
// # 11 Worked example
//
// Salt 0001020304050607, base 1, and one record of 56 bytes, in
// 00000000000000000001-0001020304050607.wal:
//
//	0001020304050607 0000000000000001 00000038 257641c6 36028de0 <56 bytes>
package wal
