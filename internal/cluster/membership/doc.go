// Package membership manages a node's membership in the cluster. A node checks whether a cluster exists before it
// bootstraps one (Probe), asks to join, asks to be promoted to voter, and sends a heartbeat every 5 s. The Raft
// leader admits nodes, promotes them, decommissions members, and removes servers that never became members. The
// package also forwards metadata changes to the leader, and makes sure that an acknowledged change is visible on
// other nodes (WaitUntilShown, Current).
//
// No address, peer list or remembered state is accepted as proof of membership. A node counts as admitted once its
// own Raft sees a leader, and the leader judges a joiner only by its own metadata replica, Raft configuration and
// heartbeats. DESIGN.md describes the states and rules, and names the test for each.
package membership
