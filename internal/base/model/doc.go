// Package model holds the types that all other packages share: topics and their incarnations, assignments, replica
// sets, records, messages, receipt handles and the sentinel errors. It does no I/O and holds no state.
package model
