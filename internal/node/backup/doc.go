// Package backup writes all that a running cluster holds into one archive, and makes the data
// directories of a new cluster of it.
//
// # Taking one
//
// Nothing is stopped or locked. Instead, everything is read before the place that it moves to:
//
//  1. Consumer positions and cursors. What was copied to a child, or produced by a consumer before
//     its ack, is then found by a later step. They come from leaders that are sure to lead, by metadata
//     that is as far as any member's: an earlier leader has the positions from before a seek.
//  2. The WAL of each member; first of those that leave, for they hand records to the others.
//     What is in no WAL by then is in a partition.
//  3. The metadata, once it is as far as any member's: it has every partition that 1 and 2 speak of.
//  4. The ends of the children's logs, then of all others. A child knows its copies by the offsets of
//     its parent, so it must have none that the restored parent gives out again.
//  5. The logs up to those ends, frame by frame, from whoever leads them at that moment. Parents come
//     first: what a child still needs of them must not expire while other logs are read. Where
//     it does all the same, or is purged, the backup fails. Whatever else a log has lost since
//     step 1 stands in the archive as expired, and its reader counts what was not acked of that.
//
// Offsets and seqs are given out again by a log or WAL that takes the place of a lost one. So each
// answer says whose they are (peer.History, the volume of a WAL), and the backup fails if that changes.
//
// A record may be met twice on its way. The dispatcher and the cursors of the restored cluster ask
// for it before they store it, as after any crash.
//
// # Restoring one
//
// Each initial member of the new cluster reads the same archive before its first start, keeps the
// partitions that fall to it, and writes the same metadata. The id of the cluster is a digest of
// the archive, the members and a token: nodes that were given anything different refuse each other,
// as they refuse the original. The archive has no address in it, of a node or a remote.
//
// # The archive
//
// The 8 bytes "NARADBK1", the last of them the version, then entries:
//
//	+------+--------+------+-------------------------------------+
//	| kind | length | body | SHA-256 of the magic and all kinds, |
//	| u8   | u32 BE |      | lengths and bodies up to here       |
//	+------+--------+------+-------------------------------------+
//
// So no body is used before its checksum held, and none can be left out or moved. In this order:
//
//	H  JSON of Head
//	A  a record of a WAL, as package ingress has it; any number
//	U  JSON of model.Account; any number
//	M  JSON of manifest
//	T  JSON of catalog.TopicContents; any number, each once, and behind it for each partition:
//	   P  a peer.Extent, and until its end
//	   F  a peer.Frames
//	E  nothing: the end
//
// D, empty, in the place of a P or an F ends a topic that was deleted meanwhile. X, in any place,
// is the text of why the backup failed.
//
// # Not detected
//
// An archive that somebody has made anew, checksums included, with other messages or users: it is
// not signed. Such a one still names no file outside the data directory, and passes no bound.
//
// A partition without copies whose directory is removed from a volume that stays, and which grows
// to its old length again before it is read.
package backup
