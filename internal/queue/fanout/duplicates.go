package fanout

import (
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// duplicateWindow bounds the records that the previous cursor may have copied past its saved position. That cursor may
// have been killed, or may have run on a leader whose last position was not replicated here. It copied batch by batch,
// so the window ends after batchRecordsMax consecutive offsets that the child does not have.
type duplicateWindow struct {
	before int64       // records committed later (Unix ms) were not copied, unless a clock was set back
	until  time.Time   // until then, commit times are not trusted
	below  int64       // records from this offset on were not copied
	found  atomic.Bool // the child already had part of the current batch
}

// begin opens the window for a cursor that starts at next.
func (u *duplicateWindow) begin(next int64, now time.Time) {
	u.before, u.until, u.below = now.Add(clockSkewMax).UnixMilli(), now.Add(duplicateCheckFor), next+batchRecordsMax
}

// covers reports whether the child may already have some of the records from next on.
func (u *duplicateWindow) covers(next int64, stored []commitlog.Stored, now time.Time) bool {
	return next < u.below && (stored[0].CommittedAt < u.before || now.Before(u.until))
}

// copied records that the child has everything up to next, and extends the window if the batch had duplicates.
func (u *duplicateWindow) copied(next int64) {
	if u.found.Swap(false) {
		u.below = next + batchRecordsMax
	}
}
