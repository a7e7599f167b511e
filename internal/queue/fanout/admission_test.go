package fanout

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/testing/clocktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// smallPool has room for a few hundred records.
const smallPool = 600 << 10

// heldOwner calls hold before each commit.
type heldOwner struct {
	*owners
	hold func(topic string, recs []model.Record)
}

func (o heldOwner) Leader(string, int) (commit.Leader, string, bool, error) {
	return commit.Local(o), node, true, nil
}

func (o heldOwner) Commit(ctx context.Context, topic string, p int, recs []model.Record) (int64, error) {
	o.hold(topic, recs)
	return o.owners.Commit(ctx, topic, p, recs)
}

// family makes the parent p with a backlog of so many keys in each partition for each child, and returns the keys.
// No cursor runs until startWith.
func (r *rig) family(partitions, each int, children ...string) (keys []string) {
	must(r.t, r.e.Close())
	r.topic("p", partitions)
	for _, child := range children {
		r.topic(child, 3)
		r.attach("p", child, 0)
	}
	for p := range partitions {
		some := numbered(fmt.Sprint("k", p, "-"), each)
		r.commit("p", p, some...)
		keys = append(keys, some...)
	}
	return keys
}

func (r *rig) startWith(pool *memory.Pool, hold func(topic string, recs []model.Record)) {
	o := r.e.opts
	o.Memory, o.Placement = pool, heldOwner{&r.own, hold}
	var err error
	r.e, err = Open(o)
	must(r.t, err)
}

// The clock stands still, so no batch becomes overdue.
func TestFO18CursorsShareThePool(t *testing.T) {
	for name, pool := range map[string]*memory.Pool{"small": memory.NewPool("fanout", smallPool), "smaller than a record": memory.NewPool("fanout", 1)} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			children, each := numbered("c", 10), int(min(pool.Size()+2, 500))
			keys := r.family(2, each, children...)
			limit := max(pool.Size(), batchMemory(1, 100))
			var copied atomic.Int64
			r.startWith(pool, func(_ string, recs []model.Record) {
				if used := pool.Used(); used > limit || used < batchMemory(len(recs), 0) {
					t.Errorf("%d bytes are in use during a commit of %d records; the limit is %d", used, len(recs), limit)
				}
				copied.Add(int64(len(recs)))
			})
			testutil.Eventually(t, time.Minute, func() bool {
				return copied.Load() == int64(len(keys)*len(children)) && pool.Used() == 0
			}, "all to be copied and the pool to be empty")
			for _, child := range children {
				r.has(child, keys...)
			}
		})
	}
}

func TestFO18CommitsInFlightAreBounded(t *testing.T) {
	r := newRig(t)
	slots := r.e.local.commits.Size()
	children := numbered("c", int(slots))
	keys := r.family(1, 30, children...)
	var begun atomic.Int64
	resume := make(chan struct{})
	r.startWith(nil, func(string, []model.Record) { begun.Add(1); <-resume })
	testutil.Eventually(t, time.Minute, func() bool {
		return begun.Load() >= slots/3*3 && r.e.local.commits.Waiting() == len(children)-int(slots/3)
	}, "the other cursors to queue")
	if n := begun.Load(); n > slots {
		t.Errorf("%d commits in flight, want %d at most", n, slots)
	}
	close(resume)
	for _, child := range children {
		r.has(child, keys...)
	}
}

func TestFO19StalledChildrenDoNotStarveOthers(t *testing.T) {
	for _, fault := range []string{"fail", "hang"} {
		t.Run(fault, func(t *testing.T) {
			r := newRig(t)
			stalled := numbered("stalled", 10)
			keys := r.family(4, 300, append(stalled, "healthy")...)
			setFailing := func(err error) {
				for _, child := range stalled {
					r.own.failing(model.PartitionKey{Topic: child, Partition: 1}, err)
				}
			}
			resume := make(chan struct{})
			repair := sync.OnceFunc(func() { setFailing(nil); close(resume) })
			defer repair()
			if fault == "fail" {
				setFailing(errors.New("owner is down"))
			}
			pool := memory.NewPool("fanout", smallPool)
			r.startWith(pool, func(topic string, _ []model.Record) {
				if fault == "hang" && topic != "healthy" {
					<-resume
				}
			})
			r.has("healthy", keys...)
			r.pass(time.Minute)
			more := numbered("more", 300)
			r.commit("p", 0, more...)
			keys = append(keys, more...)
			r.has("healthy", keys...)
			if used := pool.Used(); used > pool.Size() {
				t.Errorf("stalled children hold %d bytes of %d", used, pool.Size())
			}
			if fault == "fail" {
				testutil.Eventually(t, time.Minute, func() bool { return pool.Used() == 0 }, "cursors that back off to hold nothing")
			}
			repair()
			for _, child := range stalled {
				r.has(child, keys...)
			}
			r.pump(func() bool { return pool.Used() == 0 }, "the pool is empty")
		})
	}
}

func TestFO18RemoteChildrenUseThePool(t *testing.T) {
	pool := memory.NewPool("fanout", smallPool)
	var taken atomic.Int64
	west := target(func(keys []string) bool {
		if used := pool.Used(); used > pool.Size() || used < batchMemory(len(keys), 0) {
			t.Errorf("%d bytes of %d are in use during a request of %d records", used, pool.Size(), len(keys))
		}
		return taken.Add(int64(len(keys))) > 0
	})
	r := newRig(t, withRemote(west), func(r *rig) { r.opt.Memory = pool })
	r.topic("p", 1)
	r.commit("p", 0, numbered("k", 2000)...)
	r.attachRemote()
	r.caughtUp("p", "c")
	if taken.Load() != 2000 || pool.Used() != 0 {
		t.Errorf("%d records sent and %d bytes in use, want 2000 and 0", taken.Load(), pool.Used())
	}
}

func TestCancelledAdmissionHoldsNothing(t *testing.T) {
	pool := memory.NewPool("fanout", smallPool)
	a, _ := newAdmissions(pool, clocktest.NewFake(epoch0))
	d := demand{records: DefaultMaxBatchRecords, bytes: DefaultMaxBatchBytes, commits: 3, retry: true}
	first, second := a.admit(t.Context(), "a", d), a.admit(t.Context(), "b", d)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if a.admit(ctx, "c", d) != nil {
		t.Fatal("a third batch was admitted")
	}
	first.release()
	second.release()
	if a.admit(ctx, "c", d) != nil {
		t.Fatal("a stopped cursor was admitted")
	}
	if n := pool.Used() + a.active.Used() + a.commits.Used() + a.retries.Used(); n != 0 || len(a.children) != 0 {
		t.Errorf("%d are held by %d children", n, len(a.children))
	}
}
