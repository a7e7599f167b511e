package commitlog

import (
	"bytes"
	"errors"
	"io/fs"
	"path"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// aged opens a log that keeps an hour, on a clock of its own.
func aged(t *testing.T, fsys *disktest.Sim, clk *clocktest.Fake, change ...func(*Options)) *Log {
	fsys.SetNow(clk.Now)
	base := func(o *Options) { o.Clock, o.Retention, o.SegmentBytes = clk, keep(time.Hour), 400 }
	return openTest(t, fsys, append([]func(*Options){base}, change...)...)
}

func TestSweepDeletesExpiredSealedSegmentsOldestFirst(t *testing.T) {
	fsys, clk := disktest.NewSim(1), clocktest.NewFake(start)
	m := NewMetrics(prometheus.NewRegistry())
	l := aged(t, fsys, clk, func(o *Options) { o.Metrics = m; o.Cache = NewCache(0, 0) })
	var sizes []int64
	for range 3 {
		commit(t, l, 4, 100) // each fills a segment
		sizes = append(sizes, l.Stats().SizeBytes)
		clk.Advance(40 * time.Minute)
	}
	// Ages of the last writes: 120, 80 and 40 minutes; the active one is empty.
	checkRange(t, l, 0, 12, 100)
	sw, err := l.Sweep(clk.Now())
	if n := l.opt.Cache.Used(); n != 0 {
		t.Fatalf("%d bytes cached of segments that are gone", n)
	}
	if err != nil || sw.Segments != 2 || sw.Messages != 8 || sw.Bytes != sizes[1] {
		t.Fatalf("%+v %v", sw, err)
	}
	if n := promtest.ToFloat64(m.deletedMessages.WithLabelValues("t", "0", "age")); n != 8 {
		t.Fatalf("counted %v messages", n)
	}
	var gone *model.AgedOutError
	if _, err := l.Read(7); !errors.As(err, &gone) || gone.Oldest != 8 {
		t.Fatalf("swept offset: %v", err)
	}
	checkRange(t, l, 8, 12, 100)
	closeLog(t, l)
	l = aged(t, fsys, clk)
	if l.OldestOffset() != 8 || l.HighWatermark() != 12 {
		t.Fatalf("reopened: oldest %d H=%d", l.OldestOffset(), l.HighWatermark())
	}
	closeLog(t, l)
}

func TestSweepRotatesIdleLog(t *testing.T) {
	fsys, clk := disktest.NewSim(1), clocktest.NewFake(start)
	l := aged(t, fsys, clk)
	commit(t, l, 2, 50)
	clk.Advance(time.Hour)
	if sw, err := l.Sweep(clk.Now()); err != nil || sw != (Swept{}) {
		t.Fatalf("at the age exactly: %+v %v", sw, err)
	}
	clk.Advance(time.Second)
	if sw, err := l.Sweep(clk.Now()); err != nil || sw.Segments != 1 || sw.Messages != 2 {
		t.Fatalf("past it: %+v %v", sw, err)
	}
	if l.OldestOffset() != 2 || l.HighWatermark() != 2 || l.Stats().SizeBytes != 0 {
		t.Fatalf("%+v", l.Stats())
	}
	closeLog(t, l)
	l = aged(t, fsys, clk)
	commit(t, l, 1, 50) // offsets go on
	checkRange(t, l, 2, 3, 50)
	closeLog(t, l)
}

// A segment whose first record has expired takes no more, so that one that is written to
// for ever can expire: a record is gone after twice the retention.
func TestSweepSealsByAge(t *testing.T) {
	fsys, clk := disktest.NewSim(1), clocktest.NewFake(start)
	l := aged(t, fsys, clk)
	commit(t, l, 1, 50)
	clk.Advance(50 * time.Minute)
	commit(t, l, 1, 50)
	clk.Advance(11 * time.Minute)
	if !l.Due(clk.Now()) {
		t.Fatal("nothing is due")
	}
	if sw, err := l.Sweep(clk.Now()); err != nil || sw != (Swept{}) {
		t.Fatalf("%+v %v", sw, err)
	}
	if l.Due(clk.Now()) {
		t.Fatal("still due after the sweep")
	}
	commit(t, l, 1, 50)
	if s := l.Stats(); s.Segments != 2 {
		t.Fatalf("%+v", s)
	}
	checkRange(t, l, 0, 3, 50)
	clk.Advance(50 * time.Minute)
	if sw, err := l.Sweep(clk.Now()); err != nil || sw.Messages != 2 {
		t.Fatalf("%+v %v", sw, err)
	}
	closeLog(t, l)
}

// A roll has no half: whatever fails while a sweep makes the next segment's file, nothing
// is deleted, no later record goes into the old segment, and none is hidden by the new one.
func TestFailedSweepHidesNothing(t *testing.T) {
	for _, op := range []disktest.Op{disktest.OpOpenDir, disktest.OpSyncDir, disktest.OpOpen, disktest.OpRename} {
		for _, how := range []string{"close", "crash"} {
			t.Run(op.String()+" "+how, func(t *testing.T) {
				fsys, clk := disktest.NewSim(1), clocktest.NewFake(start)
				kept := time.Hour
				l := aged(t, fsys, clk, func(o *Options) { o.Retention = func() time.Duration { return kept } })
				commit(t, l, 2, 50)
				clk.Advance(time.Hour + time.Second)
				fsys.Fail(disktest.Rule{Op: op, N: 1, Err: syscall.EMFILE})
				if _, err := l.Sweep(clk.Now()); !errors.Is(err, syscall.EMFILE) {
					t.Fatalf("sweep: %v", err)
				}
				kept = 0 // the operator keeps everything from now on
				commit(t, l, 3, 50)
				checkRange(t, l, 0, 5, 50)
				if how == "close" {
					closeLog(t, l)
				} else {
					fsys = fsys.Crash(1)
				}
				l = openTest(t, fsys)
				if l.HighWatermark() != 5 {
					t.Fatalf("%+v", l.Stats())
				}
				checkRange(t, l, 0, 5, 50)
				closeLog(t, l)
			})
		}
	}
}

// The retention that counts is the one at the time of the deletion, however long the
// sweep had to wait for its turn.
func TestSweepAsksForTheRetentionWhenItsTurnComes(t *testing.T) {
	fsys, clk := disktest.NewSim(1), clocktest.NewFake(start)
	var kept atomic.Int64
	kept.Store(int64(time.Hour))
	l := aged(t, fsys, clk, func(o *Options) { o.Retention = func() time.Duration { return time.Duration(kept.Load()) } })
	commit(t, l, 2, 50)
	clk.Advance(2 * time.Hour)
	l.write.Lock() // a commit whose disk hangs
	done := make(chan Swept)
	go func() {
		sw, err := l.Sweep(clk.Now())
		if err != nil {
			t.Error(err)
		}
		done <- sw
	}()
	kept.Store(int64(24 * time.Hour))
	l.write.Unlock()
	if sw := <-done; sw != (Swept{}) {
		t.Fatalf("%+v", sw)
	}
	checkRange(t, l, 0, 2, 50)
	closeLog(t, l)
}

// A file of another log under one of this log's names is not served, and outlives the
// offsets that its name stands for.
func TestSweepKeepsForeignSegments_F25(t *testing.T) {
	fsys, clk := disktest.NewSim(1), clocktest.NewFake(start)
	l := aged(t, fsys, clk)
	commit(t, l, 4, 100)
	commit(t, l, 4, 100)
	other := segmentOf(segmentHeader{partition: 7, salt: 9}, frameHeader{}, records(0, 4, 100))
	if err := fsys.Corrupt(path.Join(testDir, segmentName(0)), func([]byte) []byte { return other }); err != nil {
		t.Fatal(err)
	}
	clk.Advance(2 * time.Hour)
	if sw, err := l.Sweep(clk.Now()); err != nil || sw.Segments != 2 || l.OldestOffset() != 8 {
		t.Fatalf("%+v %v", sw, err)
	}
	if got := activeBytes(t, fsys, 0); !bytes.Equal(got, other) {
		t.Fatalf("%d bytes left of %d", len(got), len(other))
	}
	if _, err := fsys.Stat(path.Join(testDir, segmentName(4))); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the log's own segment: %v", err)
	}
	closeLog(t, l)
}

