// Package sqs tests the rules of docs/spec/sqs.md against the real binary. A test's name has the ids
// of its rules.
//
// A test passes its check to each, which runs it over the JSON and the Query protocol on one node. With
// NARAD_LONG_TESTS=1 it also runs both through a cluster member that leads nothing. Tests share their
// servers, so every check makes its own queues and users.
//
// The client in the harness_*_test.go files uses none of the server's code to encode, decode or sign,
// so a mistake there cannot cancel itself out.
package sqs
