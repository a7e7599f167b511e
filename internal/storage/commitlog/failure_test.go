package commitlog

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func activeBytes(t testing.TB, fsys *disktest.Sim, base int64) []byte {
	t.Helper()
	b, err := fsys.Dump(path.Join(testDir, segmentName(base)))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// COM-3, F14, F15: whatever step of a commit fails, nothing of it stays, and the
// retry lands one copy at the same offsets with no restart between.
func TestFailedCommitLeavesNothing_COM3_F14_F15(t *testing.T) {
	for _, tc := range []struct {
		name string
		rule disktest.Rule
	}{
		{"disk full", disktest.Rule{Op: disktest.OpWrite, N: 1, Err: syscall.ENOSPC}},
		{"short write", disktest.Rule{Op: disktest.OpWrite, N: 1, Short: 60, Err: syscall.ENOSPC}},
		{"hwm release open", disktest.Rule{Op: disktest.OpOpen, Path: hwmName, N: 1}},
		{"hwm release truncate", disktest.Rule{Op: disktest.OpTruncate, Path: hwmName, N: 1}},
		{"hwm release fsync", disktest.Rule{Op: disktest.OpSync, Path: hwmName, N: 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			fsys := disktest.NewSim(1)
			l := openTest(t, fsys)
			commit(t, l, 5, 50)
			closeLog(t, l)
			l = openTest(t, fsys) // so that hwm has a release to fail
			before := activeBytes(t, fsys, 0)
			fsys.Fail(tc.rule)
			if _, err := l.Commit(records(5, 3, 50)); err == nil {
				t.Fatal("commit succeeded")
			}
			if fsys.Fired() != 1 {
				t.Fatal("the rule hit nothing")
			}
			fsys.ClearRules()
			if l.HighWatermark() != 5 {
				t.Fatalf("H=%d after the failure", l.HighWatermark())
			}
			if got := activeBytes(t, fsys, 0); !bytes.Equal(got, before) {
				t.Fatalf("%d bytes in the file, %d before the commit", len(got), len(before))
			}
			commit(t, l, 3, 50)
			checkRange(t, l, 0, 8, 50)
			l2 := openTest(t, fsys.Crash(9))
			if l2.HighWatermark() != 8 {
				t.Fatalf("after a power cut H=%d, want 8", l2.HighWatermark())
			}
			checkRange(t, l2, 0, 8, 50)
			closeLog(t, l2)
		})
	}
}

// The cut of a failed commit is durable before the caller hears of the failure: a
// power cut right after it does not bring the refused records back.
func TestCutOfFailedCommitIsDurable(t *testing.T) {
	for seed := range int64(20) {
		fsys := disktest.NewSim(seed)
		l := openTest(t, fsys)
		commit(t, l, 5, 50)
		closeLog(t, l)
		l = openTest(t, fsys)
		fsys.Fail(disktest.Rule{Op: disktest.OpSync, Path: hwmName, N: 1}) // the frames are durable by then
		if _, err := l.Commit(records(5, 3, 500)); err == nil {
			t.Fatal("commit succeeded")
		}
		l = openTest(t, fsys.Crash(seed))
		if l.HighWatermark() != 5 {
			t.Fatalf("seed %d: H=%d, want 5", seed, l.HighWatermark())
		}
		closeLog(t, l)
	}
}

// A second try at something whose fsync failed gives the new fsync a change to
// write: the kernel may have dropped the first one.
func TestRetriesMakeTheirChangeAgain(t *testing.T) {
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	commit(t, l, 1, 50)
	closeLog(t, l)
	l = openTest(t, fsys, func(o *Options) { o.SegmentBytes = 200 })
	fsys.Fail(disktest.Rule{Op: disktest.OpSync, Path: hwmName, N: 1})
	fsys.Fail(disktest.Rule{Op: disktest.OpWrite, Path: hwmName, N: 2})
	for _, op := range []string{"sync", "second write"} {
		if _, err := l.Commit(records(1, 1, 50)); err == nil {
			t.Fatalf("commit over a failed %s of %s", op, hwmName)
		}
	}
	commit(t, l, 1, 50) // fills the segment
	fsys.ClearRules()
	fsys.Fail(disktest.Rule{Op: disktest.OpSyncDir, N: 1})
	fsys.Fail(disktest.Rule{Op: disktest.OpRename, N: 2})
	for _, op := range []string{"sync", "second rename"} {
		if _, err := l.Commit(records(2, 1, 50)); err == nil {
			t.Fatalf("commit over a failed %s of the next segment's entry", op)
		}
	}
	commit(t, l, 1, 50)
	checkRange(t, l, 0, 3, 50)
	closeLog(t, l)
}

// COM-4, F12: a failed fsync is logged and counted, and never tried again: the log refuses
// commits without touching the disk, and reads below H go on.
func TestFailedFsyncPoisons_F12(t *testing.T) {
	fsys := disktest.NewSim(1)
	reg := prometheus.NewRegistry()
	m := NewMetrics(reg)
	var lines bytes.Buffer
	l := openTest(t, fsys, func(o *Options) {
		o.Metrics = m
		o.Logger = slog.New(slog.NewJSONHandler(&lines, nil))
	})
	commit(t, l, 4, 50)
	fsys.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.log", N: 1})
	if _, err := l.Commit(records(4, 2, 50)); !errors.Is(err, model.ErrLogPoisoned) || !errors.Is(err, syscall.EIO) {
		t.Fatalf("commit with a failed fsync: %v", err)
	}
	calls := fsys.Calls()
	if _, err := l.Commit(records(4, 2, 50)); !errors.Is(err, model.ErrLogPoisoned) {
		t.Fatalf("commit to a poisoned log: %v", err)
	}
	if fsys.Calls() != calls {
		t.Fatal("a poisoned log still touches the disk on commit")
	}
	checkRange(t, l, 0, 4, 50)
	var line map[string]any
	if err := json.Unmarshal(lines.Bytes(), &line); err != nil {
		t.Fatalf("want exactly one line: %v\n%s", err, lines.String())
	}
	if line["level"] != "ERROR" || line["msg"] != "storage: fsync failed; log poisoned" ||
		line["dir"] != testDir || line["durable_tail"] != 4.0 || line["err"] == nil {
		t.Fatalf("log line %s", lines.String())
	}
	if n := promtest.ToFloat64(m.errors.WithLabelValues("storage", "fsync_poisoned")); n != 1 {
		t.Fatalf("fsync_poisoned counted %v", n)
	}
	closeLog(t, l)
	l = openTest(t, fsys)
	if l.HighWatermark() != 4 {
		t.Fatalf("reopened with H=%d, want the durable 4", l.HighWatermark())
	}
	commit(t, l, 2, 50)
	l = openTest(t, fsys.Crash(3))
	checkRange(t, l, 0, 6, 50)
	closeLog(t, l)
}

// COM-4: a poisoned log goes on by itself, in another file: the poisoned one is neither written nor
// synced again, what was confirmed in it stays, and what was refused never shows, whatever a
// power loss brings back.
func TestAPoisonedLogGoesOnInAnotherFile_F12(t *testing.T) {
	for _, confirmed := range []int{0, 4} {
		for seed := range int64(20) {
			fsys, clk := disktest.NewSim(seed), clocktest.NewFake(start)
			l := openTest(t, fsys, func(o *Options) { o.Clock = clk })
			if confirmed > 0 {
				commit(t, l, confirmed, 50)
			}
			next := int64(confirmed)
			fsys.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.log", N: 1})
			fsys.Fail(disktest.Rule{Op: disktest.OpTruncate, Path: "*.log", N: 1 + int(seed%3)}) // the 2nd: the log rests twice
			if _, err := l.Commit(records(next, 3, 700)); !errors.Is(err, model.ErrLogPoisoned) {
				t.Fatal(err)
			}
			clk.Advance(poisonCooldown - 1)
			if _, err := l.Commit(records(next, 2, 50)); !errors.Is(err, model.ErrLogPoisoned) {
				t.Fatalf("commit before the end of the rest: %v", err)
			}
			clk.Advance(1)
			if confirmed > 0 {
				for _, op := range []disktest.Op{disktest.OpSync, disktest.OpWrite} {
					fsys.Fail(disktest.Rule{Op: op, Path: segmentName(0)})
				}
			}
			if _, err := l.Commit(records(next, 2, 50)); err != nil {
				clk.Advance(poisonCooldown)
				commit(t, l, 2, 50)
			}
			commit(t, l, 1, 50)
			checkRange(t, l, 0, next+3, 50)
			fsys.ClearRules()
			if seed%2 == 0 {
				fsys = fsys.Crash(seed)
			} else {
				closeLog(t, l)
			}
			l = openTest(t, fsys)
			checkRange(t, l, 0, next+3, 50)
			if h := l.HighWatermark(); h != next+3 {
				t.Fatalf("H=%d after it was opened again, want %d", h, next+3)
			}
			closeLog(t, l)
		}
	}
}

// When the cut of a failed commit fails too, the log is poisoned and vouches for nothing.
// The next open tells what is there: the refused records at most, and once.
func TestFailedCutPoisons(t *testing.T) {
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	commit(t, l, 4, 50)
	closeLog(t, l)
	l = openTest(t, fsys)
	fsys.Fail(disktest.Rule{Op: disktest.OpSync, Path: hwmName, N: 1})
	fsys.Fail(disktest.Rule{Op: disktest.OpTruncate, Path: "*.log", N: 1})
	if _, err := l.Commit(records(4, 2, 50)); err == nil || errors.Is(err, model.ErrLogPoisoned) {
		t.Fatalf("first commit: %v", err)
	}
	if _, err := l.Commit(records(4, 2, 50)); !errors.Is(err, model.ErrLogPoisoned) {
		t.Fatalf("second commit: %v", err)
	}
	checkRange(t, l, 0, 4, 50)
	if _, err := l.Read(4); !errors.Is(err, ErrPastEnd) {
		t.Fatalf("refused record: %v", err)
	}
	fsys.ClearRules()
	closeLog(t, l)
	if _, trusted, err := Describe(fsys, testDir); trusted || err != nil {
		t.Fatalf("describe: trusted=%v, %v", trusted, err)
	}
	l = openTest(t, fsys)
	if h := l.HighWatermark(); h != 6 {
		t.Fatalf("H=%d, want 6", h)
	}
	commit(t, l, 2, 50)
	checkRange(t, l, 0, 8, 50)
	closeLog(t, l)
}

// lossyFS drops part of the next segment write and reports success (F19).
type lossyFS struct {
	disk.FS
	hole *bool
}

func (f lossyFS) Open(name string, flag int) (disk.File, error) {
	file, err := f.FS.Open(name, flag)
	if err != nil || !strings.HasSuffix(name, segmentSuffix) {
		return file, err
	}
	return lossyFile{file, f.hole}, nil
}

type lossyFile struct {
	disk.File
	hole *bool
}

func (f lossyFile) WriteAt(p []byte, at int64) (int, error) {
	if !*f.hole {
		return f.File.WriteAt(p, at)
	}
	*f.hole = false
	q := bytes.Clone(p)
	clear(q[len(q)/2 : len(q)/2+8])
	return f.File.WriteAt(q, at)
}

// F19: what a write that claimed success left out is found by the checksums of every read
// from the disk, and is never served.
func TestHoleIsNeverServed_F19(t *testing.T) {
	var hole bool
	fsys := disktest.NewSim(1)
	l := openTest(t, lossyFS{fsys, &hole})
	commit(t, l, 2, 200)
	hole = true
	commit(t, l, 3, 200)
	commit(t, l, 2, 200)
	for range 2 {
		checkRange(t, l, 0, 2, 200)
		var d *DamageError
		if _, err := l.Read(3); !errors.As(err, &d) || d.Next != 5 {
			t.Fatalf("read over a hole: %v", err)
		}
		checkRange(t, l, 5, 7, 200)
		closeLog(t, l)
		l = openTest(t, fsys)
	}
	closeLog(t, l)
}

// Rolls: a failed one fails no commit that is durable already, latches nothing, and
// is tried again before the next frame is written.
func TestFailedRollIsRetried(t *testing.T) {
	for _, op := range []disktest.Op{disktest.OpOpen, disktest.OpSyncDir, disktest.OpOpenDir} {
		t.Run(op.String(), func(t *testing.T) {
			fsys := disktest.NewSim(1)
			l := openTest(t, fsys, func(o *Options) { o.SegmentBytes = 300 })
			commit(t, l, 1, 50)
			rule := disktest.Rule{Op: op, N: 1, Sticky: true, Err: syscall.EMFILE}
			fsys.Fail(rule)
			commit(t, l, 5, 50) // fills the segment
			if _, err := l.Commit(records(6, 1, 50)); !errors.Is(err, syscall.EMFILE) {
				t.Fatalf("commit while the roll cannot be made: %v", err)
			}
			fsys.ClearRules()
			commit(t, l, 1, 50)
			if s := l.Stats(); s.Segments != 2 {
				t.Fatalf("%+v", s)
			}
			l = openTest(t, fsys.Crash(5))
			checkRange(t, l, 0, 7, 50)
			closeLog(t, l)
		})
	}
}

// F16: an I/O error fails the reads that need it, and only them.
func TestReadErrorIsNotDamage_F16(t *testing.T) {
	fsys := disktest.NewSim(1)
	l := openTest(t, fsys)
	commit(t, l, 4, 50)
	fsys.Fail(disktest.Rule{Op: disktest.OpRead, N: 1})
	_, err := l.Read(2)
	if !errors.Is(err, syscall.EIO) || errors.Is(err, model.ErrDamaged) || errors.Is(err, io.EOF) {
		t.Fatalf("read with an I/O error: %v", err)
	}
	checkRange(t, l, 0, 4, 50)
	closeLog(t, l)
}

func TestCommitBounds(t *testing.T) {
	l := openTest(t, disktest.NewSim(1))
	if first, err := l.Commit(nil); first != 0 || err != nil {
		t.Fatalf("empty commit: %d %v", first, err)
	}
	huge := make([]byte, maxFrameBytes)
	if _, err := l.Commit([]Record{{Content: model.Content{Payload: huge}}}); !errors.Is(err, model.ErrInvalid) {
		t.Fatalf("record above the frame limit: %v", err)
	}
	// A record larger than a frame of several is a frame of its own.
	recs := []Record{{Content: model.Content{Payload: huge[:10]}}, {Content: model.Content{Payload: huge[:framePayloadMax+1]}}, {Content: model.Content{Payload: huge[:10]}}}
	if _, err := l.Commit(recs); err != nil {
		t.Fatal(err)
	}
	for o, n := range []int{10, framePayloadMax + 1, 10} {
		if s, err := l.Read(int64(o)); err != nil || len(s.Payload) != n {
			t.Fatalf("offset %d: %d bytes, %v", o, len(s.Payload), err)
		}
	}
	closeLog(t, l)
}
