// Package raftnet is the network transport for Raft: TCP with optional mutual TLS and a limit on
// connections. It also tracks when this node last heard from other nodes. In this package,
// "replica" means this node's replica of the metadata.
//
// Every request names its source cluster and its target server. A request from another cluster,
// or for the server that had this address before, does not reach Raft; its sender closes the
// connection and resolves the address again (misdirected.go). The transport denies votes until
// the metastore allows them. It also caps a request's commit index at the request's last entry,
// which the library does not do (limitCommit).
//
// The package extends the library's transport to avoid delays:
//
//   - Followers learn of a commit immediately, not with the next entries (pipeline.go).
//   - Heartbeats go to all followers at the same time, every 250 ms (pacer.go).
//   - Heartbeats carry the commit index, and their responses report a stalled replica
//     (heartbeats.go).
//   - Closing the transport closes all connections and cancels all dials. The library leaves
//     accepted connections open, and its shutdown waits up to 10 s for each dial and response
//     (conns.go, stream.go).
//   - The port holds at most 256 connections. A further one evicts the oldest connection of the
//     host that has the most, and a new connection that sends nothing for 10 s is closed (conns.go).
//   - A server is dialled at the address in this node's configuration, because only a leader can
//     change the addresses that Raft records, and none could be elected after all addresses
//     changed. If the server does not respond within 250 ms, the recorded address is dialled too:
//     the configuration may predate a member's move, and another member may have its old address
//     (dial.go).
package raftnet
