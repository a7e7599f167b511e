package wal

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The fixture of the corruption table: records of 1,000 bytes, ids equal to seqs.
// First segment: seqs 1..8 in groups of 1, 1, 3 and 3 (numbers 0 to 3). Second and
// newest segment, if there: seqs 9..14 in groups of 1, 2 and 3.
const (
	fixtureFrame = 1000 + frameHeaderSize
	first        = 1 // bases of the segments
	second       = 9
)

// posOf is where the i-th frame of a fixture segment starts.
func posOf(i int) int { return i * fixtureFrame }

// fixture makes the log's directory and closes it as a crash would: nothing is
// sealed or removed. Segments is 1 or 2.
func fixture(t *testing.T, fsys disk.FS, dir string, segments int) {
	t.Helper()
	o := options(fsys, dir)
	o.SegmentBytes = 8*fixtureFrame + 10
	l := mustOpen(t, o)
	id := 1
	for _, n := range [][]int{{1, 1, 3, 3}, {1, 2, 3}}[:segments] {
		for _, count := range n {
			var es []Entry
			for range count {
				es = append(es, rec(id, 1000))
				id++
			}
			mustAppend(t, l, es...)
		}
	}
	l.latch(errors.New("killed")) // Close then seals nothing
	mustClose(t, l)
}

// damageCase is one row: what happens to a file of the closed fixture, and what the
// next start makes of it.
type damageCase struct {
	name     string
	segments int                 // of the fixture
	file     uint64              // base of the segment
	damage   func([]byte) []byte // nil = the file is removed
	next     uint64              // of the log that opens; 0 = it refuses
	position string              // in the refusal, or in the line about records that are damaged
	lost     []uint64            // seqs of these
}

func at(i int, delta int) int { return posOf(i) + delta }

func flip(pos int) func([]byte) []byte {
	return func(b []byte) []byte { b[pos] ^= 0x10; return b }
}

func zero(from, to int) func([]byte) []byte {
	return func(b []byte) []byte { clear(b[from:min(to, len(b))]); return b }
}

func cut(n int) func([]byte) []byte { return func(b []byte) []byte { return b[:n] } }

func both(f ...func([]byte) []byte) func([]byte) []byte {
	return func(b []byte) []byte {
		for _, f := range f {
			b = f(b)
		}
		return b
	}
}

// copyFrame copies the i-th frame over the place of the j-th.
func copyFrame(i, j int) func([]byte) []byte {
	return func(b []byte) []byte { copy(b[posOf(j):], b[posOf(i):posOf(i+1)]); return b }
}

