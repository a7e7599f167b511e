// Package peer defines the requests that nodes send to each other. It has one message type per
// operation, a Client that sends the messages and converts error responses back into the errors of
// package model, and a Server that dispatches them to the components of a node. Package noderpc is
// the transport.
//
// An error travels as the status, code and text that an HTTP client would have received from the
// responding node itself; see StatusError. A peer that runs an older release receives each request
// in a version that it can read; see shape.
//
// In exported names, a "copy" is a partition replica, and an "owner" is a partition leader.
// DESIGN.md lists the fields of every message. The rules are NET-1 to NET-8.
package peer
