package commitlog

import (
	"errors"
	"path"
	"testing"

	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// What the file holds never hides a record, and keeps offsets that were visible from being
// given out again (F13, F24).
func TestHighWatermarkAtOpen_F13(t *testing.T) {
	fact := func(v int64) []byte { b := disk.EncodeFact(hwmMagic(), v); return b[:] }
	flipped := fact(20)
	flipped[7] ^= 1
	for _, tc := range []struct {
		name    string
		content []byte // nil = remove the file
		h       int64
		trusted bool
	}{
		{"exact", fact(12), 12, true},
		{"of an older state", fact(8), 12, true},
		{"above what survived", fact(20), 20, true},
		{"empty", []byte{}, 12, false},
		{"missing", nil, 12, false},
		{"zero-filled", make([]byte, 16), 12, false},
		{"bit flip", flipped, 12, false},
		{"8 bytes", fact(20)[:8], 12, false},
		{"longer", append(fact(20), 0), 12, false},
		{"negative", fact(-1), 12, false},
		{"absurd", fact(offsetMax + 1), 12, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			fsys := disktest.NewSim(1)
			l := openTest(t, fsys)
			for range 3 {
				commit(t, l, 4, 50)
			}
			closeLog(t, l)
			name := path.Join(testDir, hwmName)
			if tc.content == nil {
				if err := fsys.Remove(name); err != nil {
					t.Fatal(err)
				}
			} else if err := fsys.Corrupt(name, func([]byte) []byte { return tc.content }); err != nil {
				t.Fatal(err)
			}
			if _, trusted, err := Describe(fsys, testDir); err != nil || trusted != tc.trusted {
				t.Fatalf("describe: trusted=%v err=%v", trusted, err)
			}
			for range 2 { // opening and closing changes nothing
				l = openTest(t, fsys)
				if l.HighWatermark() != tc.h {
					t.Fatalf("H=%d, want %d", l.HighWatermark(), tc.h)
				}
				checkRange(t, l, 0, 12, 50)
				var d *DamageError
				if _, err := l.Read(12); tc.h > 12 && (!errors.As(err, &d) || d.Next != tc.h) {
					t.Fatalf("a lost offset: %v", err)
				}
				closeLog(t, l)
			}
			l = openTest(t, fsys)
			fsys.Fail(disktest.Rule{Op: disktest.OpWrite, N: 1}) // a failed commit gives no offset out again either
			if _, err := l.Commit(records(tc.h, 1, 50)); err == nil || l.HighWatermark() != tc.h {
				t.Fatalf("failed commit: %v, H=%d, want %d", err, l.HighWatermark(), tc.h)
			}
			fsys.ClearRules()
			closeLog(t, l)
			l = openTest(t, fsys)
			commit(t, l, 2, 50)
			checkRange(t, l, tc.h, tc.h+2, 50)
			l = openTest(t, fsys.Crash(4))
			if l.HighWatermark() != tc.h+2 {
				t.Fatalf("after a power cut H=%d, want %d", l.HighWatermark(), tc.h+2)
			}
			checkRange(t, l, tc.h, tc.h+2, 50)
			closeLog(t, l)
		})
	}
}

// An untrusted boundary costs one fsync at open; if that fails, so does the open.
func TestUntrustedBoundaryIsSyncedAtOpen(t *testing.T) {
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	commit(t, l, 4, 50)
	fsys = fsys.Crash(1)
	fsys.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.log", N: 1})
	if _, err := Open(complete(Options{FS: fsys, Dir: testDir})); err == nil {
		t.Fatal("open succeeded over a failed fsync")
	}
	fsys.ClearRules()
	l = openTest(t, fsys)
	checkRange(t, l, 0, 4, 50)
	closeLog(t, l)
}