func damageTable() []damageCase {
	return []damageCase{
		// The newest of two segments, whose groups are frames 0 | 1 2 | 3 4 5.
		{"R1 nothing", 2, second, cut(posOf(6)), 15, "", nil},
		{"R1 zero rest", 2, second, zero(posOf(6), 1<<30), 15, "", nil},
		{"R1 cut to nothing", 2, second, cut(0), 9, "", nil},
		{"R1 all zeros", 2, second, zero(0, 1<<30), 9, "", nil},
		{"R2 garbage behind", 2, second, func(b []byte) []byte { return append(b[:posOf(6)], "rubbish that is longer than a header"...) }, 15, "", nil},
		{"R2 frames of another use only", 2, second, func([]byte) []byte { return frameBytes(rec(9, 100), 9, group{}) }, 9, "", nil},
		{"R2 F20 last frame, salt", 2, second, flip(at(5, 7)), 14, "", nil},
		{"R2 F20 last frame, seq", 2, second, flip(at(5, 15)), 14, "", nil},
		{"R2 F20 last frame, crc", 2, second, flip(at(5, 24)), 14, "", nil},
		{"R2 F20 last frame, body", 2, second, flip(at(5, 500)), 14, "", nil},
		{"R2 last group cut short", 2, second, cut(at(4, 17)), 13, "", nil},
		{"R2 last group zeroed", 2, second, zero(posOf(3), posOf(6)), 12, "", nil},
		{"R3 first frame of the last group", 2, second, flip(at(3, 500)), 12, "", nil},
		{"R3 middle frame of the last group", 2, second, flip(at(4, 0)), 13, "", nil},
		{"R3 sector zeroed in the last group", 2, second, zero(at(4, 100), at(4, 612)), 13, "", nil},
		{"R4 F20 first frame, salt", 2, second, flip(at(0, 0)), 15, "position 0", []uint64{9}},
		{"R4 F20 first frame, seq", 2, second, flip(at(0, 15)), 15, "position 0", []uint64{9}},
		{"R4 F22 first frame, length", 2, second, flip(at(0, 17)), 15, "position 0", []uint64{9}},
		{"R4 F20 first frame, group", 2, second, flip(at(0, 16)), 15, "position 0", []uint64{9}},
		{"R4 F20 first frame, crc of the body", 2, second, flip(at(0, 23)), 15, "position 0", []uint64{9}},
		{"R4 F20 first frame, crc", 2, second, flip(at(0, 27)), 15, "position 0", []uint64{9}},
		{"R4 F20 first frame, body", 2, second, flip(at(0, 28)), 15, "position 0", []uint64{9}},
		{"R4 F21 first frame, all of its header", 2, second, zero(0, frameHeaderSize), 15, "position 0", []uint64{9}},
		{"R4 second group, its first frame", 2, second, flip(at(1, 900)), 15, "position 1028", []uint64{10}},
		{"R4 second group, its last frame", 2, second, flip(at(2, 900)), 15, "position 2056", []uint64{11}},
		{"R4 second group, all of it", 2, second, zero(posOf(1), posOf(3)), 15, "position 1028", []uint64{10, 11}},
		{"R4 tail of the second group and head of the last", 2, second, zero(posOf(2), posOf(4)), 15, "position 2056", []uint64{11, 12}},
		{"R4 F23 page zeroed", 2, second, zero(0x200, 0x600), 15, "position 0", []uint64{9, 10}},
		{"R4 F23 first page zeroed", 2, second, zero(0, 4096), 15, "position 0", []uint64{9, 10, 11, 12}},
		{"R5 F23 frame duplicated over the next", 2, second, copyFrame(3, 4), 0, "position 4112", nil},
		{"R5 passed frame behind a bad one", 2, second, both(flip(at(3, 500)), copyFrame(2, 4)), 0, "position 3084", nil},
		{"R5 passed frame of the last group behind a bad one", 2, second, both(flip(at(4, 500)), copyFrame(3, 5)), 0, "position 4112", nil},

		// A sealed segment: everything must be there.
		{"sealed F21 header of the first frame", 2, first, zero(0, frameHeaderSize), 15, "position 0", []uint64{1}},
		{"sealed F20 first frame", 2, first, flip(at(0, 30)), 15, "position 0", []uint64{1}},
		{"sealed F20 last frame", 2, first, flip(at(7, 30)), 15, "position 7196", []uint64{8}},
		{"sealed F20 last frame, seq", 2, first, flip(at(7, 15)), 15, "position 7196", []uint64{8}},
		{"sealed F24 cut in the last group", 2, first, cut(posOf(6)), 0, "position 6168", nil},
		{"sealed F24 cut to nothing", 2, first, cut(0), 0, "position 0", nil},
		{"sealed rest is free", 2, first, func(b []byte) []byte { return append(b[:posOf(8)], "anything at all"...) }, 15, "", nil},
		{"sealed F25 frame of the next segment's first seq", 2, first, func(b []byte) []byte {
			f := frameBytes(rec(9, 100), 9, group{number: 4})
			sealFrame(f, salt(b[:8]), 9, group{number: 4})
			return append(b[:posOf(8)], f...)
		}, 0, "position 8224", nil},

		// Files missing.
		{"F24 newest gone", 2, second, nil, 9, "", nil},
		{"F24 oldest gone", 2, first, nil, 15, "", nil},
		{"F24 the only one gone", 1, first, nil, 1, "", nil},
	}
}

