// Package remote manages the other clusters that this one may send to, and makes all requests to them
// (docs/spec/remotes.md).
//
// A remote is a metastore record: a URL, a user and a sealed (encrypted) password. The node that receives a write
// validates it and seals the password, so that the leader, Raft and every disk see only ciphertext (write.go,
// seal.go). Each node decrypts the password once per change and keeps a Client (registry.go), whose connections all
// pass the address guard (guard.go). A remote's response is reduced to a Class (response.go). Its text is never
// logged, stored or passed on, because a URL may lead anywhere.
//
// # Sealed password
//
// Package seal encrypts it, with a key derived from the cluster secret and one salt in the metastore. The associated
// data is the label "narad-remote-aad-v1" and the name, id, URL, username and trust anchor of the remote. The trust
// anchor is the SHA-512 of the CA bundle in hex, or "system-roots". So someone who can change a record cannot redirect
// its password.
package remote
