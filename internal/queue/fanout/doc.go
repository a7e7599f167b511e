// Package fanout copies the records committed to a parent topic into its child topics. Copying starts at the attach
// point, is at least once, and honors the child's delay if it has one. DESIGN.md has the file format and the
// invariants.
//
// One cursor, a goroutine, runs for each pair of parent partition and child. It runs on the leader of the parent
// partition, so it reads a local log. A cursor commits a batch to the child before it moves its durable position past
// that batch. A reconciler starts and stops cursors as links and leadership change.
//
// The decisions are in code that does no I/O and takes the time as an argument: decodeRecord, decide, gateAt, dueIn,
// buckets, schedule (when the reconciler makes a pass) and compare (what a pass starts and stops).
package fanout
