package wal

import (
	"testing"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// A log is unused until it has taken its first record, and never again, however often it is
// opened and whatever became of the record.
func TestUnusedUntilTheFirstRecord(t *testing.T) {
	volumes(t, func(t *testing.T, fsys disk.FS, dir string) {
		unused := func(want bool, when string) {
			t.Helper()
			if got, err := Unused(fsys, dir); err != nil || got != want {
				t.Errorf("%s: unused %v, %v; want %v", when, got, err, want)
			}
		}
		unused(true, "no directory")
		for range 3 {
			l := mustOpen(t, options(fsys, dir))
			unused(true, "open")
			mustClose(t, l)
			unused(true, "closed")
		}
		l := mustOpen(t, options(fsys, dir))
		mustAppend(t, l, rec(1, 8))
		unused(false, "one record")
		mustClose(t, l)
		mustClose(t, mustOpen(t, options(fsys, dir)))
		unused(false, "opened again")
	})
}
