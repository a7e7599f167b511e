// Package remote keeps the other clusters that this one may send to, and is the only way to them
// (docs/spec/remotes.md).
//
// A remote is a record of the metastore: a URL, a user and its sealed password. The node that takes a
// write checks and seals it, so that the leader, Raft and every disk see ciphertext alone (write.go,
// seal.go). Each node opens the password once per change and keeps a Client (registry.go), whose
// every connection passes the guard (guard.go). What a remote answers is reduced to a Class
// (answer.go): its text is never logged, stored or passed on, since a URL may lead anywhere.
//
// # Sealed password
//
// The key is derived from the cluster secret and a salt in the metastore by HKDF-SHA-512, and never
// stored. A password is sealed with AES-256-GCM under a random nonce. The associated data is the label
// "narad-remote-aad-v1" and then name, id, URL, username and trust anchor of the remote, each behind
// its length in 4 bytes, big-endian. The trust anchor is the SHA-512 of the CA bundle in hex, or
// "system-roots". So whoever can change a record cannot have its password sent elsewhere.
package remote
