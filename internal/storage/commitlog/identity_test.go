package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// damageLast flips a bit in the header of the active segment's last frame.
func damageLast(t testing.TB, fsys *disktest.Sim) {
	t.Helper()
	err := fsys.Corrupt(path.Join(testDir, segmentName(0)), func(b []byte) []byte {
		fs := frames(t, b)
		b[fs[len(fs)-1].at+13] ^= 0x40
		return b
	})
	if err != nil {
		t.Fatal(err)
	}
}

// What a payload holds never becomes a record, not even when the frame around it is
// damaged: neither a frame made by somebody who knows all but the salt, nor a copy of the
// segment's own bytes, which have lower offsets.
func TestPayloadNeverBecomesARecord(t *testing.T) {
	forged := []Record{{Content: model.Content{Key: []byte("k"), Payload: []byte("forged")}}}
	for _, closed := range []bool{false, true} {
		fsys := disktest.NewSim(1)
		l := openTest(t, fsys)
		if _, err := l.Commit(forged); err != nil {
			t.Fatal(err)
		}
		commit(t, l, 2, 50)
		own := activeBytes(t, fsys, 0)
		if _, err := l.Commit([]Record{{Content: model.Content{Payload: []byte("not "), Key: own[segmentHeaderSize:]}}}); err != nil {
			t.Fatal(err)
		}
		var inner []byte
		for base := range int64(50) {
			h := testHeader()
			inner = appendFrame(inner, h.identity(), frameHeader{base: base}, forged)
		}
		if _, err := l.Commit([]Record{{Content: model.Content{Payload: inner}}}); err != nil {
			t.Fatal(err)
		}
		if closed {
			closeLog(t, l)
		} else {
			fsys = fsys.Crash(1)
		}
		for range 2 {
			damageLast(t, fsys)
			l = openTest(t, fsys)
			if h := l.HighWatermark(); h > 5 {
				t.Fatalf("H=%d of 5 records", h)
			}
			if s, err := l.Read(0); err != nil || string(s.Payload) != "forged" {
				t.Fatal(s, err)
			}
			for o := int64(3); o < l.HighWatermark(); o++ {
				if s, err := l.Read(o); err == nil && string(s.Payload) == "forged" {
					t.Fatalf("offset %d reads as what a payload held", o)
				}
			}
			closeLog(t, l)
		}
	}
}

// The look behind a damaged frame goes over each byte once, whatever stands there: it was
// quadratic in the number of look-alikes, and took minutes for what this test has.
func TestLookBehindDamageIsLinear(t *testing.T) {
	lookalike := appendFrame(nil, testHeader().identity(), frameHeader{base: 1}, []Record{{Content: model.Content{Payload: []byte("x")}}})
	left := framePayloadMax * 16
	payload := bytes.Repeat(lookalike, left/len(lookalike))
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	commit(t, l, 2, 50)
	if _, err := l.Commit([]Record{{Content: model.Content{Payload: payload}}}); err != nil {
		t.Fatal(err)
	}
	fsys = fsys.Crash(1)
	damageLast(t, fsys)
	for _, header := range []string{"good", "damaged"} {
		counted := &readCounter{FS: fsys}
		began := time.Now()
		l = openTest(t, counted)
		if n, size := counted.bytes, int64(len(payload)); n > 4*size {
			t.Errorf("header %s: %d bytes read of %d", header, n, size)
		}
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("header %s: recovery took %v", header, took)
		}
		checkRange(t, l, 0, 2, 50)
		closeLog(t, l)
		if err := fsys.Corrupt(path.Join(testDir, segmentName(0)), func(b []byte) []byte { b[1] ^= 1; return b }); err != nil {
			t.Fatal(err)
		}
	}
}

type readCounter struct {
	disk.FS
	bytes int64
}

func (c *readCounter) Open(name string, flag int) (disk.File, error) {
	f, err := c.FS.Open(name, flag)
	return countedReads{f, c}, err
}

type countedReads struct {
	disk.File
	c *readCounter
}

func (f countedReads) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	f.c.bytes += int64(n)
	return n, err
}

