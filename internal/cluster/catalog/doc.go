// Package catalog holds the cluster's replicated metadata: topics, placement, members, users,
// schemas, fan-out links and remotes. It is a deterministic Raft state machine on bbolt. Every
// node has a full replica and reads it locally: topics and members from immutable values in
// memory, everything else from the database. Package metastore runs Raft.
//
// In exported names and stored fields, a partition's "owner" is its leader, its "copies" are its
// replicas, and a "volume" or "instance" is a data directory. A topic's owner is a user.
//
// # Files
//
// In the directory passed to Open:
//
//	fsm.db               the replica, one bbolt database
//	fsm.db.snapshot-<r>  copy being streamed into a snapshot; transient
//	fsm.db.restore       image being installed, or a database being created; transient
//	fsm.db.stale[.<ns>]  a quarantined database, rebuilt from the log; never removed
//
// # fsm.db
//
// Buckets; numbers in keys are big-endian, so keys sort by name, then number:
//
//	topics           name                     -> JSON of model.Topic, without role
//	assignments      name 0x00 partition u32  -> JSON {"owner","target","set"}
//	schemas          name 0x00 version u32    -> the schema document as registered
//	members          id                       -> JSON of model.Member
//	removed_members  id                       -> 0x01
//	users            username                 -> JSON of model.Account
//	remotes          "remote/" name           -> JSON of model.Remote
//	                 "meta"                   -> JSON of model.RemoteKeys
//	recoveries       index u64                -> JSON of Recovery
//	fsm_meta         "applied"                -> 54 bytes, below
//
//	+---------+--------+--------+--------+----------+--------+--------+---------+
//	| version | newest | index  | term   | cluster  | txid   | rows   | CRC-32C |
//	| u8 = 3  | u8     | u64 BE | u64 BE | 16 bytes | u64 BE | u64 BE | u32 BE  |
//	+---------+--------+--------+--------+----------+--------+--------+---------+
//
// index and term identify the newest Raft entry that the file has applied, and cluster is
// the id of that entry's cluster. newest is the highest entry type ever applied. txid is
// the bbolt transaction that wrote the value. rows is a checksum of all rows: the sum of
// a CRC-32C over each row's lengths, bucket, key and value, plus the row count in the
// upper half. The final CRC covers the 50 bytes before it.
//
// An entry's effects and its index commit in one transaction, so a restart skips the
// entries that are already applied. The index is trusted only while txid is the file's
// last transaction; any other writer, such as a tool or an older release, advances that.
// The node fails to start if the value does not decode or the rows do not match it.
//
// # Entries
//
// A Raft command is an entry type (one byte, never 0) followed by a JSON payload.
// entries.go lists the types, and each family has its own file. Apply functions use only
// their bbolt transaction, never a clock, randomness or configuration, so every node
// computes the same result. They check first and write afterwards. A rejection therefore
// leaves the transaction unchanged, and is a normal result of the entry. Any other error,
// such as a failed write, an unknown entry type or an unknown topic setting, is local to
// this node, which stops rather than skip the entry.
//
// # Not detected
//
// Corruption that happens to match the row checksum (one in 2^32), and corruption of a
// file whose index is not trusted, because its checksum is not compared.
package catalog