// TestDamageTable: F20 to F25 and the rows R1 to R5 of the package comment. A log
// that opens holds the undamaged records before its next seq, and names the place of
// others; one that refuses names file and position and has changed nothing.
func TestDamageTable(t *testing.T) {
	testutil.Long(t)
	for _, c := range damageTable() {
		t.Run(c.name, func(t *testing.T) {
			volumes(t, func(t *testing.T, fsys disk.FS, dir string) { c.run(t, fsys, dir) })
		})
	}
}

func (c *damageCase) run(t *testing.T, fsys disk.FS, dir string) {
	fixture(t, fsys, dir, c.segments)
	name := fileOf(t, fsys, dir, c.file)
	if c.damage == nil {
		if err := fsys.Remove(name); err != nil {
			t.Fatal(err)
		}
	} else {
		change(t, fsys, name, c.damage)
	}
	before := files(t, fsys, dir)
	var lines logLines
	o := options(fsys, dir)
	o.Logger = lines.logger()
	l, err := Open(o)
	if c.next == 0 {
		if err == nil {
			l.Close()
			t.Fatalf("opened with next seq %d, want a refusal", l.Next())
		}
		if !errors.Is(err, model.ErrCorrupt) || !strings.Contains(err.Error(), "corrupt frame") ||
			!strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), c.position) {
			t.Errorf("refusal %q, want corrupt frame, %s and %s", err, name, c.position)
		}
		for name, b := range before {
			if files(t, fsys, dir)[name] != b {
				t.Errorf("the refused start changed %s", name)
			}
		}
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if damaged := lines.has("accepted records are damaged"); damaged != (c.lost != nil) || !lines.has(strings.Replace(c.position, " ", "=", 1)) {
		t.Errorf("logged %q, want damage: %v, %s", lines.buf.String(), c.lost, c.position)
	}
	wantAllBut(t, l, c.lost, c.next)
	mustAppend(t, l, rec(int(c.next), 10))
	wantAllBut(t, l, c.lost, c.next+1)
	mustClose(t, l)
	again := mustOpen(t, options(fsys, dir))
	wantAllBut(t, again, c.lost, c.next+1)
}

// wantAllBut checks that the log holds each record from its checkpoint to next, but for those
// that are damaged.
func wantAllBut(t *testing.T, l *Log, lost []uint64, next uint64) {
	t.Helper()
	r := l.NewReader(l.Checkpoint())
	defer r.Close()
	var damaged []uint64
	for {
		due := r.Seq()
		seq, body, err := r.Next()
		switch {
		case errors.Is(err, io.EOF):
			if due != next || !slices.Equal(damaged, lost) {
				t.Fatalf("the log ends at %d without %v, want %d without %v", due, damaged, next, lost)
			}
			return
		case errors.Is(err, model.ErrCorrupt):
			for r.Seek(r.Past()); due < r.Seq(); due++ {
				damaged = append(damaged, due)
			}
		case err != nil:
			t.Fatal(err)
		default:
			if id, err := recID(body); err != nil || seq != due || id != int(seq) {
				t.Fatalf("seq %d has record %d, %v; want %d", seq, id, err, due)
			}
		}
	}
}

