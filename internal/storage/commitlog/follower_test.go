package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"os"
	"path"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// chunkOf lays out a chunk of frames of one record each, whose headers are given.
func chunkOf(s segmentHeader, frames ...frameHeader) (c Chunk) {
	c.Header = s.encode()
	for _, h := range frames {
		c.Frames = appendFrame(c.Frames, s.identity(), h, goldenRecord())
		c.Next = h.base + 1
	}
	return c
}

// RS-4: a copy takes only what fits behind what it has, and nothing that its next open would not
// find again. What is refused changes nothing.
func TestRS4TakeRefusesWhatDoesNotFit(t *testing.T) {
	own := segmentHeader{incarnation: "00112233aabbccdd", partition: 3, salt: 7}
	next := own
	next.base, next.salt = 2, 8
	change := func(f func(c *Chunk)) Chunk {
		c := chunkOf(own, frameHeader{base: 2, epoch: 5}, frameHeader{base: 3, epoch: 5})
		f(&c)
		return c
	}
	header := func(f func(*segmentHeader)) Chunk {
		h := next
		f(&h)
		return chunkOf(h, frameHeader{base: 2, epoch: 5})
	}
	for name, c := range map[string]Chunk{
		"no header":      change(func(c *Chunk) { clear(c.Header[:]) }),
		"damaged header": change(func(c *Chunk) { c.Header[20]++ }),
		"another version": change(func(c *Chunk) {
			c.Header[3]++
			binary.BigEndian.PutUint32(c.Header[32:], disk.CRC32C(0, c.Header[:32]))
		}),
		"another topic":         header(func(h *segmentHeader) { h.incarnation = "ff112233aabbccdd" }),
		"another partition":     header(func(h *segmentHeader) { h.partition = 4 }),
		"no salt":               header(func(h *segmentHeader) { h.salt = 0 }),
		"segment in the middle": header(func(h *segmentHeader) { h.base = 1 }),
		"segment renamed":       header(func(h *segmentHeader) { h.base, h.salt = 1, own.salt }),
		"damaged frame header":  change(func(c *Chunk) { c.Frames[20]++ }),
		"damaged payload":       change(func(c *Chunk) { c.Frames[len(c.Frames)-1]++ }),
		"torn":                  change(func(c *Chunk) { c.Frames = c.Frames[:len(c.Frames)-1] }),
		"bytes behind":          change(func(c *Chunk) { c.Frames = append(c.Frames, 0) }),
		"wrong next":            change(func(c *Chunk) { c.Next++ }),
		"unknown codec":         chunkOf(own, frameHeader{base: 2, epoch: 5, codec: 9}),
		"offset taken":          chunkOf(own, frameHeader{base: 1, epoch: 5}),
		"offsets turned":        chunkOf(own, frameHeader{base: 3, epoch: 5}, frameHeader{base: 2, epoch: 5}),
		"older epoch":           chunkOf(own, frameHeader{base: 2, epoch: 4}),
		"epochs turned":         chunkOf(own, frameHeader{base: 2, epoch: 6}, frameHeader{base: 3, epoch: 5}),
		"last offset":           chunkOf(own, frameHeader{base: offsetMax, epoch: 5}),
		"gap back":              {Next: 1},
		"gap past every offset": {Next: offsetMax + 1},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := disktest.NewSim(1)
			l := openTest(t, fsys, copied, func(o *Options) { o.Incarnation, o.Partition = own.incarnation, own.partition })
			at, err := l.Take(LogEnd{}, chunkOf(own, frameHeader{base: 0, epoch: 4}, frameHeader{base: 1, epoch: 5}))
			if err != nil || at != (LogEnd{7, 2}) {
				t.Fatal(at, err)
			}
			before := activeBytes(t, fsys, 0)
			if p, err := l.Take(at, c); !errors.Is(err, model.ErrInvalid) || p != at {
				t.Fatalf("taken: %+v, %v", p, err)
			}
			if !bytes.Equal(activeBytes(t, fsys, 0), before) {
				t.Fatal("the file changed")
			}
			fitting := chunkOf(next, frameHeader{base: 2, epoch: 5})
			if p, err := l.Take(LogEnd{7, 1}, fitting); !errors.Is(err, ErrEndMismatch) || p != at {
				t.Fatalf("taken at another place: %+v, %v", p, err)
			}
			if p, err := l.Take(at, fitting); err != nil || p != (LogEnd{8, 3}) {
				t.Fatalf("%+v, %v", p, err)
			}
			closeLog(t, l)
		})
	}
}

