package commitlog

import (
	"errors"
	"fmt"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// refusedRecordBytes is the size of records that are never committed.
const refusedRecordBytes = 60

// leaders are three nodes that led one partition, each after the other: the second never got the
// last append of the first, and the third has aged out all that the second had.
func leaders(t *testing.T) (ls []*Log) {
	first, second, third := openCopied(t, newVolume(1)), openCopied(t, newVolume(2)), openCopied(t, newVolume(3))
	advanced(t, first, scriptRecordBytes, 1, 4, 9)
	caughtUp(t, first, second, 500)
	second.Advance(first.HighWatermark())
	first.Begin(1, true)
	appendTest(t, first, 7, refusedRecordBytes)
	second.Begin(2, true)
	advanced(t, second, scriptRecordBytes, 3, 9, 5)
	if err := third.DropBefore(50); err != nil {
		t.Fatal(err)
	}
	third.Begin(3, true)
	advanced(t, third, scriptRecordBytes, 9, 2)
	ls = []*Log{first, second, third}
	t.Cleanup(func() {
		for _, l := range ls {
			closeLog(t, l)
		}
	})
	return ls
}

// follower is a copy that follows one leader after the other.
type follower struct {
	fsys    *disktest.Sim
	clk     *clocktest.Fake
	leaders []*Log
	at      int // leader it follows
	l       *Log
	patient bool  // what fails is tried again
	visible int64 // it knows of that high watermark
}

func (f *follower) open() (err error) {
	f.l, err = Open(complete(Options{FS: f.fsys, Dir: testDir, Topic: "t", Clock: f.clk, Cache: testCache, SegmentBytes: scriptSegmentBytes, Copied: true}))
	return err
}

// try runs a step, again and again if f is patient.
func (f *follower) try(step func() error) (err error) {
	const triesMax = 6
	for range triesMax {
		if err = step(); err == nil || !f.patient {
			break
		}
		if errors.Is(err, model.ErrLogPoisoned) {
			f.clk.Advance(poisonCooldown)
		}
	}
	return err
}

func (f *follower) follow(leader *Log) error {
	for done := false; !done; {
		err := f.try(func() (err error) { done, err = catchUp(leader, f.l, 400); return err })
		if err != nil {
			return err
		}
	}
	f.l.Advance(leader.HighWatermark())
	f.visible = f.l.HighWatermark()
	return nil
}

func (f *follower) run() error {
	if err := f.try(f.open); err != nil {
		return err
	}
	for i, leader := range f.leaders {
		f.at = i
		if err := f.follow(leader); err != nil {
			return fmt.Errorf("leader %d: %w", i, err)
		}
		if i == 1 { // part of it ages out
			if err := f.try(func() error { return f.l.DropBefore(15) }); err != nil {
				return err
			}
		}
		if err := f.l.Close(); err != nil && !f.patient {
			return err
		}
		if err := f.try(f.open); err != nil {
			return err
		}
	}
	return f.l.Close()
}

// check opens what is left of a copy. Whatever is visible was committed, and it comes to where its
// leader is without a cut below that.
func (f *follower) check(t *testing.T, fsys *disktest.Sim) {
	t.Helper()
	c := &follower{fsys: fsys, clk: f.clk}
	if err := c.open(); err != nil {
		t.Fatalf("reopen: %v", err)
	}
	if c.l.End() < f.visible {
		t.Fatalf("end %d, visible was %d", c.l.End(), f.visible)
	}
	leader := f.leaders[f.at]
	for o := c.l.OldestOffset(); o < c.l.HighWatermark(); o++ {
		s, err := c.l.Read(o)
		if errors.Is(err, model.ErrDamaged) && o < leader.OldestOffset() && o >= f.leaders[1].End() {
			continue // between what it had and where its leader begins
		}
		if err != nil {
			t.Fatalf("read %d: %v", o, err)
		}
		checkStored(t, s, o, scriptRecordBytes)
	}
	if err := c.follow(leader); err != nil {
		t.Fatalf("follow: %v", err)
	}
	h := leader.HighWatermark()
	if c.l.HighWatermark() != h || c.l.LogEnd() != leader.LogEnd() {
		t.Fatalf("H=%d at %+v, leader H=%d at %+v", c.l.HighWatermark(), c.l.LogEnd(), h, leader.LogEnd())
	}
	checkRange(t, c.l, max(c.l.OldestOffset(), leader.OldestOffset()), h, scriptRecordBytes)
	closeLog(t, c.l)
}

// RS-4: a power cut at any I/O call of Take, Cut and DropBefore leaves a log that can follow.
func TestRS4CrashOfACopyAtEveryCall(t *testing.T) {
	ls := leaders(t)
	var f *follower
	testutil.CrashPoints(t, func() *disktest.Sim { return newVolume(7) },
		func(s *disktest.Sim) error {
			f = &follower{fsys: s, clk: clocktest.NewFake(start), leaders: ls}
			return f.run()
		},
		func(crashed *disktest.Sim, _ int) { f.check(t, crashed) })
}

// RS-4: whatever call fails once, the copy comes to where its leaders are, and stays so after a
// power cut.
func TestRS4FailEveryCallOfACopy(t *testing.T) {
	ls := leaders(t)
	for _, rule := range []disktest.Rule{
		{Op: disktest.OpWrite}, {Op: disktest.OpWrite, Short: 40}, {Op: disktest.OpRead}, {Op: disktest.OpTruncate}, {Op: disktest.OpOpen},
		{Op: disktest.OpSync}, {Op: disktest.OpSyncDir}, {Op: disktest.OpOpenDir}, {Op: disktest.OpList}, {Op: disktest.OpRemove}, {Op: disktest.OpMkdir}, {Op: disktest.OpRename},
	} {
		t.Run(fmt.Sprintf("%s-%d", rule.Op, rule.Short), func(t *testing.T) {
			var f *follower
			testutil.FailPoints(t, func() *disktest.Sim { return newVolume(3) }, rule,
				func(s *disktest.Sim) error {
					f = &follower{fsys: s, clk: clocktest.NewFake(start), leaders: ls, patient: true}
					return f.run()
				},
				func(s *disktest.Sim, k int, failed error) {
					if failed != nil {
						t.Fatalf("the copy did not recover: %v", failed)
					}
					f.check(t, s.Crash(int64(k)))
				})
		})
	}
}

// RS-2: a power cut at any I/O call of Append loses nothing that it confirmed, and shows
// nothing of the last one.
func TestRS2CrashOfAppendAtEveryCall(t *testing.T) {
	var acked, last int64
	testutil.CrashPoints(t, func() *disktest.Sim { return newVolume(5) },
		func(s *disktest.Sim) error {
			acked, last = 0, 0
			f := &follower{fsys: s, clk: clocktest.NewFake(start)}
			if err := f.open(); err != nil {
				return err
			}
			for i, n := range []int{1, 5, 9, 1, 12, 2} {
				if i%3 == 0 {
					f.l.Begin(uint64(i), true)
				}
				if _, err := f.l.Append(records(acked, n, scriptRecordBytes)); err != nil {
					return err
				}
				acked, last = acked+int64(n), acked
				f.l.Advance(acked - int64(i%2)*int64(n))
				f.l.Advance(acked)
			}
			return nil
		},
		func(crashed *disktest.Sim, _ int) {
			l := openCopied(t, crashed)
			if h := l.HighWatermark(); l.End() < acked || h < last || h > acked {
				t.Fatalf("H=%d, end %d; the last append was %d to %d", h, l.End(), last, acked)
			}
			l.Advance(l.End())
			checkRange(t, l, 0, l.End(), scriptRecordBytes)
			closeLog(t, l)
		})
}
