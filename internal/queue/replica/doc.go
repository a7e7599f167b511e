// Package replica replicates partition logs from their leaders to their followers.
//
// A Leader sends one partition's records to its followers, tracks what they have confirmed, advances the high watermark
// and proposes changes of the replica set. A Copy is the follower's side. A Node holds what all leaders on one node
// share. The rules for changing a replica set are in package replicaset, and DESIGN.md describes the protocol.
package replica