// RS-4: only what is not visible is cut off, and only back to a place where the log has been.
func TestRS4CutRefusals(t *testing.T) {
	l := openCopied(t, disktest.NewSim(1))
	advanced(t, l, 100, 2, 3)
	l.Begin(1, true)
	old := l.LogEnd()
	appendTest(t, l, 4, 100)
	at := l.LogEnd()
	for _, tc := range []struct {
		at, to LogEnd
		want   error
	}{
		{old, old, ErrEndMismatch}, {at, LogEnd{at.Salt, 10}, ErrEndMismatch}, {at, LogEnd{at.Salt, 5}, ErrEndMismatch}, {at, LogEnd{old.Salt, 9}, ErrEndMismatch},
		{at, LogEnd{old.Salt, 4}, ErrVisible}, {at, at, nil}, {at, old, nil}, {at, old, ErrEndMismatch},
	} {
		before := l.LogEnd()
		if err := l.Cut(tc.at, tc.to); !errors.Is(err, tc.want) || err != nil && l.LogEnd() != before {
			t.Fatalf("cut from %+v to %+v: %v, now %+v", tc.at, tc.to, err, l.LogEnd())
		}
	}
	l.Advance(9)
	if l.HighWatermark() != 5 || l.LogEnd() != old {
		t.Fatalf("H=%d at %+v", l.HighWatermark(), l.LogEnd())
	}
	advanced(t, l, 100, 3)
	checkRange(t, l, 0, 8, 100)
	closeLog(t, l)
	if err := l.Cut(l.LogEnd(), old); !errors.Is(err, model.ErrLogClosed) {
		t.Fatal(err)
	}
}

// A frame of which a record is visible is not cut off, one of which none is goes whole.
func TestCutWithinAFrame(t *testing.T) {
	l := openTest(t, disktest.NewSim(1), copied)
	advanced(t, l, 100, 3)
	appendTest(t, l, 4, 100)
	at := l.LogEnd()
	l.Advance(4)
	if err := l.Cut(at, LogEnd{at.Salt, 5}); !errors.Is(err, ErrVisible) || l.End() != 7 {
		t.Fatalf("end %d, %v", l.End(), err)
	}
	l.Advance(7)
	appendTest(t, l, 4, 100)
	if err := l.Cut(l.LogEnd(), LogEnd{at.Salt, 9}); err != nil || l.End() != 7 {
		t.Fatalf("end %d, %v", l.End(), err)
	}
	closeLog(t, l)
}

// A power cut at any I/O call of a cut over several segments leaves no hole.
func TestRS4CrashOfACutOverSegments(t *testing.T) {
	testutil.CrashPoints(t, func() *disktest.Sim { return newVolume(4) },
		func(s *disktest.Sim) error {
			l, err := Open(complete(Options{FS: s, Dir: testDir, Clock: clocktest.NewFake(start), Cache: testCache, SegmentBytes: scriptSegmentBytes, Copied: true}))
			if err != nil {
				return err
			}
			var to LogEnd
			for i, n := range []int{4, 9, 9, 9, 2} {
				if _, err := l.Append(records(l.End(), n, scriptRecordBytes)); err != nil {
					return err
				}
				if i == 0 {
					to = l.LogEnd()
				}
			}
			return l.Cut(l.LogEnd(), to)
		},
		func(crashed *disktest.Sim, _ int) {
			l := openCopied(t, crashed)
			l.Advance(l.End())
			checkRange(t, l, 0, l.End(), scriptRecordBytes)
			closeLog(t, l)
		})
}