// change rewrites a file.
func change(t *testing.T, fsys disk.FS, name string, f func([]byte) []byte) {
	t.Helper()
	b, err := disk.ReadFile(fsys, name, 1<<30)
	if err == nil {
		err = disk.WriteFileAtomic(fsys, name, f(b))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// files is the content of every file of a directory.
func files(t *testing.T, fsys disk.FS, dir string) map[string]string {
	t.Helper()
	infos, err := fsys.List(dir)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]string{}
	for _, info := range infos {
		b, err := disk.ReadFile(fsys, path.Join(dir, info.Name), 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		out[info.Name] = string(b)
	}
	return out
}

// TestMissingMiddle: a segment missing between two others is refused (F24).
func TestMissingMiddle(t *testing.T) {
	volumes(t, func(t *testing.T, fsys disk.FS, dir string) {
		o := options(fsys, dir)
		o.SegmentBytes = 2000
		l := mustOpen(t, o)
		appendRecs(t, l, 1, 7, 900)
		mustClose(t, l)
		if err := fsys.Remove(fileOf(t, fsys, dir, 3)); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(o); !errors.Is(err, model.ErrCorrupt) || !strings.Contains(err.Error(), "expected seq 3, but the next segment starts at 5") {
			t.Fatalf("%v, want a refusal that names seqs 3 and 5", err)
		}
	})
}

// TestCleanCloseSeals: after a clean stop, damage to the very last records is told
// apart from a crash.
func TestCleanCloseSeals(t *testing.T) {
	s := disktest.NewSim(1)
	l := mustOpen(t, options(s, testDir))
	appendRecs(t, l, 1, 4, 1000)
	mustClose(t, l)
	if err := s.Corrupt(fileOf(t, s, testDir, first), flip(at(2, 500))); err != nil {
		t.Fatal(err)
	}
	wantAllBut(t, mustOpen(t, options(s, testDir)), []uint64{3}, 4)
}

// A group that a crash cut short is reported. What a segment file holds of its earlier use is
// not one: a clean stop seals the log with such a file.
func TestOnlyATornGroupIsReportedAsOne(t *testing.T) {
	reported := func(s *disktest.Sim) bool {
		var lines logLines
		o := options(s, testDir)
		o.Logger = lines.logger()
		mustClose(t, mustOpen(t, o))
		return lines.has("a torn group commit was cut off")
	}
	torn := disktest.NewSim(1)
	fixture(t, torn, testDir, 1)
	change(t, torn, fileOf(t, torn, testDir, first), flip(at(7, 500)))
	if !reported(torn) {
		t.Error("the last group is torn, and nothing says so")
	}

	used := disktest.NewSim(1)
	o, clk := fakeOptions(used)
	o.SegmentBytes = 1000
	l := mustOpen(t, o)
	appendRecs(t, l, 1, 9, 400)
	if err := l.Advance(8); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, waitMax, func() bool {
		clk.Advance(250 * time.Millisecond)
		return l.spares.bytes.Load() > 0 && l.catalog.second() > 8
	}, "done segments wait for reuse")
	mustClose(t, l)
	if reported(used) {
		t.Error("frames of a file's earlier use are reported as a torn group")
	}
}

// TestDamageToDoneRecords: what is below the checkpoint is not judged, wherever it is.
func TestDamageToDoneRecords(t *testing.T) {
	for name, c := range map[string]struct {
		done   uint64
		damage func([]byte) []byte
	}{
		"before others":        {12, both(flip(at(0, 500)), flip(at(2, 5)))},
		"a group of its own":   {10, zero(posOf(0), posOf(1))},
		"misplaced":            {13, copyFrame(0, 2)},
		"the last one":         {15, flip(at(5, 500))},
		"before a torn end":    {10, both(flip(at(0, 500)), flip(at(5, 500)))},
		"the last two of them": {15, both(flip(at(4, 500)), flip(at(5, 5)))},
	} {
		t.Run(name, func(t *testing.T) {
			volumes(t, func(t *testing.T, fsys disk.FS, dir string) {
				fixture(t, fsys, dir, 2)
				change(t, fsys, path.Join(dir, checkpointName), func([]byte) []byte { b := disk.EncodeFact(checkpointMagic, int64(c.done)); return b[:] })
				change(t, fsys, fileOf(t, fsys, dir, second), c.damage)
				var lines logLines
				o := options(fsys, dir)
				o.Logger = lines.logger()
				next := uint64(15)
				if name == "before a torn end" {
					next = 14
				}
				for range 2 {
					l := mustOpen(t, o)
					wantAllBut(t, l, nil, next)
					mustClose(t, l)
				}
				if lines.has("damaged") {
					t.Errorf("logged %s", lines.buf.String())
				}
			})
		})
	}
}

// TestSetAside: what is left of a record that is damaged, or that the disk does not give, is
// kept in a file of its own; nothing is of one that can be read, nor if the disk gives nothing.
func TestSetAside(t *testing.T) {
	s := disktest.NewSim(1)
	l := mustOpen(t, options(s, testDir))
	appendRecs(t, l, 1, 101, 1000)
	mustClose(t, l)
	file := fileOf(t, s, testDir, first)
	change(t, s, file, both(flip(at(50, 500)), zero(at(70, 3), at(72, 500))))
	if err := s.Refuse(file, int64(at(90, 100)), int64(at(90, 200))); err != nil {
		t.Fatal(err)
	}
	l = mustOpen(t, options(s, testDir))
	whole, err := s.Dump(file)
	if err != nil {
		t.Fatal(err)
	}
	clear(whole[at(90, 100) : (at(90, 200)/sectorPart+1)*sectorPart]) // not given
	for seq, past := range map[uint64]uint64{51: 52, 71: 74, 73: 74, 91: 92} {
		got, name, err := l.SetAside(seq)
		if err != nil || got != past {
			t.Fatalf("seq %d: %d, %v; want %d", seq, got, err, past)
		}
		kept, err := s.Dump(name)
		if lost := whole[posOf(int(seq-1)):posOf(int(past-1))]; err != nil || !bytes.HasSuffix(kept, lost) || len(kept) > 3*fixtureFrame {
			t.Errorf("seq %d: %d bytes are kept, without the record; %v", seq, len(kept), err)
		}
	}
	if _, _, err := l.SetAside(50); err == nil {
		t.Error("a good record was set aside")
	}
	s.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.wal"})
	if _, _, err := l.SetAside(51); !errors.Is(err, syscall.EIO) {
		t.Errorf("a disk that gives nothing: %v", err)
	}
	if n := names(t, s, damagedSuffix); len(n) != 4 {
		t.Errorf("files %v, want 4", n)
	}
}

// What is left of a damaged record is kept as well where only a torn group is behind it.
func TestSetAsideBeforeATornEnd(t *testing.T) {
	s := disktest.NewSim(1)
	fixture(t, s, testDir, 1)
	change(t, s, fileOf(t, s, testDir, first), both(zero(posOf(2), at(4, 500)), flip(at(5, 500)), cut(posOf(6))))
	l := mustOpen(t, options(s, testDir))
	wantAllBut(t, l, []uint64{3, 4, 5}, 6)
	_, name, err := l.SetAside(3)
	if err != nil {
		t.Fatal(err)
	}
	if kept, err := s.Dump(name); err != nil || len(kept) != 3*fixtureFrame {
		t.Errorf("%d bytes are kept, want %d; %v", len(kept), 3*fixtureFrame, err)
	}
}

// lookalikes is a payload of size bytes full of frame headers of the given seqs, as good as
// those can make them who do not know the segment's salt.
func lookalikes(size int, seqs ...uint64) (b blob) {
	for _, seq := range seqs {
		b = append(b, frameBytes(make([]byte, BodyMax), seq, group{number: 1})[:frameHeaderSize]...)
	}
	return bytes.Repeat(b, size/len(b))
}

// Whoever may produce cannot make a torn end into damage, nor keep the node from starting: no
// payload looks like a frame.
func TestPayloadOfFrames(t *testing.T) {
	s := disktest.NewSim(1)
	l := mustOpen(t, options(s, testDir))
	evil := append(lookalikes(1000, 3, 4, 5), frameBytes(rec(3, 40), 3, group{number: 1})...)
	mustAppend(t, l, rec(1, 100), evil, evil)
	mustAppend(t, l, evil)
	l.latch(errors.New("killed"))
	mustClose(t, l)
	if err := s.Corrupt(fileOf(t, s, testDir, first), flip(128+2*(frameHeaderSize+len(evil))+5)); err != nil { // the last record's header
		t.Fatal(err)
	}
	l = mustOpen(t, options(s, testDir))
	if l.Next() != 4 {
		t.Fatalf("next seq %d, want 4: the last record alone is torn", l.Next())
	}
}

// Nor can what an earlier use of a file left behind the end of the log, on the real disk.
func TestOldPayloadsOfFrames(t *testing.T) {
	o := options(disk.OS{}, t.TempDir())
	o.SegmentBytes = 8 << 20
	l := mustOpen(t, o)
	evil := lookalikes(BodyMax-frameHeaderSize, 8, 9, 10)
	for range 8 {
		mustAppend(t, l, evil)
	}
	if err := l.Advance(l.Next()); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, waitMax, func() bool { return l.spares.bytes.Load() > 0 }, "a done segment waits for reuse")
	for range 4 {
		mustAppend(t, l, rec(1, 3<<20/2))
	}
	next := l.Next()
	l.latch(errors.New("killed"))
	mustClose(t, l)
	if l = mustOpen(t, o); l.Next() != next {
		t.Errorf("next seq %d, want %d", l.Next(), next)
	}
}

