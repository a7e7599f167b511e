package partition

import (
	"context"
	"fmt"
	"math"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/dedup"
	"github.com/narad-mq/narad/internal/queue/schedule"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestQ21UnreadableScheduledMessageIsOvertakenOnlyIfUnordered(t *testing.T) {
	for ordered, want := range map[bool][2]string{true: {"a1", "a2 a3"}, false: {"a1 a3", "a2"}} {
		scheduleTest(t, func(t *testing.T, r *rig) {
			r.commitKeyed("a1", "a2", "a3")
			r.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "00000000000000000001.log", Err: syscall.EIO})
			r.pass(time.Minute)
			r.sim.ClearRules()
			r.pass(commitlog.RetryUnreadable - time.Second) // a bad sector is not read again at once
			r.wantDelivered(want[0])
			r.pass(time.Second)
			r.wantDelivered(want[1])
		}, func(o *Options) {
			o.Log.SegmentBytes, o.Log.Cache, o.Caps.Ordered = 1, commitlog.NewCache(1, 0), ordered
			o.Delay = func() (int64, bool) { return time.Minute.Milliseconds(), ordered }
		})
	}
}

// The schedule is built again while a release has messages in hand, and that release then fails.
func TestQ10ReleasedOnceAfterAScratchFileFails(t *testing.T) {
	scheduleTest(t, func(t *testing.T, r *rig) {
		recs := make([]model.Record, 1000)
		for i := range recs {
			recs[i] = r.keyedDueIn(time.Hour, fmt.Sprint(i))
		}
		failed := false
		wantErr(t, r.Partition.Close(), nil)
		r.open(func(o *Options) {
			o.Dedup = dedup.NewBudget(memory.NewPool("dedup", 16<<10), dedup.Scratch{FS: r.sim, Dir: "/keys", Failed: func(error) {}})
			o.Admit = func(int, int) (func(), error) {
				if failed {
					return func() {}, nil
				}
				failed = true
				r.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.keys", N: 1})
				if _, err := r.Find(t.Context(), []model.DedupID{recs[0].DedupID}, 0); err != nil || r.sim.Fired() != 1 {
					t.Errorf("%d reads failed, %v", r.sim.Fired(), err)
				}
				return nil, model.ErrUnavailable
			}
		})
		for i := range recs {
			r.commitRecords(recs[i])
		}
		r.pass(time.Hour)
		r.pass(time.Second)
		r.wantDepth(int64(len(recs)), 0)
	})
}

// betweenReads is a context that calls f whenever a scan asks whether to go on.
type betweenReads struct {
	context.Context
	f func()
}

func (c betweenReads) Err() error { c.f(); return nil }

// A scratch file fails, which resets the schedule, while another goroutine is reading the log into it.
func TestQ10ResetDuringAScanLosesNoMessage(t *testing.T) {
	scheduleTest(t, func(t *testing.T, r *rig) {
		const n = scanRecordsMax + 1
		r.commitRecords(slices.Repeat([]model.Record{r.dueIn(time.Hour, "a")}, n)...)
		r.pass(0)
		s, reads := r.scheduler.Load(), 0
		reset := func(state *schedule.Schedule) { state.Reset(state.Start()) }
		s.with(reset)
		wantErr(t, r.scanSchedule(betweenReads{t.Context(), func() {
			if reads++; reads == 2 {
				s.with(reset)
			}
		}}, s), nil)
		if got, err := r.scheduledOffsets(t.Context(), 0, math.MaxInt); len(got) != n || reads < 2 || err != nil {
			t.Errorf("%d of %d messages are scheduled after %d reads, %v", len(got), n, reads, err)
		}
	})
}