func TestRetentionOffAndChanged(t *testing.T) {
	fsys, clk := disktest.NewSim(1), clocktest.NewFake(start)
	kept := time.Duration(0)
	l := aged(t, fsys, clk, func(o *Options) { o.Retention = func() time.Duration { return kept } })
	commit(t, l, 4, 100)
	clk.Advance(1000 * time.Hour)
	if sw, err := l.Sweep(clk.Now()); err != nil || sw != (Swept{}) {
		t.Fatalf("kept forever: %+v %v", sw, err)
	}
	if has, err := HasExpired(fsys, testDir, 0, clk.Now()); has || err != nil {
		t.Fatal("HasExpired without retention", err)
	}
	if has, err := HasExpired(fsys, testDir, time.Hour, clk.Now()); !has || err != nil {
		t.Fatal("HasExpired:", has, err)
	}
	if has, err := HasExpired(fsys, "data/topics/none/p00000", time.Hour, clk.Now()); has || err != nil {
		t.Fatal("HasExpired of a missing directory:", has, err)
	}
	kept = time.Hour
	if sw, err := l.Sweep(clk.Now()); err != nil || sw.Segments != 1 {
		t.Fatalf("%+v %v", sw, err)
	}
	closeLog(t, l)
	if has, err := HasExpired(fsys, testDir, time.Hour, clk.Now()); has || err != nil {
		t.Fatal("an empty active segment never expires:", has, err)
	}
	if _, err := l.Sweep(clk.Now()); !errors.Is(err, model.ErrLogClosed) {
		t.Fatal(err)
	}
}

