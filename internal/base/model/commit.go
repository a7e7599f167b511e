package model

import "slices"

// Batch is the records of one commit to one partition. Their dedup ids are all of one kind: idempotency
// keys, positions in one stream, or sequence numbers.
type Batch struct {
	PartitionKey
	Records []Record

	// Since is the earliest time (Unix ms) at which an earlier attempt may have stored one of the records.
	// The leader searches its log from then on. It is 0 for a first attempt, which costs no search.
	Since int64
}

// Outcome is what a commit did with one record. The numbers are used between nodes.
type Outcome uint8

// The outcomes.
const (
	Stored    Outcome = iota // by this commit
	Duplicate                // by an earlier commit
	Conflict                 // its idempotency key was used for a different message
	Skipped                  // not stored, because another record of its batch has a Conflict
)

// Result is the outcome for one record, and its offset if that is Stored or Duplicate.
type Result struct {
	Outcome Outcome
	Offset  int64
	FirstID MessageID // the TagID of the record that a Duplicate with an idempotency key found, if it has one
}

// Receipt has the results of the first Count records of a batch. The records of a stream always count as
// Stored and have no meaningful offsets, because a partition remembers only the last record of each stream.
type Receipt struct {
	Count   int
	First   int64    // if Results is nil, all were stored at consecutive offsets from First on
	Results []Result // by record
}

// At returns the result of record i.
func (r Receipt) At(i int) Result {
	if r.Results != nil {
		return r.Results[i]
	}
	return Result{Outcome: Stored, Offset: r.First + int64(i)}
}

// Append adds the receipt for the records that follow those of r.
func (r *Receipt) Append(next Receipt) {
	if r.Count == 0 {
		*r = next
		return
	}
	for i := len(r.Results); i < r.Count; i++ {
		r.Results = append(r.Results, Result{Outcome: Stored, Offset: r.First + int64(i)})
	}
	for i := range next.Count {
		r.Results = append(r.Results, next.At(i))
	}
	r.Count += next.Count
}

// Conflict returns the index of the first record with that outcome, or -1.
func (r Receipt) Conflict() int {
	return slices.IndexFunc(r.Results, func(r Result) bool { return r.Outcome == Conflict })
}
