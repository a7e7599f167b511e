package client

import "time"

// Worker is a replica of a partition, or its leadership, that is moving to a node.
//
// Deprecated: Use [Client.Moves] and [Move].
type Worker struct {
	Topic       string    `json:"topic"`
	Partition   int       `json:"partition"`
	Source      string    `json:"source"` // "" = an additional replica
	Target      string    `json:"target"`
	StartedAt   time.Time `json:"started_at"`
	Phase       string    `json:"phase"`                // moving or blocked
	Attempts    int       `json:"attempts"`             // always 1: a move resumes, it never starts over
	LastError   string    `json:"last_error,omitempty"` // always empty
	CopiedBytes int64     `json:"copied_bytes"`
	Blocked     string    `json:"blocked,omitempty"` // see Move.Blocked
}

// The fields that end in MS are deprecated forms of time.Duration fields. A response fills in both.
// In a request only the program sets an MS field, so one that is set takes precedence.

// fromMS converts milliseconds. A number that is too large for a duration becomes the longest one.
func fromMS(ms int64) time.Duration {
	limit := Forever.Milliseconds()
	return time.Duration(max(-limit, min(ms, limit))) * time.Millisecond
}

// overrideMS sets d to ms unless that is 0.
func overrideMS(d *time.Duration, ms int64) {
	if ms != 0 {
		*d = fromMS(ms)
	}
}

// overrideRetentionMS sets d to ms unless that is nil. 0 means Forever.
func overrideRetentionMS(d *time.Duration, ms *int64) {
	if ms != nil {
		*d = Forever
		overrideMS(d, *ms)
	}
}

// defaultMS sets d to ms if d is 0.
func defaultMS(d *time.Duration, ms int64) {
	if *d == 0 {
		*d = fromMS(ms)
	}
}

// fillMS sets the MS fields from the durations, after decoding.
func (t *Topic) fillMS() {
	t.RetentionMS, t.VisibilityTimeoutMS, t.FanoutDelayMS = 0, t.VisibilityTimeout.Milliseconds(), t.FanoutDelay.Milliseconds()
	if t.Retention != Forever {
		t.RetentionMS = t.Retention.Milliseconds()
	}
}

// useMS sets the durations that are 0 from the MS fields, before encoding.
func (t *Topic) useMS() {
	defaultMS(&t.Retention, t.RetentionMS)
	defaultMS(&t.VisibilityTimeout, t.VisibilityTimeoutMS)
	defaultMS(&t.FanoutDelay, t.FanoutDelayMS)
}
