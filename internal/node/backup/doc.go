// Package backup writes everything that a running cluster holds into one archive, and creates the data
// directories of a new cluster from it.
//
// # Taking a backup
//
// Nothing is stopped or locked. Instead, each store is read before the store that its messages move to:
//
//  1. Consumer positions and fan-out cursors. A message that was copied to a child, or that a consumer
//     produced before its ack, is then found by a later step. They are read from leaders that have
//     confirmed their leadership, chosen by metadata that is as new as every member's, because a former
//     leader may have the positions from before a seek.
//  2. The WAL of each member. Draining members come first, because they forward records to the others.
//     A record that is in no WAL by then is in a partition.
//  3. The metadata, once it is as new as every member's. It then has every partition of steps 1 and 2.
//  4. The log ends, first of the children and then of all other topics. A child recognizes duplicates
//     by the parent's offsets, so it must hold no offset that the restored parent will assign again.
//  5. The logs up to those ends, frame by frame, from their current leaders. Parents come first, so that
//     what a child still needs does not expire while other logs are read. If it expires or is purged
//     anyway, the backup fails. Any other record that a log has lost since step 1 is marked as expired
//     in the archive, and the reader counts those that were not acked. A scheduled message outlives
//     its record, so the backup moves the end past its new record, or else fails.
//
// A log or WAL that replaces a lost one reuses offsets and seqs. So each response identifies its log
// (peer.History) or its WAL (the data directory's id), and the backup fails if that identity changes.
//
// A record may be read twice, for example in a WAL and in its partition. The dispatcher and the cursors
// of the restored cluster check for duplicates, as they do after a crash.
//
// # Restoring a backup
//
// Before its first start, each initial member of the new cluster reads the same archive, stores the
// partitions that are assigned to it, and writes the same metadata. The cluster id is a digest of the
// archive, the members and a token. Nodes that were given different input therefore reject each other,
// and they reject the original cluster. The archive holds no address of a node or a remote.
//
// # The archive
//
// An archive is the 8 bytes "NARADBK1", of which the last is the version, followed by entries:
//
//	+------+--------+------+-------------------------------------+
//	| kind | length | body | SHA-256 of the magic and all kinds, |
//	| u8   | u32 BE |      | lengths and bodies up to here       |
//	+------+--------+------+-------------------------------------+
//
// A body is used only after its checksum is verified, and a missing or moved entry is detected. The
// entries come in this order:
//
//	H  JSON of Head
//	A  a WAL record, as package ingress encodes it; any number
//	U  JSON of model.Account; any number
//	M  JSON of manifest
//	T  JSON of catalog.TopicContents; once per topic, followed for each partition by:
//	   P  a peer.Extent
//	   F  a peer.Frames; repeated up to the end of the extent
//	E  empty: the end
//
// An empty D in place of a P or an F ends a topic that was deleted during the backup. An X, in any
// position, holds the error with which the backup failed.
//
// # Not detected
//
// The archive is not signed, so someone can rewrite it with other messages or users and new checksums.
// Such an archive still cannot name a file outside the data directory, or exceed a bound.
//
// A backup misses the loss of an unreplicated partition if only that partition's directory is removed,
// and the log grows to its old length again before it is read.
package backup
