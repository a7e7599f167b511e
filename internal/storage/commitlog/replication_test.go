package commitlog

import (
	"bytes"
	"encoding/hex"
	"errors"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func copied(o *Options) { o.Copied = true }

// openCopied opens a log that has copies, with small segments.
func openCopied(t testing.TB, fsys *disktest.Sim, change ...func(*Options)) *Log {
	t.Helper()
	return openTest(t, fsys, append([]func(*Options){copied, func(o *Options) { o.SegmentBytes = scriptSegmentBytes }}, change...)...)
}

func appendTest(t testing.TB, l *Log, n, size int) {
	t.Helper()
	if _, err := l.Append(records(l.End(), n, size)); err != nil {
		t.Fatal(err)
	}
}

// advanced appends and commits.
func advanced(t testing.TB, l *Log, size int, ns ...int) {
	t.Helper()
	for _, n := range ns {
		appendTest(t, l, n, size)
		l.Advance(l.End())
	}
}

// segmentsAsked is how many segments the tests let two logs compare.
const segmentsAsked = 100

// catchUp does one step of what a leader does to bring a copy to where it is itself; done when
// there was none to do.
func catchUp(leader, c *Log, most int) (done bool, err error) {
	at := c.LogEnd()
	own, err := leader.Segments(segmentsAsked)
	if err != nil {
		return false, err
	}
	its, err := c.Segments(segmentsAsked)
	if err != nil {
		return false, err
	}
	common, ok := Common(own, its)
	switch {
	case !ok && at.End < leader.OldestOffset() || !ok && at.Salt != 0 && at.End == leader.OldestOffset():
		return false, c.DropBefore(leader.OldestOffset())
	case !ok && at.Salt != 0:
		return false, c.Cut(at, LogEnd{End: c.OldestOffset()})
	case ok && common != at:
		return false, c.Cut(at, common)
	case at.End == leader.End():
		return true, nil
	}
	chunk, err := leader.Frames(nil, at.End, most)
	if err != nil {
		return false, err
	}
	_, err = c.Take(at, chunk)
	return false, err
}

func caughtUp(t testing.TB, leader, c *Log, most int) {
	t.Helper()
	for {
		done, err := catchUp(leader, c, most)
		if err != nil {
			t.Fatal(err)
		}
		if done {
			return
		}
	}
}

// sameFiles fails unless both volumes hold the same segments.
func sameFiles(t testing.TB, a, b *disktest.Sim) {
	t.Helper()
	list := func(s *disktest.Sim) (names []string) {
		infos, err := s.List(testDir)
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range infos {
			if _, ok := parseSegmentName(i.Name); ok && i.Size > 0 {
				names = append(names, i.Name)
			}
		}
		return names
	}
	names := list(a)
	if others := list(b); !slices.Equal(names, others) {
		t.Fatalf("segments %v and %v", names, others)
	}
	for _, n := range names {
		one, err := a.Dump(path.Join(testDir, n))
		if err != nil {
			t.Fatal(err)
		}
		other, err := b.Dump(path.Join(testDir, n))
		if err != nil || !bytes.Equal(one, other) {
			t.Fatalf("%s differs: %d and %d bytes, %v", n, len(one), len(other), err)
		}
	}
}

// RS-2: what is appended is durable and invisible until the high watermark has moved over it.
func TestRS2AppendedRecordsAreInvisibleUntilAdvance(t *testing.T) {
	told := 0
	fsys := disktest.NewSim(1)
	l := openCopied(t, fsys, func(o *Options) { o.Changed = func() { told++ } })
	_, _ = l.Read(0) // somebody reads: what is appended is cached
	appendTest(t, l, 3, 50)
	if _, err := l.Read(0); !errors.Is(err, ErrPastEnd) || l.HighWatermark() != 0 || l.End() != 3 || told != 0 {
		t.Fatalf("read %v, H=%d, end %d, told %d times", err, l.HighWatermark(), l.End(), told)
	}
	l.Advance(2)
	if recs, err := l.ReadRun(nil, 0, 10, 0); err != nil || len(recs) != 2 {
		t.Fatalf("%d records readable, %v, want 2", len(recs), err)
	}
	l.Advance(1)
	l.Advance(9)
	if l.HighWatermark() != 3 || told != 2 {
		t.Fatalf("H=%d, told %d times", l.HighWatermark(), told)
	}
	appendTest(t, l, 2, 50)
	closeLog(t, l)
	if l.Advance(5); l.HighWatermark() != 3 {
		t.Fatal("a closed log moved its high watermark")
	}
	l = openCopied(t, fsys)
	if l.HighWatermark() != 3 || l.End() != 5 {
		t.Fatalf("reopened with H=%d, end %d", l.HighWatermark(), l.End())
	}
	l.Advance(5)
	checkRange(t, l, 0, 5, 50)
	closeLog(t, l)
}

// After a crash the last append may lack on other nodes, however many frames it has; all before
// it was committed. A log without copies shows all of it.
func TestRS2OpenHidesTheLastAppend(t *testing.T) {
	const size = framePayloadMax / 3 // two records a frame
	for _, tc := range []struct {
		name    string
		copied  bool
		appends []int
		want    int64
	}{
		{"nothing", true, nil, 0},
		{"one", true, []int{2}, 0},
		{"several frames", true, []int{1, 2, 7}, 3},
		{"a segment behind", true, []int{12, 1}, 12},
		{"without copies", false, []int{1, 2, 7}, 10},
	} {
		t.Run(tc.name, func(t *testing.T) {
			fsys := newVolume(1)
			set := func(o *Options) { o.Copied, o.SegmentBytes = tc.copied, 3<<20 }
			l := openTest(t, fsys, set)
			end := int64(0)
			for _, n := range tc.appends {
				l.Advance(end)
				appendTest(t, l, n, size)
				end += int64(n)
			}
			l = openTest(t, fsys.Crash(1), set)
			if l.HighWatermark() != tc.want || l.End() != end {
				t.Fatalf("H=%d, end %d, want %d and %d", l.HighWatermark(), l.End(), tc.want, end)
			}
			closeLog(t, l)
		})
	}
}

// The flag of a frame that is not the first of its append is the top bit of the codec's byte.
func TestGoldenFrameThatFollows(t *testing.T) {
	const golden = "cafe010203040506070880000000010000000000000001000000000000000500000017000000176f9a99a0b28251a7" +
		"0000001302026b310000018bcfe568007b226e223a317d"
	id := testHeader().identity()
	b := appendFrame(nil, id, frameHeader{base: 1, epoch: 5, follows: true}, goldenRecord())
	if got := hex.EncodeToString(b); got != golden {
		t.Fatalf("frame\n%s\nwant\n%s", got, golden)
	}
	if h, ok := parseFrameHeader(b, id); !ok || !h.follows || h.codec != codecNone || h.epoch != 5 {
		t.Fatalf("%+v %v", h, ok)
	}
}

// RS-4: whoever begins to lead begins a new segment, whose frames carry the epoch.
func TestRS4ALeaderBeginsANewSegment(t *testing.T) {
	l := openTest(t, disktest.NewSim(1), copied)
	l.Begin(3, true)
	advanced(t, l, 50, 2)
	first := l.LogEnd()
	l.Begin(4, false)
	advanced(t, l, 50, 1)
	if p := l.LogEnd(); p.Salt != first.Salt {
		t.Fatalf("%+v behind %+v without a new segment", p, first)
	}
	l.Begin(5, true)
	if l.LogEnd() != (LogEnd{first.Salt, 3}) {
		t.Fatal("the place changed with no record")
	}
	advanced(t, l, 50, 1, 1)
	ids, err := l.Segments(9)
	if err != nil || len(ids) != 2 || ids[0] != (SegmentID{3, l.LogEnd().Salt, 5}) || ids[1] != (SegmentID{0, first.Salt, 3}) {
		t.Fatalf("%+v %v", ids, err)
	}
	for from, want := range map[int64]uint64{0: 3, 2: 4, 3: 5} {
		c, err := l.Frames(nil, from, 1)
		if err != nil {
			t.Fatal(err)
		}
		h, _ := parseSegmentHeader(c.Header[:])
		if f, ok := parseFrameHeader(c.Frames, h.identity()); !ok || f.epoch != want {
			t.Fatalf("frame at %d: %+v, want epoch %d", from, f, want)
		}
	}
	closeLog(t, l)
}

// A copy is the leader's files, byte for byte, however many bytes are sent at once.
func TestCopyIsTheSameBytes(t *testing.T) {
	zipped, err := NewCodec("zstd", "fastest")
	if err != nil {
		t.Fatal(err)
	}
	for _, most := range []int{1, 300, 1 << 20} {
		for _, codec := range []Codec{{}, zipped} {
			a, b := newVolume(1), newVolume(2)
			leader, c := openCopied(t, a, func(o *Options) { o.Codec = codec }), openCopied(t, b)
			advanced(t, leader, 100, 1, 3, 9, 2, 40, 1)
			appendTest(t, leader, 5, 100)
			caughtUp(t, leader, c, most)
			if c.HighWatermark() != 0 || c.LogEnd() != leader.LogEnd() {
				t.Fatalf("H=%d at %+v, leader at %+v", c.HighWatermark(), c.LogEnd(), leader.LogEnd())
			}
			sameFiles(t, a, b)
			c.Advance(leader.HighWatermark())
			checkRange(t, c, 0, leader.HighWatermark(), 100)
			closeLog(t, c)
			c = openCopied(t, b.Crash(1))
			if c.LogEnd() != leader.LogEnd() || c.HighWatermark() < leader.HighWatermark() {
				t.Fatalf("after a power cut at %+v with H=%d", c.LogEnd(), c.HighWatermark())
			}
			closeLog(t, c)
			closeLog(t, leader)
		}
	}
}

// What was just appended is sent with one read, however much lies before it.
func TestFramesAtTheTailIsOneRead(t *testing.T) {
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys, copied, func(o *Options) { o.Cache = NewCache(0, 0) })
	advanced(t, l, 100, 50, 50, 50)
	first := l.End()
	appendTest(t, l, 20, 100)
	calls := fsys.Calls()
	c, err := l.Frames(nil, first, 1<<20)
	if err != nil || c.Next != l.End() || fsys.Calls() != calls+1 {
		t.Fatalf("next %d, %d calls, %v", c.Next, fsys.Calls()-calls, err)
	}
	buf := make([]byte, 1<<20)
	if allocs := testing.AllocsPerRun(100, func() { _, _ = l.Frames(buf, first, 1<<20) }); allocs > 12 {
		t.Fatalf("%v allocations", allocs)
	}
	closeLog(t, l)
}

