package broker

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// advance moves the clock in steps until cond holds.
func (r *rig) advance(step time.Duration, cond func() bool, what string) {
	r.t.Helper()
	testutil.Eventually(r.t, 10*time.Second, func() bool {
		if cond() {
			return true
		}
		r.clk.Advance(step)
		return false
	}, what)
}

func TestIdleLogsAreEvicted(t *testing.T) {
	r := newRig(t)
	v := r.create(view("orders", 2))
	r.commit("orders", 0, "a", "b")
	r.commit("orders", 1, "c")
	r.ack(r.one("orders"))
	leased := r.one("orders")
	r.advance(time.Minute, func() bool { return r.b.openLogs.Load() == 0 }, "idle logs to close")
	if idle := r.clk.Now().Sub(start); idle < idleEviction {
		t.Errorf("closed after %v, want at least %v", idle, idleEviction)
	}
	r.visited()
	if got := promtest.ToFloat64(r.b.metrics.evicted); got != 2 {
		t.Errorf("counted %v evictions, want 2", got)
	}
	st, err := r.b.Describe(v, 0)
	if err != nil || st.HighWatermark != 2 {
		t.Errorf("describe of the closed partition: %+v %v", st, err)
	}
	if r.b.openLogs.Load() != 0 {
		t.Error("describe opened a log")
	}
	wantErr(t, r.settle(leased, model.Ack), model.ErrNoLease)
	if ds := r.consume("orders", 10); len(ds) != 2 {
		t.Fatalf("%d messages after the eviction, want the 2 that were not acked", len(ds))
	}
}

func TestEvictionSparesLogsWithLeases(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1, func(v *model.TopicView) { v.VisibilityTimeoutMS = 6 * 3_600_000 }))
	r.commit("orders", 0, "a")
	d := r.one("orders")
	for range 8 {
		r.clk.Advance(10 * time.Minute)
		testutil.Eventually(t, 10*time.Second, func() bool { return r.clk.Timers() >= 1 }, "the maintenance to go round")
	}
	if n := r.b.openLogs.Load(); n != 1 {
		t.Fatalf("%d logs open, want the one with a lease out", n)
	}
	r.ack(d)
}

func TestEvictionWithoutColdWalkKeepsWhatRetentionMustSee(t *testing.T) {
	r := newRig(t, func(o *Options) { o.ColdWalk = 0 })
	r.create(view("expiring", 1, func(v *model.TopicView) { v.RetentionMS = 100 * 3_600_000 }))
	r.create(view("forever", 1))
	r.commit("expiring", 0, "a")
	r.commit("forever", 0, "a")
	r.advance(time.Minute, func() bool { return r.b.entry("forever").slot(0).part.Load() == nil }, "the log without retention to close")
	if r.b.entry("expiring").slot(0).part.Load() == nil {
		t.Fatal("closed a log that only a round can sweep")
	}
}

func TestRetentionOfOpenLogs(t *testing.T) {
	r := newRig(t)
	v := r.create(view("orders", 1, func(v *model.TopicView) { v.RetentionMS = 3_600_000 }))
	r.commit("orders", 0, "a", "b")
	r.advance(10*time.Minute, func() bool {
		st, err := r.b.Describe(v, 0)
		return err == nil && st.OldestOffset == 2
	}, "retention to delete the idle segment")
}

func TestRetentionChangeReachesTheOpenLog(t *testing.T) {
	r := newRig(t, func(o *Options) { o.IdleEviction = 0 })
	v := r.create(view("orders", 1))
	r.commit("orders", 0, "a", "b")
	pt := r.b.entry("orders").slot(0).part.Load()
	r.clk.Advance(2 * time.Hour)
	if err := pt.Sweep(r.clk.Now()); err != nil || pt.Log().OldestOffset() != 0 {
		t.Fatalf("swept a log kept forever: oldest %d, %v", pt.Log().OldestOffset(), err)
	}
	changed := *v
	changed.RetentionMS = 3_600_000
	r.create(&changed)
	r.advance(time.Minute, func() bool { return pt.Log().OldestOffset() == 2 }, "the changed retention to be applied")
}

// visited waits until no visit of the maintenance is under way.
func (r *rig) visited() {
	r.t.Helper()
	testutil.Eventually(r.t, 10*time.Second, func() bool { return len(r.b.maintenance.slots) == 0 }, "the maintenance's visits to end")
}

func TestColdWalkSweepsClosedPartitions(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 2, func(v *model.TopicView) { v.RetentionMS = 3_600_000; v.Owners[1] = "n2" }))
	r.create(view("forever", 1))
	r.commit("orders", 0, "a", "b")
	r.commit("forever", 0, "a")
	r.reopen()
	r.clk.Advance(3 * time.Hour)
	r.b.maintenance.coldWalk(r.clk.Now())
	r.visited()
	v, _ := r.topic.Topic("orders")
	if st, err := r.b.Describe(v, 0); err != nil || st.OldestOffset != 2 || st.HighWatermark != 2 {
		t.Fatalf("after the walk: %+v %v", st, err)
	}
	if n := r.b.openLogs.Load(); n != 0 {
		t.Errorf("%d logs left open by the walk", n)
	}
	if got := promtest.ToFloat64(r.b.metrics.coldSwept); got != 1 {
		t.Errorf("counted %v, want 1", got)
	}
}