// TestLyingSync: a device that reports syncs it never made loses records at a power
// cut; the start says so where a later segment or the checkpoint had built on them,
// and serves nothing made up in any case (F13).
func TestLyingSync(t *testing.T) {
	for seed := range int64(40) {
		s := newVolume(seed)()
		o := options(s, testDir)
		o.SegmentBytes = 2048
		l := mustOpen(t, o)
		appendRecs(t, l, 1, 4, 300)
		s.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.wal", Sticky: true, N: 1, Lie: true})
		appendRecs(t, l, 4, 20, 300)
		c := s.Crash(seed)
		l.Close()
		again, err := Open(options(c, testDir))
		if err != nil {
			if !errors.Is(err, model.ErrCorrupt) {
				t.Fatalf("seed %d: %v", seed, err)
			}
			continue
		}
		recs, err := readAll(again, 1) // up to one that is known to be damaged
		if len(recs) < 3 || err == nil && len(recs) != int(again.Next()-1) || err != nil && !errors.Is(err, model.ErrCorrupt) {
			t.Fatalf("seed %d: %d records, next %d, %v", seed, len(recs), again.Next(), err)
		}
		mustClose(t, again)
	}
}

// TestCheckpointStates: checkpoint files of every wrong shape start dispatch at the
// oldest segment and are put right; one above the log is refused with both values.
func TestCheckpointStates(t *testing.T) {
	fact := func(v int64) string { b := disk.EncodeFact(checkpointMagic, v); return string(b[:]) }
	for name, c := range map[string]struct {
		content string
		want    uint64
		warns   string
	}{
		"valid":         {fact(6), 6, ""},
		"end":           {fact(9), 9, ""},
		"empty":         {"", 1, ""},
		"short":         {fact(6)[:9], 1, "damaged"},
		"long":          {fact(6) + "x", 1, "damaged"},
		"zeros":         {string(make([]byte, 16)), 1, "damaged"},
		"flipped":       {fact(6)[:11] + "\x07" + fact(6)[12:], 1, "damaged"},
		"value zero":    {fact(0), 1, "damaged"},
		"negative":      {fact(-5), 1, "damaged"},
		"foreign magic": {"NHW1" + fact(6)[4:], 1, "damaged"},
	} {
		t.Run(name, func(t *testing.T) {
			volumes(t, func(t *testing.T, fsys disk.FS, dir string) {
				fixture(t, fsys, dir, 1)
				file := path.Join(dir, checkpointName)
				change(t, fsys, file, func([]byte) []byte { return []byte(c.content) })
				var lines logLines
				o := options(fsys, dir)
				o.Logger = lines.logger()
				l := mustOpen(t, o)
				if l.Checkpoint() != c.want {
					t.Fatalf("checkpoint %d, want %d", l.Checkpoint(), c.want)
				}
				if lines.has("checkpoint") != (c.warns != "") || !lines.has(c.warns) {
					t.Errorf("warned %q, want %q", lines.buf.String(), c.warns)
				}
				wantRecs(t, l, c.want, 9)
				mustClose(t, l)
				if got := files(t, fsys, dir)[checkpointName]; got != fact(int64(c.want)) {
					t.Errorf("file holds %x after the stop", got)
				}
			})
		})
	}
}

