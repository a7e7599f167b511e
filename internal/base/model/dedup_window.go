package model

import (
	"cmp"
	"time"
)

// Bounds and default of a topic's dedup window, in milliseconds.
const (
	DedupWindowMSMin     int64 = 1000
	DedupWindowMSMax     int64 = 86_400_000
	DedupWindowMSDefault int64 = 600_000
)

// DedupWindow returns for how long after its commit the idempotency key of a message is remembered.
func (t *Topic) DedupWindow() time.Duration {
	return time.Duration(cmp.Or(t.DedupWindowMS, DedupWindowMSDefault)) * time.Millisecond
}