// A node that does not know what the cluster has decided since deletes nothing: the
// retention may have been raised.
func TestRET2NothingExpiresOnAReplicaThatIsBehind(t *testing.T) {
	var behind atomic.Bool
	r := newRig(t, func(o *Options) {
		o.Current = func() error {
			if behind.Load() {
				return model.ErrUnavailable
			}
			return nil
		}
	})
	hour := func(v *model.TopicView) { v.RetentionMS = 3_600_000 }
	open, closed := r.create(view("open", 1, hour)), r.create(view("closed", 1, hour))
	r.commit("open", 0, "a")
	r.commit("closed", 0, "a")
	if ok, err := r.b.closeIdle(r.b.entry("closed"), r.b.entry("closed").slot(0), r.b.now()); !ok || err != nil {
		t.Fatal(ok, err)
	}
	oldest := func(v *model.TopicView) int64 {
		st, err := r.b.Describe(v, 0)
		if err != nil {
			t.Fatal(err)
		}
		return st.OldestOffset
	}
	behind.Store(true)
	r.clk.Advance(3 * time.Hour)
	now := r.clk.Now()
	r.b.maintenance.round(now)
	r.b.maintenance.coldWalk(now)
	r.visited()
	if a, b := oldest(open), oldest(closed); a != 0 || b != 0 {
		t.Fatalf("deleted up to %d and %d by a setting that may be old", a, b)
	}
	behind.Store(false)
	r.b.maintenance.round(now)
	r.b.maintenance.coldWalk(now)
	r.visited()
	if a, b := oldest(open), oldest(closed); a != 1 || b != 1 {
		t.Fatalf("oldest offsets %d and %d, want 1", a, b)
	}
}

func TestPanicInOnePartitionIsContained(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1))
	k, key := r.b.maintenance, model.PartitionKey{Topic: "orders"}
	for i, rest := range []time.Duration{0, panicBackoff - time.Second, time.Second} {
		r.clk.Advance(rest)
		k.visit(key, func() error { panic("a bug") })
		r.visited()
		if old, now := promtest.ToFloat64(r.b.metrics.coldPanics), promtest.ToFloat64(r.b.metrics.panics); old != now {
			t.Errorf("the deprecated counter is %v, its replacement %v", old, now)
		}
		if got, want := promtest.ToFloat64(r.b.metrics.panics), float64(1+i/2); got != want {
			t.Errorf("after %v: %v panics, want %v", rest, got, want)
		}
	}
	if !strings.Contains(r.log.String(), "retention panicked") {
		t.Error("no error line")
	}
}

func TestDeadTopicsAreForgottenOnceClosed(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1))
	r.commit("orders", 0, "a")
	r.remove("orders")
	r.advance(time.Minute, func() bool { return r.b.entry("orders") == nil }, "the dead entry to go")
	if n := r.b.openLogs.Load(); n != 0 {
		t.Errorf("%d logs open", n)
	}
}

func TestExpirerSleepsWithoutLeases(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1))
	testutil.Eventually(t, 10*time.Second, func() bool { return r.clk.Timers() == 1 }, "the maintenance to be at rest")
	r.commit("orders", 0, "a")
	d := r.one("orders")
	testutil.Eventually(t, 10*time.Second, func() bool { return r.clk.Timers() == 3 }, "the expirer to arm for the lease, and the committer for its count")
	r.ack(d)
	r.advance(time.Second, func() bool { return r.b.expirer.next() == math.MaxInt64 }, "the expirer to find nothing")
	if d, err := r.b.Consume(context.Background(), model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 1}); d != nil || err != nil {
		t.Fatal(d, err)
	}
}

func TestINV7_ExpiredLeasesOfManyPartitionsComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		const topics = 50
		for i := range topics {
			name := fmt.Sprintf("t%d", i)
			r.create(view(name, 1, func(v *model.TopicView) { v.VisibilityTimeoutMS = int64(1000 + 100*i) }))
			r.commit(name, 0, "a")
			r.one(name)
		}
		chs := make([]<-chan polled, topics)
		for i := range topics {
			chs[i] = r.poll(context.Background(), model.ConsumeRequest{Topic: fmt.Sprintf("t%d", i), Partition: -1, Max: 1, Wait: time.Hour})
			r.awaitParked(fmt.Sprintf("t%d", i), 1)
		}
		for i := range topics {
			p := advanceUntil(r, chs[i], 100*time.Millisecond, 200)
			if len(p.ds) != 1 || p.ds[0].Count != 2 {
				t.Fatalf("topic %d: %+v", i, p)
			}
		}
	})
}

func TestINV7_EveryLeaseOfAPartitionExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.create(view("orders", 1))
		r.commit("orders", 0, "a", "b")
		for range 2 {
			r.one("orders")
			r.clk.Advance(10 * time.Second)
		}
		for i, at := range []time.Duration{30 * time.Second, 40 * time.Second} {
			ch := r.poll(context.Background(), model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 1, Wait: time.Hour})
			r.awaitParked("orders", 1)
			p := advanceUntil(r, ch, 500*time.Millisecond, 200)
			if len(p.ds) != 1 || p.ds[0].Offset != int64(i) || p.ds[0].Count != 2 {
				t.Fatalf("lease %d: %+v", i, p)
			}
			if late := r.clk.Now().Sub(start) - at; late < 0 {
				t.Errorf("lease %d ended %v early", i, -late)
			}
		}
	})
}