// Damage that goes on above the high watermark sends no reader past it: what is there may be
// replaced.
func TestDamageEndsAtTheHighWatermark(t *testing.T) {
	fsys := newVolume(1)
	l := openTest(t, fsys, copied)
	for range 5 {
		appendTest(t, l, 1, 1000)
	}
	l.Advance(3)
	if err := fsys.Corrupt(path.Join(testDir, segmentName(0)), func(b []byte) []byte {
		clear(b[2500:4000]) // records 2 and 3
		return b
	}); err != nil {
		t.Fatal(err)
	}
	var lost *DamageError
	if _, err := l.Read(2); !errors.As(err, &lost) || lost.Next != 3 {
		t.Fatal(err)
	}
	if l.Advance(5); l.HighWatermark() != 5 {
		t.Fatal(l.HighWatermark())
	}
	if _, err := l.Read(2); !errors.As(err, &lost) || lost.Next != 4 {
		t.Fatal(err)
	}
	closeLog(t, l)
}

// A reader that was on its way when records were cut off leaves nothing of them in the cache.
func TestCutForgetsWhatWasRead(t *testing.T) {
	l := openTest(t, disktest.NewSim(1), copied, func(o *Options) { o.Cache = NewCache(0, 0) })
	advanced(t, l, 100, 1)
	old := l.LogEnd()
	appendTest(t, l, 4, refusedRecordBytes)
	p, err := l.plan(0)
	if err != nil {
		t.Fatal(err)
	}
	l.release(p.file)
	if err := l.Cut(l.LogEnd(), old); err != nil {
		t.Fatal(err)
	}
	l.cacheRead(p, appendStored(nil, records(0, 5, refusedRecordBytes), 0))
	if l.opt.Cache.Used() != 0 {
		t.Fatal("cached what was cut off")
	}
	advanced(t, l, 100, 4)
	checkRange(t, l, 0, 5, 100)
	closeLog(t, l)
}

// A copy whose fsync failed goes on, after its rest, in a new file of the same content: only there
// can the leader's frames go.
func TestPoisonedCopyGoesOnInTheSameSegment_F12(t *testing.T) {
	for seed := range int64(20) {
		a, b, clk := newVolume(1), newVolume(seed), clocktest.NewFake(start)
		leader, c := openTest(t, a, copied), openTest(t, b, copied, func(o *Options) { o.Clock = clk })
		advanced(t, leader, 500, 1, 4)
		caughtUp(t, leader, c, 1000)
		c.Advance(5)
		advanced(t, leader, 500, 3)
		at := c.LogEnd()
		b.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.log", N: 1})
		chunk, err := leader.Frames(nil, 5, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if p, err := c.Take(at, chunk); !errors.Is(err, model.ErrLogPoisoned) || p != at {
				t.Fatalf("%+v %v", p, err)
			}
		}
		clk.Advance(poisonCooldown)
		file := path.Join(testDir, segmentName(0))
		poisoned, err := b.Stat(file)
		if err != nil {
			t.Fatal(err)
		}
		if p, err := c.Take(at, chunk); err != nil || p != leader.LogEnd() {
			t.Fatalf("%+v %v", p, err)
		}
		if now, err := b.Stat(file); err != nil || now.ID == poisoned.ID {
			t.Fatalf("the poisoned file was written again: %v", err)
		}
		sameFiles(t, a, b)
		checkRange(t, c, 0, 5, 500)
		closeLog(t, c)
		c = openTest(t, b.Crash(seed), copied)
		c.Advance(8)
		checkRange(t, c, 0, 8, 500)
		closeLog(t, c)
		closeLog(t, leader)
	}
}

