package wal

import (
	"bytes"
	"errors"
	"io/fs"
	"path"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// What the disk does not give of a segment keeps no node from starting, and costs the records
// there, and some behind a long stretch, until the disk gives it again: all others are read.
// Only an end of the log that may hide accepted records refuses the start.
func TestRefusedSectorsKeepNoNodeFromStarting(t *testing.T) {
	const records = 60 // more than three to a sector
	last := int64(posOf(records - 1))
	for name, c := range map[string]struct {
		done     uint64 // the checkpoint
		sealed   bool   // another segment follows
		from, to int64  // refused
		lost     int    // records that cannot be read; -1 = the start is refused
	}{
		"a sector of undone records":         {1, false, 5 * 4096, 6 * 4096, 5},
		"a sector of done records":           {records + 1, false, 5 * 4096, 6 * 4096, 0},
		"a part of one record":               {1, false, 5*4096 + 512, 5*4096 + 1024, 1},
		"a long stretch":                     {1, false, 4096, 12 * 4096, 45},
		"the last record, undone":            {1, false, last + 500, last + 600, -1},
		"the header of the last one, undone": {1, false, last + 10, last + 600, -1},
		"the last record, done":              {records + 1, false, last + 500, last + 600, -1},
		"the end of the log, a long stretch": {records + 1, false, 4096, 1 << 20, -1},
		"behind the end":                     {1, false, last + 4*4096, 1 << 20, 0},
		"the last record of a sealed one":    {1, true, last + 500, last + 600, 1},
		"the last header of a sealed one":    {1, true, last + 10, last + 600, 1},
		"the first sector":                   {1, false, 0, 4096, 4},
	} {
		t.Run(name, func(t *testing.T) {
			s := disktest.NewSim(1)
			l := mustOpen(t, options(s, testDir))
			appendRecs(t, l, 1, records+1, 1000)
			if !c.sealed {
				l.latch(errors.New("killed")) // Close then seals nothing
			}
			mustClose(t, l)
			change(t, s, path.Join(testDir, checkpointName), func([]byte) []byte { b := disk.EncodeFact(checkpointMagic, int64(c.done)); return b[:] })
			file := fileOf(t, s, testDir, first)
			change(t, s, file, func(b []byte) []byte { // a record of an earlier use of the file
				copy(b[(posOf(records)/4096+1)*4096:], frameBytes(rec(3, 40_000), 3, group{}))
				return b
			})
			before := files(t, s, testDir)
			if err := s.Refuse(file, c.from, c.to); err != nil {
				t.Fatal(err)
			}
			l, err := Open(options(s, testDir))
			if c.lost < 0 {
				if !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), file) || !strings.Contains(err.Error(), "position ") {
					t.Errorf("open: %v, want EIO with file and position", err)
				}
			} else if err != nil {
				t.Fatalf("the node does not start: %v", err)
			} else {
				if n := unreadable(t, l); n != c.lost || l.Next() != records+1 {
					t.Errorf("%d records cannot be read, next seq %d; want %d and %d", n, l.Next(), c.lost, records+1)
				}
				l.latch(errors.New("killed"))
				mustClose(t, l)
			}
			err = s.Refuse(file, 0, 0)
			if c.done > records && errors.Is(err, fs.ErrNotExist) {
				return // all of it was done, and the log has let it go
			}
			if err != nil {
				t.Fatal(err)
			}
			if files(t, s, testDir)[path.Base(file)] != before[path.Base(file)] {
				t.Error("the segment was changed")
			}
			wantRecs(t, mustOpen(t, options(s, testDir)), c.done, records+1)
		})
	}
}

// Where the disk never gives the end of the log again, a copy of the file with zeros for what it
// refuses starts, with all records in front.
func TestCopyWithZerosStartsWhereTheEndIsRefused(t *testing.T) {
	s := disktest.NewSim(1)
	l := mustOpen(t, options(s, testDir))
	appendRecs(t, l, 1, 61, 1000)
	l.latch(errors.New("killed"))
	mustClose(t, l)
	file, from, to := fileOf(t, s, testDir, first), 14*4096, 15*4096
	if err := s.Refuse(file, int64(from), int64(to)); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(options(s, testDir)); !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), "seq 56 and others may have been accepted and cannot be read") {
		t.Fatalf("open: %v, want a refusal that names seq 56", err)
	}
	if err := s.Refuse(file, 0, 0); err != nil {
		t.Fatal(err)
	}
	change(t, s, file, zero(from, to))
	wantRecs(t, mustOpen(t, options(s, testDir)), 1, 56)
}