// What a process wrote before it was killed is not shown before it is durable, also when the
// file still holds the boundary of the last close.
func TestNothingUnsyncedIsShown(t *testing.T) {
	for seed := range int64(20) {
		fsys := disktest.NewSim(seed)
		l := openTest(t, fsys)
		commit(t, l, 4, 50)
		closeLog(t, l)
		l = openTest(t, fsys)
		fsys.Fail(disktest.Rule{Op: disktest.OpWrite, N: 1, Short: 1200}) // killed behind the write
		fsys.Fail(disktest.Rule{Op: disktest.OpTruncate, N: 1})
		if _, err := l.Commit(records(4, 2, 500)); err == nil {
			t.Fatal("commit succeeded")
		}
		fsys.ClearRules()
		shown := openTest(t, fsys).HighWatermark()
		if l = openTest(t, fsys.Crash(seed)); l.HighWatermark() < shown {
			t.Fatalf("seed %d: H=%d was shown, %d survived a power cut", seed, shown, l.HighWatermark())
		}
		closeLog(t, l)
	}
}

// The hwm file is released once per open, whatever the number of commits, and
// stored once per close; a log nobody wrote to touches it not at all.
func TestHighWatermarkFileIsTouchedOncePerOpenAndClose(t *testing.T) {
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	commit(t, l, 1, 50)
	closeLog(t, l)
	before := fsys.Calls()
	l = openTest(t, fsys)
	opened := fsys.Calls()
	closeLog(t, l)
	if n := fsys.Calls() - opened; n != 0 {
		t.Fatalf("%d I/O calls to close an untouched log (open took %d)", n, opened-before)
	}
	l = openTest(t, fsys)
	commit(t, l, 1, 50)
	first := fsys.Calls()
	commit(t, l, 1, 50)
	second := fsys.Calls()
	commit(t, l, 1, 50)
	third := fsys.Calls()
	// One write, one fsync.
	if second-first != 2 || third-second != 2 {
		t.Fatalf("a commit takes %d and %d calls, want 2", second-first, third-second)
	}
	closeLog(t, l)
}

// A segment found empty may have a directory entry that was never synced: the next
// commit syncs it before it relies on it. The same for a log's whole path.
func TestEntryOfEmptySegmentIsSynced_F5(t *testing.T) {
	fsys := newVolume(1)
	fsys.Fail(disktest.Rule{Op: disktest.OpSyncDir, N: 1, Sticky: true})
	l := openTest(t, fsys)
	if _, err := l.Commit(records(0, 1, 50)); err == nil {
		t.Fatal("commit succeeded without a directory fsync")
	}
	fsys.ClearRules()
	commit(t, l, 1, 50)
	l2 := openTest(t, fsys.Crash(2))
	checkRange(t, l2, 0, 1, 50)
	closeLog(t, l2)
}

// F13: with fsyncs that lie, a power cut may cost the records they covered and
// nothing else.
func TestLyingFsync_F13(t *testing.T) {
	for seed := range int64(300) {
		fsys := newVolume(seed)
		d := newDriver(fsys)
		lieFrom := int(seed%20) + 1
		fsys.Fail(disktest.Rule{Op: disktest.OpSync, N: lieFrom, Sticky: true, Lie: true})
		var real int64
		for _, step := range d.script()[:8] {
			if err := step(); err != nil {
				t.Fatal(err)
			}
			if fsys.Fired() == 0 {
				real = d.acked // every flush so far was real
			}
		}
		crashed := fsys.Crash(seed)
		c := &driver{fsys: crashed, clk: d.clk}
		if err := c.open(); err != nil { // the log always opens
			t.Fatalf("seed %d: %v", seed, err)
		}
		if h := c.l.HighWatermark(); h > d.acked || h < real { // all that was really synced, and no more than there was
			t.Fatalf("seed %d: H=%d, acked %d of which %d really durable", seed, h, d.acked, real)
		}
		if err := c.commit(2); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		for o := range c.l.HighWatermark() {
			s, err := c.l.Read(o)
			if err == nil {
				checkStored(t, s, o, scriptRecordBytes) // nothing partial or made up
			} else if o < real {
				t.Fatalf("seed %d: offset %d of %d really durable: %v", seed, o, real, err)
			}
			var dmg *DamageError
			if err != nil && !errors.As(err, &dmg) {
				t.Fatalf("seed %d: offset %d: %v", seed, o, err)
			}
		}
		closeLog(t, c.l)
	}
}
