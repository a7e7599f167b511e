package partition

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/queue/schedule"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/position"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// scheduleTest runs f with a rig whose goroutines can be waited for.
func scheduleTest(t *testing.T, f func(*testing.T, *rig), tweak ...func(*Options)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		wantErr(t, errors.Join(r.Partition.Close(), r.com.Close()), nil)
		// A flush waits for the committer's timers, so those follow the bubble's clock.
		r.com = position.NewCommitter(position.Options{FS: r.sim, Clock: clock.Real(), Logger: slog.New(slog.DiscardHandler)})
		r.open(tweak...)
		r.sim.SetNow(r.clk.Now)
		f(t, r)
	})
}

func (r *rig) dueIn(d time.Duration, payload string) model.Record {
	return model.Record{Content: model.Content{Payload: []byte(payload), Attrs: model.Attributes(nil).WithDueAt(r.clk.Now().Add(d).UnixMilli())}}
}

func (r *rig) commitRecords(recs ...model.Record) int64 {
	r.t.Helper()
	first, err := r.Commit(r.t.Context(), recs)
	wantErr(r.t, err, nil)
	return first
}

// pass advances the clock and lets the scheduler finish.
func (r *rig) pass(d time.Duration) {
	synctest.Wait()
	r.clk.Advance(d)
	synctest.Wait()
}

// wantDelivered takes and acks all messages, and compares their payloads.
func (r *rig) wantDelivered(want string) (all []model.Delivery) {
	r.t.Helper()
	var got []string
	for ds := r.take(100); len(ds) > 0; ds = r.take(100) {
		for _, d := range ds {
			got, all = append(got, string(d.Payload)), append(all, d)
			wantErr(r.t, r.Settle(r.t.Context(), model.Settlement{Handle: d.Handle}), nil)
		}
	}
	if strings.Join(got, " ") != want {
		r.t.Fatalf("delivered %q, want %q", got, want)
	}
	return all
}

func (r *rig) wantDepth(ready, scheduled int64) {
	r.t.Helper()
	if g := r.Gauges(); g.Ready != ready || g.Scheduled != scheduled || g.EndOpen {
		r.t.Fatalf("ready %d, scheduled %d, unknown %v; want %d, %d", g.Ready, g.Scheduled, g.EndOpen, ready, scheduled)
	}
}

func (r *rig) reopen(tweak ...func(*Options)) {
	r.t.Helper()
	wantErr(r.t, r.queue.Load().tracked.Flush(r.t.Context()), nil)
	wantErr(r.t, r.Partition.Close(), nil)
	synctest.Wait()
	r.open(tweak...)
	synctest.Wait()
}

func TestQ10ReleasedOnceAndNeverEarly(t *testing.T) {
	scheduleTest(t, func(t *testing.T, r *rig) {
		r.commit("a")
		late := r.dueIn(time.Hour, "late")
		late.Attrs = testutil.HeaderAttributes("h", "v").WithDueAt(late.Attrs.DueAt()).WithTTL(5000)
		at := r.commitRecords(late, r.dueIn(time.Minute, "soon"), r.dueIn(-time.Second, "past"))
		r.commit("b")
		r.wantDepth(3, 2)
		r.reopen()
		r.wantDepth(3, 2)
		r.wantDelivered("a past b")
		r.pass(time.Minute - time.Millisecond)
		r.wantDelivered("")
		r.pass(time.Millisecond)
		r.wantDepth(1, 1)
		r.reopen()
		r.wantDelivered("soon")
		wantErr(t, r.Partition.Close(), nil)
		r.pass(59 * time.Minute) // due while closed
		r.open()
		r.pass(0)
		ds := r.take(100)
		d := ds[len(ds)-1]
		if string(d.Payload) != "late" || d.ID != model.DeriveMessageID(model.DedupID{}, "", 0, at) || d.FirstOffset() != at ||
			d.Attrs.ExpiresAt() != late.Attrs.ExpiresAt() || string(d.Attrs.Headers(model.TagHeaders)) != string(late.Attrs.Headers(model.TagHeaders)) {
			t.Errorf("the message changed: %+v", d)
		}
		if r.Log().End() != 7 || !replica.IsSidecar(schedule.StartFile) {
			t.Errorf("the log ends at %d, or the start file is not replicated", r.Log().End())
		}
	})
}

