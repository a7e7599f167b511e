// Package peer is what nodes say to each other: one message type per operation, a Client
// that sends them and turns answers back into the errors of package model, and functions
// that serve them from the parts of a node. Package noderpc carries the bytes.
//
// A refusal crosses as the status, code and text that a client of the HTTP API would have
// read from the owner itself; see StatusError. Peers of older releases get requests in the shape they know; see shape.
// The fields of every message are in DESIGN.md; the rules are NET-1 to NET-8.
package peer
