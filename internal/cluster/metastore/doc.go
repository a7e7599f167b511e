// Package metastore keeps the catalog the same on every node, by Raft: it opens what is on the
// disk, decides what becomes of it, votes, leads, proposes changes, and knows whether this node's
// replica is current.
//
// # Files
//
// In the directory handed to Open, beside those of the catalog:
//
//	raft.db              the Raft log and its stable values (raft-boltdb)
//	snapshots/           Raft's file snapshots, the newest two
//	raft.db.create       log store being created; transient
//
// And beside that directory:
//
//	metastore.starts/    an empty file, named by the last start; raft.db has the name, too
//
// Transient files are deleted at start. A new database is created under its
// transient name and renamed, so a crash never leaves half of one under its own.
//
// raft.db's pages carry no checksums: a flipped bit of an entry that still decodes is
// applied, if the entry was not held yet.
package metastore
