// Package replica keeps the copies of a partition: the leader's side, which sends what it
// appends and knows who has it, and the side of those who take it. What is decided about them
// is in rules.go, as functions of values.
package replica