// copyLog copies the files of a partition directory.
func copyLog(t testing.TB, from, to disk.FS, dir string) {
	t.Helper()
	if err := disk.MkdirDurable(to, dir); err != nil {
		t.Fatal(err)
	}
	infos, err := from.List(testDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range infos {
		b, err := disk.ReadFile(from, path.Join(testDir, i.Name), 1<<20)
		if err == nil {
			err = disk.WriteFileAtomic(to, path.Join(dir, i.Name), b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Nothing in a log's files names the node: copied byte for byte they are the same log on
// another one, which goes on where the first one ended.
func TestCopyIsTheSameLog(t *testing.T) {
	own := func(o *Options) { o.Incarnation, o.SegmentBytes = "00112233aabbccdd", 1000 }
	fsys, other := disktest.NewSim(1), disktest.NewSim(2)
	l := openTest(t, fsys, own)
	for range 7 {
		commit(t, l, 4, 100)
	}
	copyLog(t, fsys, other, testDir)
	again := openTest(t, other, own)
	for _, l := range []*Log{l, again} {
		commit(t, l, 4, 100)
		checkRange(t, l, 0, 32, 100)
	}
	if !bytes.Equal(activeBytes(t, fsys, 24), activeBytes(t, other, 24)) {
		t.Fatal("the same commit to a copy made other bytes")
	}
	closeLog(t, l)
	closeLog(t, again)
}

// F25: a log does not serve the files of another partition or of another life of the topic,
// nor those of its own that were renamed; it keeps them, says whose they are, and works.
func TestFILE6ForeignSegmentsAreSetAside_F25(t *testing.T) {
	source := disktest.NewSim(1)
	l := openTest(t, source, func(o *Options) { o.Incarnation, o.SegmentBytes = "00112233aabbccdd", 1000 })
	for range 7 {
		commit(t, l, 4, 100)
	}
	closeLog(t, l)
	for name, opened := range map[string]func(*Options){
		"another partition": func(o *Options) { o.Incarnation, o.Partition = "00112233aabbccdd", 1 },
		"another life":      func(o *Options) { o.Incarnation = "ffffffffffffffff" },
	} {
		t.Run(name, func(t *testing.T) {
			fsys := disktest.NewSim(2)
			copyLog(t, source, fsys, testDir)
			var lines bytes.Buffer
			l := openTest(t, fsys, opened, func(o *Options) { o.Logger = slog.New(slog.NewJSONHandler(&lines, nil)) })
			for o := range l.HighWatermark() {
				if _, err := l.Read(o); !errors.Is(err, model.ErrDamaged) && !errors.Is(err, model.ErrOffsetGone) {
					t.Fatalf("offset %d: %v", o, err)
				}
			}
			if got := lines.String(); !strings.Contains(got, `partition 0 of topic incarnation`) {
				t.Fatalf("the log does not say whose they are:\n%s", got)
			}
			next := l.HighWatermark()
			commit(t, l, 2, 100)
			checkRange(t, l, next, next+2, 100)
			closeLog(t, l)
			infos, err := source.List(testDir)
			if err != nil {
				t.Fatal(err)
			}
			for _, i := range infos {
				if base, ok := parseSegmentName(i.Name); ok {
					checkKept(t, fsys, base, activeBytes(t, source, base))
				}
			}
		})
	}
}

// checkKept fails unless the bytes of a segment are still there, set aside.
func checkKept(t testing.TB, fsys disk.FS, base int64, want []byte) {
	t.Helper()
	infos, err := fsys.List(testDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range infos {
		if !strings.HasPrefix(i.Name, segmentName(base)) {
			continue
		}
		f, err := fsys.Open(path.Join(testDir, i.Name), os.O_RDONLY)
		if err != nil {
			t.Fatal(err)
		}
		got := make([]byte, i.Size)
		if _, err := f.ReadAt(got, 0); err != nil {
			t.Fatal(err)
		}
		if bytes.Equal(got, want) {
			return
		}
	}
	t.Fatalf("the foreign segment %d is gone", base)
}

// openSegment opens a log whose only file holds b.
func openSegment(t testing.TB, b []byte) (*disktest.Sim, *Log) {
	t.Helper()
	fsys := disktest.NewSim(1)
	if err := disk.MkdirDurable(fsys, testDir); err != nil {
		t.Fatal(err)
	}
	if err := disk.WriteFileAtomic(fsys, path.Join(testDir, segmentName(0)), b); err != nil {
		t.Fatal(err)
	}
	return fsys, openTest(t, fsys)
}

// A frame of an older epoch, or of offsets that were passed, is what a cut left on the disk,
// and no successor. What is committed carries the newest epoch on.
func TestRemnantsAreNoSuccessors(t *testing.T) {
	id := testHeader().identity()
	b := segmentOf(testHeader(), frameHeader{epoch: 4}, records(0, 2, 50))
	b = appendFrame(b, id, frameHeader{base: 2, epoch: 6}, records(2, 2, 50))
	for name, h := range map[string]frameHeader{"epoch": {base: 4, epoch: 5}, "offset": {base: 1, epoch: 6}} {
		t.Run(name, func(t *testing.T) {
			fsys, l := openSegment(t, appendFrame(bytes.Clone(b), id, h, records(h.base, 2, 50)))
			if h := l.HighWatermark(); h != 4 {
				t.Fatalf("H=%d, want 4", h)
			}
			commit(t, l, 2, 50)
			checkRange(t, l, 0, 6, 50)
			fs := frames(t, activeBytes(t, fsys, 0))
			if last := fs[len(fs)-1]; last.base != 4 || last.epoch != 6 {
				t.Fatalf("committed %+v", last)
			}
			closeLog(t, l)
		})
	}
}

// A segment of a later format is refused as a whole, and left as it is.
func TestLaterFormatIsRefused(t *testing.T) {
	b := segmentOf(testHeader(), frameHeader{}, records(0, 2, 50))
	fsys, l := openSegment(t, b)
	closeLog(t, l)
	b[3]++
	binary.BigEndian.PutUint32(b[32:], disk.CRC32C(0, b[:32]))
	if err := fsys.Corrupt(path.Join(testDir, segmentName(0)), func([]byte) []byte { return b }); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(complete(Options{FS: fsys, Dir: testDir})); err == nil || !strings.Contains(err.Error(), "segment version 2; this release reads 1") {
		t.Fatalf("open: %v", err)
	}
	if !bytes.Equal(activeBytes(t, fsys, 0), b) {
		t.Fatal("the file was changed")
	}
}

// A damaged header costs no record: the frames tell the salt, and new ones carry it too.
func TestDamagedHeaderCostsNothing(t *testing.T) {
	b := segmentOf(testHeader(), frameHeader{}, records(0, 2, 50))
	b[26] ^= 1
	fsys, l := openSegment(t, b)
	commit(t, l, 2, 50)
	closeLog(t, l)
	l = openTest(t, fsys)
	checkRange(t, l, 0, 4, 50)
	closeLog(t, l)
	b = activeBytes(t, fsys, 0)
	b[26] ^= 1
	if n := len(frames(t, b)); n != 2 {
		t.Fatalf("%d frames of the segment's salt, want 2", n)
	}
}
