package fanout

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// A cursor asks for what the one before it may have copied: what was committed before it began and,
// in its first minute, whatever it meets, for the clock may have been set back. It ends so many offsets
// behind the last record that the child had.
func TestWhatACursorIsUnsureOf(t *testing.T) {
	var u duplicateWindow
	now := epoch0
	u.begin(100, now)
	old, late := []commitlog.Stored{{CommittedAt: now.UnixMilli()}}, []commitlog.Stored{{CommittedAt: now.Add(time.Hour).UnixMilli()}}
	want := func(is bool, next int64, stored []commitlog.Stored, after time.Duration) {
		t.Helper()
		if got := u.covers(next, stored, now.Add(after)); got != is {
			t.Errorf("offset %d, %v after the start: unsure %v", next, after, got)
		}
	}
	want(true, 100, old, time.Hour)
	want(true, 100, late, duplicateCheckFor-1)
	want(false, 100, late, duplicateCheckFor)
	want(false, 100+batchRecordsMax, old, 0)
	u.copied(200)
	want(false, 100+batchRecordsMax, old, 0)
	u.found.Store(true)
	u.copied(200)
	want(true, 199+batchRecordsMax, old, 0)
	want(false, 200+batchRecordsMax, old, 0)
}
