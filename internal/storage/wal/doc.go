// Package wal is the ingress write-ahead log of a node: what the node has accepted
// and not yet handed to the owners. A record is acknowledged after its group was
// synced; it stays until the checkpoint has passed it.
//
// # 1 Scope and version
//
// Format 2, told by the names of its segments. Integers are big endian, checksums CRC-32C. Only
// the node that wrote a log reads it. Format 1 named its segments <20 digits>.wal, and a later
// format N ends their names with .v<N>.wal. Open fails with a *model.FormatError, and changes
// nothing, if it finds another version of a segment or of the checkpoint.
//
// # 2 Files and names
//
//	<20 digits>-<salt>.wal  segment, named by its first seq and its salt, 16 hex digits; once all
//	                        of it lies below the synced checkpoint it goes or is used again
//	dispatch.checkpoint     small durable fact NCP1: first seq not done
//	<20 digits>.damaged     what is left of the record of that seq, which could not be read, for
//	                        a person: the bytes up to the next good frame; never removed
//
// Other files are left alone. Seqs start at 1 and are consecutive. The salt is random for each
// use of a file. It stands in the name because no sector holds that alone.
//
// # 3 Segment
//
// Frames from the first byte on, in the order of their seqs; behind the last one zeros, at
// least as many as a frame's header has, or the end of the file; behind these anything.
//
// # 4 Frame
//
//	 0      8        16       20       24       28
//	+------+--------+--------+--------+--------+---------...
//	| salt | seq    | word   | CRC of | CRC of | body
//	|      |        |        | body   | 0..23  |
//	+------+--------+--------+--------+--------+---------...
//
//	word:  bit 31      the group goes on with the next frame
//	       bits 22-30  number of the group in its segment, modulo 512
//	       bits 0-21   body length, 1 to 2 MiB
//
// A group is what one write and one sync covered. The first group of a segment has
// number 0, so a segment's first frame, alone in its group, has a plain length there
// (as in the example at the end). Bodies are opaque. No frame spans two segments.
//
// # 5 What a frame header proves
//
// That this log wrote it, to this segment, and how long its frame is. Neither a payload nor
// what a file holds of an earlier use has the salt, so a search goes over each byte once and
// finds nothing but frames. Bodies are verified by recovery, unless their whole segment lies
// below the checkpoint, and again by every read.
//
// # 6 Limits
//
// Body 2 MiB; 64 MiB of frames a segment (one frame at least); 64 MiB staged, past
// which appends wait; two segments kept for reuse; one group unsynced at a time. 64 reads that
// the disk refuses are tried in a segment, and what lies behind the last is passed over.
//
// # 7 Write order and sync points
//
// A new segment gets its name, the directory is synced, and only then frames go into it. A
// file that is used again is renamed, and its first block cleared and synced before. The
// segment before gets no frame from the first of these steps on: if one fails, the append is
// refused and the next one starts over with the same file. Appends: one write, one sync, then
// next moves, OnDurable is called, waiters wake. The next group is written only after the sync
// of the one before. Checkpoint: overwritten in place within 10 ms of a move, synced within
// 250 ms; segments go behind the synced value only, oldest first, the directory synced after each.
// Those kept for reuse are the oldest of the log until then, so without a checkpoint they are
// dispatched again too.
//
// Growing files: a sync of a growing file costs a journal commit. Zeros are written
// ahead of the tail in steps of 256 KiB, as part of the group that reaches the edge,
// and segments are used again with all their length. Measured here (ext4,
// syncs a second, groups of 256 B / 64 KiB): growing 6,900 / 4,900; zero steps of
// 64 KiB to 1 MiB 9,700 / 5,900; 4 MiB steps 9,600 / 4,200 with stalls of 10 ms;
// a file zero-filled before or used again 9,700 / 7,400. A seldom used node thus writes
// 256 KiB of zeros, not 64 MiB, and nothing runs in the background for it.
//
// A block of a file that is used again is first written as a whole. To write a part of one the
// system has to read the rest, and may find that the sector went bad meanwhile; a whole one
// the disk puts elsewhere.
//
// # 8 Recovery
//
// Nothing on disk changes before all was checked. Segments are sorted by name.
//
//  1. A segment whose successor starts at or below the checkpoint is not read.
//  2. One with a successor must have every frame up to the successor's base, good or damaged
//     (below). What follows is outside the log, except that a frame of that base seq there
//     means the successor does not belong here.
//  3. The newest one is judged by the table below. It is never appended to again: its
//     last group is written over itself and synced (a process that died after a failed
//     sync leaves pages that only look stored), and a new segment starts behind it. One without
//     a frame becomes the new one, with another salt.
//  4. The checkpoint: missing, short or damaged, dispatch starts at the oldest segment;
//     below the oldest, likewise, with a warning; above the next seq, refused. With no
//     segment the next seq is the checkpoint.
//
// Records that are damaged, or that the disk does not give, cost nobody but themselves: the scan
// goes on at the next frame, they are logged with file and position, readers answer ErrCorrupt
// or the disk's error for them and get past them, and SetAside lets the log go on without
// them. Below the checkpoint damage is not even logged.
//
// The newest segment, row by row; "refuse" is an error with file and position:
//
//	then                                          decision
//	R1 zeros or the end of the file, no frame     end there
//	   behind
//	R2 other bytes, no frame behind               torn: end there
//	R3 bad frame, behind it frames, all of the    torn: end at the bad frame
//	   group the bad one is of
//	R4 bad frame, behind it one of another        damaged: that group was written after
//	   group, or below the checkpoint             a sync of this
//	R5 frame of a seq or group not due there,     refuse
//	   or of a passed seq behind
//	R6 R2 or R3, and refused sectors there or     refuse: accepted records may be on them
//	   behind
//
// The group a bad frame is of follows from the frame before it: the same if that one's
// group goes on, else the next; 0 at the start of the segment. A torn write leaves no sector
// that the disk refuses. In a segment with a successor R1 means that records are missing, which
// is refused, and R2, R3 and R6 that they are damaged.
//
// # 9 Assumptions
//
// Those of package disk. A write torn by a crash leaves any mix of old and new sectors
// within it, and nothing else.
//
// # 10 What is not detected
//
// Damage to the last group of a log that was not closed: it looks like a group that was
// never synced. A clean Close starts an empty segment, so that after it all damage to
// undone records is found. A newest segment that vanished, or was cut
// to nothing, is found only if the checkpoint had reached into it. A device that lied about a
// sync is found if a later segment or the checkpoint had built on it.
//
// # 11 Worked example
//
// Salt 0001020304050607, base 1, and one record of 56 bytes, in
// 00000000000000000001-0001020304050607.wal:
//
//	0001020304050607 0000000000000001 00000038 257641c6 36028de0 <56 bytes>
package wal
