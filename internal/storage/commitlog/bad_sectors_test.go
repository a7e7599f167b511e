package commitlog

import (
	"errors"
	"path"
	"syscall"
	"testing"

	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// A sector that the disk does not give costs the records in it, for as long as it does not,
// and no other, in the active segment as in a sealed one.
func TestOneBadSector(t *testing.T) {
	const commits, size = 60, 1000
	for name, sealed := range map[string]bool{"active": false, "sealed": true} {
		t.Run(name, func(t *testing.T) {
			fsys := disktest.NewSim(1)
			small := func(o *Options) {
				if sealed {
					o.SegmentBytes = commits * size / 2
				}
			}
			l := openTest(t, fsys, small)
			for range commits {
				commit(t, l, 1, size)
			}
			closeLog(t, l)
			first := path.Join(l.opt.Dir, segmentName(0))
			if err := fsys.Refuse(first, 5*sectorBytes, 5*sectorBytes+100); err != nil {
				t.Fatal(err)
			}
			l = openTest(t, fsys, small)
			var refused []int64
			for o := int64(0); o < commits; o++ {
				s, err := l.Read(o)
				var e *ReadError
				switch {
				case err == nil:
					checkStored(t, s, o, size)
				case errors.As(err, &e) && errors.Is(err, syscall.EIO) && e.Offset == o && e.Next > o:
					refused = append(refused, o)
				default:
					t.Fatalf("offset %d: %v", o, err)
				}
			}
			if len(refused) < 1 || len(refused) > 5 {
				t.Errorf("refused %v of %d, want those of one sector", refused, commits)
			}
			calls := fsys.Calls()
			if _, err := l.Read(refused[len(refused)-1] + 1); err != nil || fsys.Calls()-calls > 1 {
				t.Errorf("behind it: %v after %d calls: it was asked for the bad one again", err, fsys.Calls()-calls)
			}
			if err := fsys.Refuse(first, 0, 0); err != nil {
				t.Fatal(err)
			}
			checkRange(t, l, 0, commits, size)
		})
	}
}

// However long a refused stretch is, what lies well behind it can be read.
func TestALongRefusedStretchHidesNothingBehindIt(t *testing.T) {
	const commits, size = 400, 10_000
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	for range commits {
		commit(t, l, 1, size)
	}
	closeLog(t, l)
	if err := fsys.Refuse(path.Join(l.opt.Dir, segmentName(0)), 100*size, 200*size); err != nil {
		t.Fatal(err)
	}
	l = openTest(t, fsys)
	checkRange(t, l, 0, 90, size)
	checkRange(t, l, 350, commits, size)
	var e *ReadError
	if _, err := l.Read(150); !errors.As(err, &e) || !e.Unreadable() || e.Next > 350 {
		t.Errorf("in the middle of it: %v", err)
	}
}

// With nothing readable behind them, bytes that the disk refuses are no torn tail.
func TestARefusedEndIsNotCut(t *testing.T) {
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	commit(t, l, 3, 100)
	commit(t, l, 3, 100)
	closeLog(t, l)
	name := path.Join(l.opt.Dir, segmentName(0))
	before, err := fsys.Dump(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := fsys.Refuse(name, int64(len(before))-10, int64(len(before))); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(l.opt); !errors.Is(err, syscall.EIO) {
		t.Fatalf("opened with %v", err)
	}
	if err := fsys.Refuse(name, 0, 0); err != nil {
		t.Fatal(err)
	}
	checkRange(t, openTest(t, fsys), 0, 6, 100)
}

// A bad sector at the beginning of a segment costs the records in it, not the segment's others.
func TestARefusedFirstSectorCostsItsOwnRecordsOnly(t *testing.T) {
	const commits, size = 40, 1000
	for _, sealed := range []bool{true, false} {
		t.Run(map[bool]string{true: "sealed", false: "active"}[sealed], func(t *testing.T) {
			fsys := disktest.NewSim(1)
			small := func(o *Options) {
				if sealed {
					o.SegmentBytes = commits * size / 2
				}
			}
			l := openTest(t, fsys, small)
			for range commits {
				commit(t, l, 1, size)
			}
			closeLog(t, l)
			first := path.Join(l.opt.Dir, segmentName(0))
			if err := fsys.Refuse(first, 0, 512); err != nil {
				t.Fatal(err)
			}
			l, err := Open(func() Options { o := l.opt; return o }())
			if err != nil {
				t.Fatalf("the partition does not open: %v", err)
			}
			defer l.Close()
			bad := 0
			var last error
			for o := int64(0); o < commits; o++ {
				if _, err := l.Read(o); err != nil {
					bad, last = bad+1, err
				}
			}
			if bad > 5 {
				t.Errorf("%d of %d records cannot be read: %v", bad, commits, last)
			}
		})
	}
}

// What a reader that keeps its place passes over behind a refused stretch is that stretch.
func TestTheEndOfARefusedStretchIsWhereRecordsCanBeReadAgain(t *testing.T) {
	const commits, size = 400, 10_000
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	for range commits {
		commit(t, l, 1, size)
	}
	closeLog(t, l)
	if err := fsys.Refuse(path.Join(l.opt.Dir, segmentName(0)), 100*size, 200*size); err != nil {
		t.Fatal(err)
	}
	l = openTest(t, fsys)
	var e *ReadError
	if _, err := l.Read(110); !errors.As(err, &e) || e.Next > 205 {
		t.Errorf("offsets 100 to 200 are refused; the next one that is offered is %d", e.Next)
	}
}

// A long refused stretch near the end of the active segment hides nothing behind it either.
func TestALongRefusedStretchNearTheEndHidesNothingBehindIt(t *testing.T) {
	const commits, size = 300, 1000
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	for range commits {
		commit(t, l, 1, size)
	}
	closeLog(t, l)
	if err := fsys.Refuse(path.Join(l.opt.Dir, segmentName(0)), 10*sectorBytes, 40*sectorBytes); err != nil {
		t.Fatal(err)
	}
	l = openTest(t, fsys)
	checkRange(t, l, 0, 30, size)
	checkRange(t, l, 170, commits, size)
}

// A high watermark that the disk does not give costs what one that is damaged costs.
func TestRefusedHighWatermarkKeepsNoPartitionClosed(t *testing.T) {
	const commits, size = 10, 100
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	for range commits {
		commit(t, l, 1, size)
	}
	closeLog(t, l)
	if err := fsys.Refuse(path.Join(l.opt.Dir, hwmName), 0, disk.FactSize); err != nil {
		t.Fatal(err)
	}
	l = openTest(t, fsys)
	checkRange(t, l, 0, commits, size)
	commit(t, l, 1, size)
	closeLog(t, l)
	checkRange(t, openTest(t, fsys), 0, commits+1, size)
}