// A stretch that the disk refuses costs the records that have a part of it and no other, while
// the log runs as after a start, however long it is.
func TestRefusedSectorsHideNoOtherRecord(t *testing.T) {
	const records = 400
	for name, c := range map[string]struct{ from, to int }{
		"a sector":       {5 * 4096, 6 * 4096},
		"the first":      {0, 4096},
		"a long stretch": {4096, 24 * 4096},
		"a longer one":   {4096, 80*4096 + 512},
		"near the end":   {posOf(records - 5), posOf(records - 3)},
	} {
		t.Run(name, func(t *testing.T) {
			s := disktest.NewSim(1)
			l := mustOpen(t, options(s, testDir))
			appendRecs(t, l, 1, records+1, 1000)
			if err := s.Refuse(fileOf(t, s, testDir, first), int64(c.from), int64(c.to)); err != nil {
				t.Fatal(err)
			}
			bad := 0
			for i := range records {
				if posOf(i) < (c.to+sectorPart-1)/sectorPart*sectorPart && posOf(i+1) > c.from {
					bad++
				}
			}
			if n := unreadable(t, l); n != bad {
				t.Errorf("%d records are not given while the log runs, the refused stretch has a part of %d", n, bad)
			}
			l.latch(errors.New("killed"))
			mustClose(t, l)
			if n := unreadable(t, mustOpen(t, options(s, testDir))); n != bad {
				t.Errorf("%d records are not given after a start, the refused stretch has a part of %d", n, bad)
			}
		})
	}
}

// Accepted records at an end that the disk refuses are not cut off for the damage before them.
func TestDamageBeforeARefusedEndIsNotATornEnd(t *testing.T) {
	for name, damage := range map[string]int{"its body": 500, "its header": 5} {
		t.Run(name, func(t *testing.T) {
			s := disktest.NewSim(1)
			l := mustOpen(t, options(s, testDir))
			appendRecs(t, l, 1, 61, 1000)
			l.latch(errors.New("killed"))
			mustClose(t, l)
			file := fileOf(t, s, testDir, first)
			if err := s.Corrupt(file, flip(at(50, damage))); err != nil {
				t.Fatal(err)
			}
			if err := s.Refuse(file, int64(posOf(51)), 1<<20); err != nil {
				t.Fatal(err)
			}
			if _, err := Open(options(s, testDir)); !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), "seq 51 and others may have been accepted") {
				t.Errorf("open: %v, want a refusal that names seq 51", err)
			}
		})
	}
}

// badBlock is a volume with a block that cannot be read, and so not written in part: the system
// has to read it first. Written as a whole it is well again.
type badBlock struct {
	*disktest.Sim
	at    int64
	owner disk.ID // the file that has it
}

type badBlockFile struct {
	disk.File
	v *badBlock
}

func (v *badBlock) Open(name string, flag int) (disk.File, error) {
	f, err := v.Sim.Open(name, flag)
	if err != nil {
		return nil, err
	}
	return badBlockFile{f, v}, nil
}

func (f badBlockFile) WriteAt(p []byte, off int64) (int, error) {
	from, to := f.v.at, f.v.at+blockBytes
	info, err := f.Stat()
	if end := off + int64(len(p)); err == nil && info.ID == f.v.owner && off < to && end > from {
		if off > from || end < to {
			n, _ := f.File.WriteAt(p[:max(0, from-off)], off)
			return n, syscall.EIO
		}
		f.v.owner = disk.ID{}
	}
	return f.File.WriteAt(p, off)
}

