package sqsapi

import "strings"

// Bounds of a batch (SQS-58).
const (
	batchEntriesMax = 10
	batchEntryIDMax = 80
)

// checkBatch applies the checks by which any batch is rejected as a whole (SQS-58).
func checkBatch[E any](entries []E, id func(*E) string) error {
	switch n := len(entries); {
	case n == 0:
		return emptyBatchRequest.errorf("the batch has no entries: give 1 to %d", batchEntriesMax)
	case n > batchEntriesMax:
		return tooManyEntriesInBatchRequest.errorf("the batch has %d entries, at most %d", n, batchEntriesMax)
	}
	for i := range entries {
		s := id(&entries[i])
		if s == "" || len(s) > batchEntryIDMax || strings.ContainsFunc(s, func(r rune) bool { return !isWordCharacter(r) }) {
			return invalidBatchEntryID.errorf("the Id %.100q of entry %d must have 1 to %d letters, digits, hyphens and underscores", s, i+1, batchEntryIDMax)
		}
	}
	for i := range entries {
		for j := range i {
			if s := id(&entries[i]); s == id(&entries[j]) {
				return batchEntryIDsNotDistinct.errorf("entries %d and %d have the same Id %q", j+1, i+1, s)
			}
		}
	}
	return nil
}

// failedEntry is the result of an entry that failed alone.
type failedEntry struct {
	ID          string `sqs:"Id"`
	SenderFault bool
	Code        string
	Message     string
}

// failEntry returns the result of an entry that failed with err. Both protocols use the Query code.
func failEntry(id string, err error) failedEntry {
	e := translate(err)
	return failedEntry{ID: id, SenderFault: e.kind.senderFault(), Code: e.kind.code(), Message: e.message}
}