func TestCheckpointOutOfRange(t *testing.T) {
	volumes(t, func(t *testing.T, fsys disk.FS, dir string) {
		fixture(t, fsys, dir, 2)
		file := path.Join(dir, checkpointName)
		put := func(v int64) {
			change(t, fsys, file, func([]byte) []byte { b := disk.EncodeFact(checkpointMagic, v); return b[:] })
		}
		put(16)
		if _, err := Open(options(fsys, dir)); err == nil || !strings.Contains(err.Error(), "holds 16") || !strings.Contains(err.Error(), "next seq 15") {
			t.Fatalf("checkpoint above the log: %v, want a refusal naming 16 and 15", err)
		}
		put(3)
		if err := fsys.Remove(fileOf(t, fsys, dir, first)); err != nil {
			t.Fatal(err)
		}
		var lines logLines
		o := options(fsys, dir)
		o.Logger = lines.logger()
		l := mustOpen(t, o)
		if !lines.has(`msg="ingress dispatch checkpoint was below the oldest WAL segment; dispatch starts at that segment" checkpoint=3 oldest_segment=9`) {
			t.Errorf("logged %s", lines.buf.String())
		}
		wantRecs(t, l, 9, 15)
	})
}

// TestDoneSegmentsAreNotRead: damage that no undone record can feel does not stop
// the start.
func TestDoneSegmentsAreNotRead(t *testing.T) {
	volumes(t, func(t *testing.T, fsys disk.FS, dir string) {
		fixture(t, fsys, dir, 2)
		change(t, fsys, path.Join(dir, checkpointName), func([]byte) []byte { b := disk.EncodeFact(checkpointMagic, 9); return b[:] })
		change(t, fsys, fileOf(t, fsys, dir, first), zero(0, 1<<30))
		wantRecs(t, mustOpen(t, options(fsys, dir)), 9, 15)
	})
}

