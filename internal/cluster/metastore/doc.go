// Package metastore replicates the catalog to every node with Raft. It opens the state on disk and decides how to
// resume from it, controls whether this node may vote, proposes changes as the leader, and knows whether this node's
// replica is current. DESIGN.md has the invariants and design choices.
//
// # Files
//
// The directory passed to Open holds these files in addition to the catalog's:
//
//	raft.db           the Raft log and its stable values (raft-boltdb)
//	snapshots/        Raft's file snapshots, the newest two
//	raft.db.create    the log store while it is being created; transient
//
// Next to that directory is:
//
//	metastore.starts/ holds one empty file, named with the id of the last start, which raft.db also records
//
// Transient files are deleted at startup. A new database is created under its transient name and then renamed, so a
// crash never leaves a partial database under the final name.
//
// The pages of raft.db have no checksums. If a bit flips in an entry that has not been applied yet and the entry
// still decodes, the corrupted entry is applied.
package metastore