func TestQ10PlainPartitionHasNoSchedule(t *testing.T) {
	scheduleTest(t, func(t *testing.T, r *rig) {
		r.commit("a")
		r.commitRecords(r.dueIn(0, "now"))
		if r.TendSchedule(); r.scheduler.Load() != nil || schedule.Used(r.sim, dir) {
			t.Error("the partition has a schedule")
		}
	})
}

func TestQ11ScheduledMessagesCountAgainstNoCap(t *testing.T) {
	scheduleTest(t, func(t *testing.T, r *rig) {
		for i := range 50 {
			r.commitRecords(r.dueIn(time.Hour, "hidden"), r.dueIn(0, fmt.Sprint(i%10)))
		}
		if g := r.Gauges(); g.Gaps != 0 || g.FirstReady != 1 {
			t.Errorf("%d gaps, first ready %d", g.Gaps, g.FirstReady)
		}
		page, err := r.Peek(t.Context(), model.PeekRequest{Limit: 3, Bytes: model.PeekBytesMax})
		if err != nil || len(page.Messages) != 3 || page.Messages[2].Offset != 5 {
			t.Errorf("peek: %+v, %v", page, err)
		}
		for range 50 {
			d := r.take(1)[0]
			wantErr(t, r.Settle(t.Context(), model.Settlement{Handle: d.Handle}), nil)
		}
		r.wantDepth(0, 50)
		if closed, _ := r.CloseIdle(func() bool { return false }, func(Gauges) {}); closed {
			t.Error("closed as idle")
		}
		_, err = r.Seek(t.Context(), model.TimeOldest)
		wantErr(t, err, nil)
		r.pass(0)
		r.wantDepth(50, 50)
	}, func(o *Options) { o.Caps.MaxInFlight, o.Caps.MaxAckedAhead = 1, 2 })
}

func TestQ10ReadersPassOverHiddenRecords(t *testing.T) {
	scheduleTest(t, func(t *testing.T, r *rig) {
		h := r.dueIn(time.Hour, "hidden")
		r.commitRecords(h, h, h, r.dueIn(0, "a"), h, r.dueIn(0, "b"), h)
		if m, ok, err := r.Read(0); !ok || m.Offset != 3 {
			t.Errorf("Read(0) = %+v, %v", m, err)
		}
		if _, ok, err := r.Read(6); ok || err != nil {
			t.Errorf("Read(6) = %v, %v", ok, err)
		}
		if page, _ := r.Peek(t.Context(), model.PeekRequest{Replay: 10}); len(page.Messages) != 2 {
			t.Errorf("replay: %+v", page)
		}
		if s, _ := r.Slab(nil, 0, commitlog.SlabLimit{MaxRecords: 1}); len(s.Records) != 0 || s.Next != 3 {
			t.Errorf("slab: %+v", s)
		}
		if s, _ := r.Slab(nil, 0, commitlog.SlabLimit{MaxRecords: 10}); len(s.Records) != 2 || s.Next != 7 || s.Skipped != 0 {
			t.Errorf("slab: %+v", s)
		}
		wantErr(t, r.withTable(t.Context(), func(t *lease.Table) { t.Restart(0) }), nil) // the table forgets them
		r.wantDelivered("a b")
	})
}

func TestQ10aTopicDelayKeepsTheOrder(t *testing.T) {
	var delay atomic.Int64
	ordered := func(o *Options) { o.Delay = func() (int64, bool) { return delay.Load(), true } }
	scheduleTest(t, func(t *testing.T, r *rig) {
		delay.Store(60_000)
		first := r.commit("a", "b")
		delay.Store(1000)
		r.commit("c")
		r.commitRecords(r.dueIn(0, "own"))
		delay.Store(0)
		r.reopen(ordered)
		r.commit("d")
		r.pass(59 * time.Second)
		r.wantDelivered("own")
		r.pass(time.Second)
		if ds := r.wantDelivered("a b c d"); ds[1].FirstOffset() != first+1 {
			t.Errorf("first offset %d", ds[1].FirstOffset())
		}
		r.commit("e")
		r.wantDelivered("e")
	}, ordered)
}

