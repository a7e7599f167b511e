// Package deliveries stores what a partition knows about the messages that were delivered and are not
// settled: their delivery counts, retry times, reasons and whether they are dying. It contains the
// file format, the leader's Writer, and the copying of the file to followers. Package position decides
// when the file is written.
//
// # The file
//
// The file is deliveries.position in the partition directory. It is a journal: a snapshot of all entries,
// followed by the entries that changed since. The last entry of an offset counts. An ack writes nothing
// here, because the consumer position already says which entries are obsolete.
//
// The journal is a sequence of blocks. Integers in the header are big-endian.
//
//	 0      4     8            16            24         28
//	+------+-----+------------+-------------+----------+------+
//	| NDS1 | CRC | generation | incarnation | body len | body |
//	|      | u32 | u64        | 8 bytes     | u32      |      |
//	+------+-----+------------+-------------+----------+------+
//
// The CRC is CRC-32C over the rest of the block. The body is one S2 block. Uncompressed, it is a sequence
// of entries: eight signed varints (offset, count, first delivery, not-before time, nacks, marks, cause,
// time of death), each the difference from the block's previous entry, then the ticket and the length of
// the reason as uvarints, and the reason.
//
// # Generations
//
// Each snapshot replaces the file atomically and has a new random generation. A generation has one writer
// and only grows, so a generation and a size identify the content, and a follower is sent only the bytes
// that it lacks. A writer never appends to a file that it did not create, or after a write or sync failed.
// A snapshot without entries is stored by removing the file, which works on a full disk.
//
// A snapshot leaves out settled entries. The position that settles them must therefore be durable first,
// on the leader and on each follower. Otherwise a crash would bring the messages back with a count of zero.
//
// # Recovery
//
// A torn or damaged block is skipped, and reading continues at the next intact one. Its entries fall back
// to their earlier state. Blocks of another incarnation are ignored. An I/O error is returned and not
// treated as damage.
//
// # Data format 2
//
// The file needs no new data format. Because of its suffix, a release that does not know it copies it like
// any sidecar file and never reads it. After a rollback and another upgrade, its entries are out of date,
// but each is a count of deliveries that did happen, and none can settle or hold back a message: retry
// times and dying messages exist only in format 3.
package deliveries