// The retention of a copy is its leader's: it sweeps nothing by itself.
func TestDropBefore(t *testing.T) {
	fsys := newVolume(1)
	l := openCopied(t, fsys)
	if err := l.DropBefore(0); err != nil || fsys.Calls() > 20 || l.LogEnd() != (LogEnd{}) {
		t.Fatalf("%+v %v", l.LogEnd(), err)
	}
	advanced(t, l, 100, 9, 9, 9)
	appendTest(t, l, 9, 100)
	if l.Due(start.AddDate(9, 0, 0)) {
		t.Fatal("a copy wants to sweep")
	}
	for _, tc := range []struct{ before, oldest, high, end int64 }{
		{8, 0, 27, 36}, {9, 9, 27, 36}, {26, 18, 27, 36}, {35, 27, 27, 36}, {36, 36, 36, 36}, {36, 36, 36, 36}, {50, 50, 50, 50}, {40, 50, 50, 50},
	} {
		if err := l.DropBefore(tc.before); err != nil {
			t.Fatal(err)
		}
		if l.OldestOffset() != tc.oldest || l.HighWatermark() != tc.high || l.End() != tc.end {
			t.Fatalf("before %d: %d to %d, H=%d, want %+v", tc.before, l.OldestOffset(), l.End(), l.HighWatermark(), tc)
		}
		checkRange(t, l, tc.oldest, tc.high, 100)
	}
	if l.LogEnd() != (LogEnd{End: 50}) {
		t.Fatalf("empty at %+v", l.LogEnd())
	}
	if err := l.DropBefore(math.MaxInt64); !errors.Is(err, model.ErrInvalid) {
		t.Fatal(err)
	}
	l = openCopied(t, fsys.Crash(1))
	advanced(t, l, 100, 3)
	checkRange(t, l, 50, 53, 100)
	closeLog(t, l)
}

// A salt is found again when the segment's header is damaged, and a segment without one, or without
// a file, is left out.
func TestSegmentsThatAreDamaged(t *testing.T) {
	fsys := newVolume(1)
	l := openCopied(t, fsys)
	advanced(t, l, 100, 9, 9, 9, 9)
	ids, err := l.Segments(9)
	if err != nil || len(ids) != 4 {
		t.Fatal(ids, err)
	}
	closeLog(t, l)
	for base, f := range map[int64]func([]byte) []byte{
		0: func(b []byte) []byte { b[10]++; return b },
		9: func(b []byte) []byte { return make([]byte, len(b)) },
	} {
		if err := fsys.Corrupt(testDir+"/"+segmentName(base), f); err != nil {
			t.Fatal(err)
		}
	}
	l = openCopied(t, fsys)
	if err := fsys.Remove(testDir + "/" + segmentName(18)); err != nil {
		t.Fatal(err)
	}
	got, err := l.Segments(9)
	if err != nil || len(got) != 2 || got[0] != ids[0] || got[1] != ids[3] {
		t.Fatalf("%+v %v, want the first and last of %+v", got, err, ids)
	}
	if some, err := l.Segments(1); err != nil || len(some) != 1 {
		t.Fatal(some, err)
	}
	fsys.Fail(disktest.Rule{Op: disktest.OpOpen, N: 1, Err: os.ErrPermission})
	if _, err := l.Segments(9); !errors.Is(err, os.ErrPermission) {
		t.Fatal(err)
	}
	closeLog(t, l)
}