func TestQ11RetentionKeepsOnlyWhatIsNotDue(t *testing.T) {
	small := func(o *Options) {
		o.Log.SegmentBytes, o.Log.Retention = 1000, func() time.Duration { return time.Hour }
	}
	scheduleTest(t, func(t *testing.T, r *rig) {
		at := r.commitRecords(r.dueIn(1000*time.Hour, "far"))
		for range 10 {
			r.commit(strings.Repeat("x", 600))
		}
		r.pass(2 * time.Hour)
		wantErr(t, r.Sweep(r.clk.Now()), nil)
		_, err := r.Purge(t.Context(), model.PurgeRequest{Storage: true}, func() int64 { return math.MaxInt64 })
		if err != nil || r.Log().OldestOffset() != 0 {
			t.Fatalf("the log begins at %d: %v", r.Log().OldestOffset(), err)
		}
		for range 3 { // carried once only, because it then keeps nothing else
			r.TendSchedule()
			r.pass(2 * time.Hour)
			if st := r.Log().Stats(); st.OldestOffset != 11 || st.HighWatermark != 12 {
				t.Fatalf("the log holds %d to %d", st.OldestOffset, st.HighWatermark)
			}
		}
		r.reopen(small)
		r.pass(992 * time.Hour)
		if d := r.wantDelivered("far")[0]; d.ID != model.DeriveMessageID(model.DedupID{}, "", 0, at) {
			t.Errorf("id %s", d.ID)
		}
	}, small)
}

func TestQ41PurgeDropsScheduledMessagesForGood(t *testing.T) {
	scheduleTest(t, func(t *testing.T, r *rig) {
		r.commitRecords(r.dueIn(time.Minute, "a"), r.dueIn(time.Minute, "b"))
		if n, err := r.purgeScheduled(t.Context()); n != 2 || err != nil {
			t.Fatal(n, err)
		}
		r.commitRecords(r.dueIn(time.Minute, "c"))
		r.reopen()
		if got, _ := r.scheduledOffsets(t.Context(), 0, 10); !slices.Equal(got, []int64{3}) {
			t.Errorf("scheduled: %v", got)
		}
		r.pass(time.Minute)
		r.wantDelivered("c")
	})
}

// Whichever write or sync fails, and whether or not the process then restarts, an accepted message is stored as a
// visible record exactly once.
func TestQ10ReleasedOnceWhateverFails(t *testing.T) {
	for _, op := range []disktest.Op{disktest.OpWrite, disktest.OpSync} {
		for n := range 16 {
			scheduleTest(t, func(t *testing.T, r *rig) {
				r.sim.Fail(disktest.Rule{Op: op, N: 1 + n/2})
				_, err := r.Commit(t.Context(), []model.Record{r.dueIn(time.Second, "a"), r.dueIn(2*time.Second, "b")})
				for i := range 20 {
					if r.pass(time.Second); i == 1 && n%2 == 1 {
						_ = r.Partition.Close()
						r.sim.ClearRules()
						r.open()
					}
				}
				page, _ := r.Peek(t.Context(), model.PeekRequest{Replay: 10})
				if got := len(page.Messages); got != 2 && (err == nil || got != 0) {
					t.Errorf("%v %d: %d messages after %v", op, n, got, err)
				}
			})
		}
	}
}

// A new leader's partition is open before its replication has begun.
func TestQ10NothingIsReleasedBeforeThePartitionIsInstalled(t *testing.T) {
	scheduleTest(t, func(t *testing.T, r *rig) {
		r.commitRecords(r.dueIn(time.Second, "a"))
		installed := make(chan struct{})
		r.reopen(func(o *Options) { o.Installed = installed })
		if r.pass(time.Minute); r.Log().End() != 1 {
			t.Fatal("released")
		}
		close(installed)
		r.pass(0)
		r.wantDelivered("a")
	})
}