// TestNoSegments: without any segment the next seq is the checkpoint, so no seq is
// used twice.
func TestNoSegments(t *testing.T) {
	volumes(t, func(t *testing.T, fsys disk.FS, dir string) {
		fixture(t, fsys, dir, 1)
		change(t, fsys, path.Join(dir, checkpointName), func([]byte) []byte { b := disk.EncodeFact(checkpointMagic, 500); return b[:] })
		if err := fsys.Remove(fileOf(t, fsys, dir, first)); err != nil {
			t.Fatal(err)
		}
		l := mustOpen(t, options(fsys, dir))
		mustAppend(t, l, rec(500, 10))
		wantRecs(t, l, 500, 501)
	})
}

// TestUnknownFilesStay: what is not the log's is left alone.
func TestUnknownFilesStay(t *testing.T) {
	volumes(t, func(t *testing.T, fsys disk.FS, dir string) {
		fixture(t, fsys, dir, 1)
		for _, name := range []string{"README", "1.wal", "00000000000000000001.wal.bak"} {
			f, err := fsys.Open(path.Join(dir, name), os.O_RDWR|os.O_CREATE)
			if err != nil {
				t.Fatal(err)
			}
			f.Close()
		}
		l := mustOpen(t, options(fsys, dir))
		wantRecs(t, l, 1, 9)
		if err := l.Append(context.Background(), rec(9, 10)); err != nil {
			t.Fatal(err)
		}
		mustClose(t, l)
		for name, want := range map[string]bool{"README": true, "1.wal": true, "00000000000000000001.wal.bak": true} {
			if _, err := fsys.Stat(path.Join(dir, name)); errors.Is(err, fs.ErrNotExist) == want {
				t.Errorf("%s there: %v, want %v", name, !want, want)
			}
		}
	})
}