// A sector that went bad in a segment since it was written costs nothing when the file is used
// again.
func TestBadSectorInASpareIsWrittenOver(t *testing.T) {
	for name, block := range map[string]int64{"the first": 0, "another": 5} {
		t.Run(name, func(t *testing.T) {
			s := &badBlock{Sim: disktest.NewSim(1), at: block * blockBytes}
			o, clk := fakeOptions(s.Sim)
			o.FS, o.SegmentBytes = s, 64<<10
			l := mustOpen(t, o)
			appendRecs(t, l, 1, 70, 1000)
			if err := l.Advance(70); err != nil {
				t.Fatal(err)
			}
			testutil.Eventually(t, waitMax, func() bool { clk.Advance(250 * time.Millisecond); return l.spares.bytes.Load() > 0 }, "a segment waits for reuse")
			info, err := s.Stat(fileOf(t, s, testDir, first))
			if err != nil {
				t.Fatal(err)
			}
			s.owner = info.ID
			appendRecs(t, l, 70, 200, 1000)
			if s.owner != (disk.ID{}) {
				t.Fatal("the block was not reached")
			}
			l.latch(errors.New("killed"))
			mustClose(t, l)
			wantRecs(t, mustOpen(t, options(s, testDir)), 70, 200)
		})
	}
}

// unreadable counts the records from the checkpoint on that the disk does not give.
func unreadable(t *testing.T, l *Log) (n int) {
	t.Helper()
	r := l.NewReader(l.Checkpoint())
	defer r.Close()
	for r.Seq() < l.Next() {
		due := r.Seq()
		if seq, body, err := r.Next(); err == nil {
			if id, err := recID(body); err != nil || id != int(seq) {
				t.Fatalf("seq %d has record %d, %v", seq, id, err)
			}
		} else if !errors.Is(err, syscall.EIO) {
			t.Fatal(err)
		} else {
			r.Seek(r.Past())
			n += int(r.Seq() - due)
		}
	}
	return n
}

// deadFrom is a file of zeros that the disk does not give from a position on, up to another.
type deadFrom struct{ pos, to, tries, reads int64 }

func (d *deadFrom) ReadAt(b []byte, off int64) (int, error) {
	d.reads++
	n := min(int64(len(b)), max(0, d.pos-off))
	if off >= d.to {
		n = int64(len(b))
	}
	clear(b[:n])
	if n == int64(len(b)) {
		return len(b), nil
	}
	d.tries++
	return int(n), syscall.EIO
}

// Each read that the disk refuses may take seconds: there are few, however much is refused
// and however often it comes back to it.
func TestFewRefusedSectorsAreTried(t *testing.T) {
	const size = segmentBytesDefault
	d := &deadFrom{pos: 10_000, to: size}
	s := sectors{src: d, size: size, anyReadable: true}
	for range 3 {
		b := bytes.Repeat([]byte{1}, windowSize)
		for pos := int64(0); pos < size; pos += windowSize {
			if n, err := s.ReadAt(b, pos); n != len(b) || err != nil || !zeros(b) {
				t.Fatalf("position %d: %d bytes, %v", pos, n, err)
			}
		}
	}
	if d.tries > readErrorsMax {
		t.Errorf("%d tries, want at most %d", d.tries, readErrorsMax)
	}

	d = &deadFrom{pos: 10_000, to: 20 << 20}
	s = sectors{src: d, size: size, anyReadable: true}
	if end := s.readable(d.pos); end != d.to || d.reads > readErrorsMax {
		t.Errorf("the end of the stretch is found at %d in %d reads, want %d in at most %d", end, d.reads, d.to, readErrorsMax)
	}
}

// A checkpoint that the disk does not give costs what one that is damaged costs: duplicates.
func TestRefusedCheckpointKeepsNoNodeFromStarting(t *testing.T) {
	s := disktest.NewSim(1)
	l := mustOpen(t, options(s, testDir))
	appendRecs(t, l, 1, 11, 100)
	mustClose(t, l)
	if err := s.Refuse(path.Join(testDir, checkpointName), 0, disk.FactSize); err != nil {
		t.Fatal(err)
	}
	wantRecs(t, mustOpen(t, options(s, testDir)), 1, 11)
}