func TestFramesErrors(t *testing.T) {
	clk := clocktest.NewFake(start)
	l := openCopied(t, disktest.NewSim(1), func(o *Options) { o.Clock, o.Retention = clk, keep(time.Hour) })
	advanced(t, l, 100, 9, 4)
	clk.Advance(2 * time.Hour)
	advanced(t, l, 100, 9)
	if _, err := l.Sweep(clk.Now()); err != nil || l.OldestOffset() == 0 {
		t.Fatalf("oldest %d, %v", l.OldestOffset(), err)
	}
	for _, tc := range []struct {
		from int64
		want error
	}{{0, model.ErrOffsetGone}, {l.End(), ErrPastEnd}, {l.End() + 1, ErrPastEnd}, {l.End() - 1, model.ErrInvalid}} {
		if _, err := l.Frames(nil, tc.from, 100); !errors.Is(err, tc.want) {
			t.Errorf("frames from %d: %v, want %v", tc.from, err, tc.want)
		}
	}
	closeLog(t, l)
	if _, err := l.Frames(nil, l.OldestOffset(), 100); !errors.Is(err, model.ErrLogClosed) {
		t.Fatalf("closed log: %v", err)
	}
}

// What a leader has lost, or its disk does not give, is a gap in the copy, in the middle, at the end of a segment and at
// that of the log.
func TestFramesPassOverDamage(t *testing.T) {
	for name, spoil := range map[string]func(fsys *disktest.Sim, file string, at int) error{
		"damaged": func(fsys *disktest.Sim, file string, at int) error {
			return fsys.Corrupt(file, func(b []byte) []byte { b[at]++; return b })
		},
		"refused": func(fsys *disktest.Sim, file string, at int) error {
			return fsys.Refuse(file, int64(at), int64(at)+1)
		},
	} {
		for _, lost := range []int64{0, 2, 5, 6} {
			if name == "refused" && lost == 6 {
				continue // such a log does not open
			}
			t.Run(name, func(t *testing.T) {
				fsys := newVolume(1)
				l := openTest(t, fsys, copied, func(o *Options) { o.SegmentBytes = 3 * 3000 })
				advanced(t, l, 3000, 1, 1, 1, 1, 1, 1, 1) // 0 to 2, 3 to 5, 6
				closeLog(t, l)
				frame := segmentHeaderSize + (frameHeaderSize+recordLenSize+int(envelopeSize(&records(0, 1, 3000)[0])))*int(lost%3)
				if lost%2 == 1 {
					frame += 8 // keys of the odd ones before it
				}
				if err := spoil(fsys, path.Join(testDir, segmentName(lost/3*3)), frame+1000); err != nil {
					t.Fatal(err)
				}
				l = openTest(t, fsys, copied)
				c := openTest(t, newVolume(2), copied)
				caughtUp(t, l, c, 1<<20)
				c.Advance(l.HighWatermark())
				if l.HighWatermark() != 7 || c.HighWatermark() != 7 {
					t.Fatalf("H=%d and %d", l.HighWatermark(), c.HighWatermark())
				}
				for o := range int64(7) {
					s, err := c.Read(o)
					neighbour := name == "refused" && o/3 == lost/3 // the disk refuses whole sectors
					if errors.Is(err, model.ErrDamaged) && (o == lost || neighbour) {
						continue
					}
					if err != nil || o == lost {
						t.Fatalf("read %d without %d: %v", o, lost, err)
					}
					checkStored(t, s, o, 3000)
				}
				closeLog(t, l)
				closeLog(t, c)
			})
		}
	}
}