func TestCommon(t *testing.T) {
	a := []SegmentID{{20, 3, 30}, {10, 2, 20}, {0, 1, 10}}
	for _, tc := range []struct {
		b    []SegmentID
		want LogEnd
		ok   bool
	}{
		{a, LogEnd{3, 30}, true},
		{[]SegmentID{{20, 3, 25}, {10, 2, 20}}, LogEnd{3, 25}, true},
		{[]SegmentID{{25, 5, 28}, {20, 4, 25}, {10, 2, 20}}, LogEnd{2, 20}, true},
		{[]SegmentID{{15, 4, 25}, {10, 2, 15}}, LogEnd{2, 15}, true},
		{[]SegmentID{{0, 1, 4}}, LogEnd{1, 4}, true},
		{[]SegmentID{{0, 9, 4}}, LogEnd{}, false},
		{nil, LogEnd{}, false},
	} {
		for _, swap := range []bool{false, true} {
			x, y := a, tc.b
			if swap {
				x, y = y, x
			}
			if p, ok := Common(x, y); p != tc.want || ok != tc.ok {
				t.Errorf("common of %+v and %+v: %+v %v, want %+v", x, y, p, ok, tc.want)
			}
		}
	}
}

// FuzzTake: whatever comes from the network, with its checksums made to fit, is refused and
// changes nothing, or is found again by the next open and sent on as it came.
func FuzzTake(f *testing.F) {
	own := segmentHeader{salt: 7}
	next := segmentHeader{base: 1, salt: 8}
	for _, c := range []Chunk{
		chunkOf(own, frameHeader{base: 1}), chunkOf(own, frameHeader{base: 1, epoch: 1}, frameHeader{base: 2, epoch: 1, follows: true}),
		chunkOf(next, frameHeader{base: 1}), chunkOf(next, frameHeader{base: 5}), {Next: 9},
	} {
		f.Add(c.Header[:], c.Frames, c.Next)
	}
	named := own
	named.incarnation = "00112233aabbccdd" // which a log without one does not refuse
	c := chunkOf(named, frameHeader{base: 1})
	f.Add(c.Header[:], c.Frames, c.Next)
	f.Fuzz(func(t *testing.T, header, frames []byte, end int64) {
		c := Chunk{Frames: bytes.Clone(frames), Next: end}
		copy(c.Header[:], header)
		binary.BigEndian.PutUint32(c.Header[32:], disk.CRC32C(0, c.Header[:32]))
		if s, version := parseSegmentHeader(c.Header[:]); version != 0 {
			for b := c.Frames; len(b) >= frameHeaderSize; {
				binary.BigEndian.PutUint32(b[frameSumAt:], disk.CRC32C(s.identity().seed, b[frameSaltAt:frameSumAt]))
				h, ok := parseFrameHeader(b, s.identity())
				if !ok || h.size() > int64(len(b)) {
					break
				}
				putFrameHeader(b[:h.size()], s.identity(), h)
				b = b[h.size():]
			}
		}
		fsys := newVolume(1)
		l := openTest(t, fsys, copied)
		at, err := l.Take(LogEnd{}, chunkOf(own, frameHeader{}))
		if err != nil {
			t.Fatal(err)
		}
		p, err := l.Take(at, c)
		if err != nil && (!errors.Is(err, model.ErrInvalid) || p != at) || err == nil && p.End != c.Next {
			t.Fatalf("%+v became %+v: %v", at, p, err)
		}
		closeLog(t, l)
		l = openTest(t, fsys, copied)
		if len(c.Frames) > 0 && l.LogEnd() != p {
			t.Fatalf("reopened at %+v, was at %+v", l.LogEnd(), p)
		}
		if err == nil && len(c.Frames) > 0 {
			back, err := l.Frames(nil, at.End, len(c.Frames))
			first, _ := parseFrameHeader(c.Frames, identity{segmentHeader: segmentHeader{salt: binary.BigEndian.Uint64(c.Frames[frameSaltAt:])}, seed: l.tail.id.seed})
			if err != nil || back.Header != c.Header || !bytes.HasPrefix(c.Frames, back.Frames) || len(back.Frames) < int(first.size()) {
				t.Fatalf("sent on %d bytes of %d: %v", len(back.Frames), len(c.Frames), err)
			}
		}
		closeLog(t, l)
	})
}
