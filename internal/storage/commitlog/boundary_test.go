package commitlog

import (
	"errors"
	"path"
	"testing"

	"github.com/narad-mq/narad/internal/testing/disktest"
)

// A process died between the fsync of its first commit and the release of the high watermark
// file. What was visible by then is not given out again, even if it is lost later.
func TestAnOldBoundaryVouchesForNothing(t *testing.T) {
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	commit(t, l, 3, 100)
	closeLog(t, l) // cleanly closed at 3
	held, err := fsys.Dump(path.Join(testDir, hwmName))
	if err != nil {
		t.Fatal(err)
	}
	l = openTest(t, fsys)
	commit(t, l, 3, 100) // frames synced ...
	l.tail.poison = errors.New("killed")
	closeLog(t, l)
	if f, err := fsys.Open(path.Join(testDir, hwmName), 2); err != nil { // ... and killed before the file was emptied
		t.Fatal(err)
	} else if _, err := f.WriteAt(held, 0); err != nil {
		t.Fatal(err)
	}
	l = openTest(t, fsys)
	if l.HighWatermark() != 6 {
		t.Fatalf("high watermark %d", l.HighWatermark())
	}
	closeLog(t, l) // graceful; consumers have acked all six
	if s, trusted, err := Describe(fsys, testDir); err != nil || trusted && s.HighWatermark != 6 {
		t.Errorf("closed at 6, described as trusted %v, %d, %v", trusted, s.HighWatermark, err)
	}
	// The last frame goes bad.
	if err := fsys.Corrupt(path.Join(testDir, segmentName(0)), func(b []byte) []byte { b[len(b)-5] ^= 1; return b }); err != nil {
		t.Fatal(err)
	}
	l = openTest(t, fsys, func(o *Options) { o.Reached = func() int64 { return 6 } })
	if l.HighWatermark() < 6 {
		t.Errorf("the next record gets offset %d, consumers are at 6: they never see it", l.HighWatermark())
	}
}
