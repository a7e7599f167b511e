// Package noderpc is the QUIC transport for requests between nodes. It handles connections,
// authentication with the cluster secret, framing, lanes (separate streams for each class of
// traffic) and cancellation. Its limits keep a misbehaving node from exhausting another node's
// memory.
//
// The package knows the number and lane of each operation, but not its fields. Package peer writes
// and reads those with Encoder and Decoder.
//
// DESIGN.md describes the wire format and the limits.
package noderpc
