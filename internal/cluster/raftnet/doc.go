// Package raftnet carries Raft's requests between nodes: TCP with or without mutual TLS, on
// bounded connections. It also knows whom this node has heard from.
//
// Every request names the cluster it comes from and the server it is meant for; one of another
// cluster, or for the server that had this address before, does not reach Raft, and its sender
// closes the connection and resolves the address again (misdirected.go). A node that may not
// vote refuses its vote here (the metastore says when it may). A request commits nothing past its own
// end, which the library does not see to (limitCommit).
//
// Raft's own transport is extended where it would make others wait:
//
//   - Followers learn of a commit at once, not with the next entries (pipeline.go).
//   - Heartbeats go to all followers together, every 250 ms (pace.go).
//   - They say what is committed, and their answers whether the replica stands still (heartbeats.go).
//   - It leaves accepted connections open, and a shutdown waits up to 10 s for each dial and answer;
//     here both end with the transport (conns.go, stream.go).
//   - Its port takes any number of connections; here it has 256. Another one takes the place of the
//     oldest of the address that has the most, and one that sends nothing for 10 s ends (conns.go).
//   - Only a leader can change a recorded address, and after a change of all addresses none could be
//     elected. So a server is dialled at the address that this node is configured with, and at the
//     recorded one too if the server does not answer there within 250 ms: a configured list may be
//     older than the last move of a member, and another one may have its former address (dial.go).
package raftnet