// F7: a segment that cannot be removed keeps those behind it, also from later sweeps: a start
// finds one unbroken run of offsets.
func TestFailedUnlinkLeavesNoHole(t *testing.T) {
	fsys, clk := disktest.NewSim(1), clocktest.NewFake(start)
	l := aged(t, fsys, clk)
	sweep := func() {
		t.Helper()
		for range 3 {
			commit(t, l, 4, 100)
		}
		clk.Advance(2 * time.Hour)
		if _, err := l.Sweep(clk.Now()); err != nil {
			t.Fatal(err)
		}
	}
	fsys.Fail(disktest.Rule{Op: disktest.OpRemove, Path: segmentName(0)})
	sweep()
	sweep()
	closeLog(t, l)
	l = aged(t, fsys, clk)
	checkRange(t, l, 0, 24, 100)
	sweep()
	fsys.ClearRules()
	sweep()
	if segs, err := listSegments(fsys, testDir); err != nil || len(segs) != 1 {
		t.Errorf("%d segments left, %v; want the active one", len(segs), err)
	}
	closeLog(t, l)
}

// F7, O13: what cannot be unlinked is reported and found again by the next open.
func TestFailedUnlink_F7(t *testing.T) {
	fsys, clk := disktest.NewSim(1), clocktest.NewFake(start)
	m := NewMetrics(nil)
	l := aged(t, fsys, clk, func(o *Options) { o.Metrics = m })
	commit(t, l, 4, 100)
	clk.Advance(2 * time.Hour)
	fsys.Fail(disktest.Rule{Op: disktest.OpRemove})
	if sw, err := l.Sweep(clk.Now()); err != nil || sw.Segments != 1 {
		t.Fatalf("%+v %v", sw, err)
	}
	if n := promtest.ToFloat64(m.errors.WithLabelValues("storage", "retention_unlink")); n != 1 {
		t.Fatalf("counted %v", n)
	}
	fsys.ClearRules()
	closeLog(t, l)
	l = aged(t, fsys, clk)
	if l.OldestOffset() != 0 {
		t.Fatalf("oldest %d", l.OldestOffset())
	}
	if sw, err := l.Sweep(clk.Now()); err != nil || sw.Segments != 1 {
		t.Fatalf("second sweep: %+v %v", sw, err)
	}
	closeLog(t, l)
}
