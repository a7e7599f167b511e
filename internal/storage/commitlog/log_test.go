package commitlog

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testDir = "data/topics/t/p00000"

// testCache saves each of thousands of opens its scratch buffers.
var testCache = NewCache(0, 0)

// start is where test clocks begin.
var start = time.Date(2026, 2, 1, 12, 0, 0, 0, time.UTC)

// complete gives options what a test does not care about.
func complete(o Options) Options {
	if o.Clock == nil {
		o.Clock = clock.Real()
	}
	if o.Logger == nil {
		o.Logger = telemetry.Discard()
	}
	if o.Metrics == nil {
		o.Metrics = NewMetrics(nil)
	}
	if o.Cache == nil {
		o.Cache = NewCache(0, 0)
	}
	if o.Reached == nil {
		o.Reached = func() int64 { return 0 }
	}
	if o.Changed == nil {
		o.Changed = func() {}
	}
	if o.Retention == nil {
		o.Retention = keep(0)
	}
	return o
}

func openTest(t testing.TB, fsys disk.FS, change ...func(*Options)) *Log {
	t.Helper()
	opt := Options{FS: fsys, Dir: testDir, Topic: "t", Clock: clocktest.NewFake(start), Cache: testCache}
	for _, f := range change {
		f(&opt)
	}
	l, err := Open(complete(opt))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// keep is a retention that never changes.
func keep(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

// record makes a record that names its own offset, so that a mix-up shows.
func record(offset int64, size int) Record {
	p := []byte(fmt.Sprintf("payload of %d ", offset))
	for len(p) < size {
		p = append(p, byte(offset)+byte(len(p)))
	}
	r := Record{Content: model.Content{Payload: p}, CommittedAt: start.UnixMilli() + offset}
	if offset%2 == 1 {
		r.Key = []byte(fmt.Sprintf("key %d", offset))
	}
	return r
}

func records(from int64, n, size int) []Record {
	recs := make([]Record, n)
	for i := range recs {
		recs[i] = record(from+int64(i), size)
	}
	return recs
}

func commit(t testing.TB, l *Log, n, size int) {
	t.Helper()
	want := l.HighWatermark()
	first, err := l.Commit(records(want, n, size))
	if err != nil {
		t.Fatal(err)
	}
	if first != want || l.HighWatermark() != want+int64(n) {
		t.Fatalf("commit of %d landed at %d with H=%d, want offset %d", n, first, l.HighWatermark(), want)
	}
}

// checkStored fails unless s is record(s.Offset, size).
func checkStored(t testing.TB, s Stored, offset int64, size int) {
	t.Helper()
	want := record(offset, size)
	if s.Offset != offset || !bytes.Equal(s.Key, want.Key) || !bytes.Equal(s.Payload, want.Payload) || s.CommittedAt != want.CommittedAt {
		t.Fatalf("offset %d reads as offset %d key %q payload %.40q time %d", offset, s.Offset, s.Key, s.Payload, s.CommittedAt)
	}
}

func checkRange(t testing.TB, l *Log, from, to int64, size int) {
	t.Helper()
	for o := from; o < to; o++ {
		s, err := l.Read(o)
		if err != nil {
			t.Fatalf("read %d: %v", o, err)
		}
		checkStored(t, s, o, size)
	}
}

func closeLog(t testing.TB, l *Log) {
	t.Helper()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}

func TestCommitReadReopen(t *testing.T) {
	for _, tc := range []struct{ name, codec string }{{"none", "none"}, {"zstd", "zstd"}} {
		t.Run(tc.name, func(t *testing.T) {
			codec, err := NewCodec(tc.codec, "")
			if err != nil {
				t.Fatal(err)
			}
			fsys := disktest.NewSim(1)
			set := func(o *Options) { o.Codec = codec; o.SegmentBytes = 1 << 10 }
			l := openTest(t, fsys, set)
			sizes := []int{1, 3, 40, 1, 200}
			for _, n := range sizes {
				commit(t, l, n, 100)
			}
			checkRange(t, l, 0, 245, 100)
			if l.Stats().Segments < 2 {
				t.Fatalf("no roll: %+v", l.Stats())
			}
			want := l.Stats()
			closeLog(t, l)
			d, trusted, err := Describe(fsys, testDir)
			if err != nil || !trusted || d.HighWatermark != 245 || d.Segments != want.Segments || d.SizeBytes != want.SizeBytes {
				t.Fatalf("describe: %+v trusted=%v err=%v, want %+v", d, trusted, err, want)
			}
			l = openTest(t, fsys, set)
			if l.HighWatermark() != 245 {
				t.Fatalf("reopened with H=%d", l.HighWatermark())
			}
			checkRange(t, l, 0, 245, 100)
			commit(t, l, 10, 100)
			checkRange(t, l, 240, 255, 100)
			closeLog(t, l)
		})
	}
}

// The worked example of DESIGN.md is what a log writes, but for the salt, and reads.
func TestGoldenBytesAreTheDocumentedOnes(t *testing.T) {
	const segment = "4e53473100112233aabbccdd0000000300000000000000000102030405060708b3367b37" +
		"cafe010203040506070800000000010000000000000000000000000000000000000017000000176f9a99a00b9b8fec" +
		"0000001302026b310000018bcfe568007b226e223a317d"
	own := func(o *Options) { o.Incarnation, o.Partition = "00112233aabbccdd", 3 }
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys, own)
	if _, err := l.Commit(goldenRecord()); err != nil {
		t.Fatal(err)
	}
	closeLog(t, l)
	written := activeBytes(t, fsys, 0)
	header := segmentHeader{incarnation: "00112233aabbccdd", partition: 3, salt: binary.BigEndian.Uint64(written[24:])}
	if want := segmentOf(header, frameHeader{}, goldenRecord()); !bytes.Equal(written, want) {
		t.Fatalf("a log wrote\n%x\nwant\n%x", written, want)
	}
	header.salt = testHeader().salt
	golden := segmentOf(header, frameHeader{}, goldenRecord())
	if got := hex.EncodeToString(golden); got != segment {
		t.Fatalf("segment\n%s\nwant\n%s", got, segment)
	}
	if err := fsys.Corrupt(path.Join(testDir, segmentName(0)), func([]byte) []byte { return golden }); err != nil {
		t.Fatal(err)
	}
	l = openTest(t, fsys, own)
	if s, err := l.Read(0); err != nil || string(s.Key) != "k1" || string(s.Payload) != `{"n":1}` || s.CommittedAt != 1700000000000 {
		t.Fatalf("%+v %v", s, err)
	}
	closeLog(t, l)
	doc, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	boundary, err := fsys.Dump(path.Join(testDir, hwmName))
	if err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string][]byte{"segment": golden, "hwm": boundary} {
		if !bytes.Contains(doc, []byte(hex.Dump(b))) {
			t.Errorf("DESIGN.md does not show the %s as it is:\n%s", name, hex.Dump(b))
		}
	}
}

func TestReadErrors(t *testing.T) {
	l := openTest(t, disktest.NewSim(1))
	if _, err := l.Read(0); !errors.Is(err, ErrPastEnd) {
		t.Fatalf("empty log: %v", err)
	}
	commit(t, l, 3, 10)
	if _, err := l.Read(3); !errors.Is(err, ErrPastEnd) {
		t.Fatalf("at H: %v", err)
	}
	var aged *model.AgedOutError
	if _, err := l.Read(-1); !errors.As(err, &aged) || aged.Oldest != 0 {
		t.Fatalf("below oldest: %v", err)
	}
	closeLog(t, l)
	for _, o := range []int64{-1, 0, 3} {
		if _, err := l.Read(o); !errors.Is(err, model.ErrLogClosed) {
			t.Fatalf("closed log, offset %d: %v", o, err)
		}
	}
	if _, err := l.Commit(records(3, 1, 1)); !errors.Is(err, model.ErrLogClosed) {
		t.Fatalf("commit to a closed log: %v", err)
	}
	if l.HighWatermark() != 3 || l.OldestOffset() != 0 {
		t.Fatal("watermarks of a closed log")
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
}
