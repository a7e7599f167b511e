package ingress

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// slowCommits makes each commit of the node take d.
func slowCommits(n *node, d time.Duration) {
	n.set(func(n *node) {
		n.block = func(ctx context.Context, _ string, _ int) { clock.Sleep(ctx, clock.Real(), d) }
	})
}

func keyedBatch(n int) []Message {
	ms := make([]Message, n)
	for i := range ms {
		ms[i] = Message{Content: model.Content{Key: text("%d", i), Payload: text("m")}, Partition: AnyPartition}
	}
	return ms
}

func TestDSP11ProducersWaitForCommitsAndAQuietTopicDoesNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("busy", idA, 3)
		w.create("quiet", idB, 1)
		slowCommits(w.node(self), 100*time.Millisecond)
		in := mustOpen(t, w.options(disktest.NewSim(1), clock.Real()))
		defer mustClose(t, in)
		const producers, each = 40, 5
		var all sync.WaitGroup
		for range producers {
			all.Go(func() {
				for range each {
					if err := in.AcceptMany(t.Context(), "busy", keyedBatch(1000)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		for range 5 {
			after(110 * time.Millisecond)
			if n := in.Pending()[idA]; n == 0 || n > admitRecords+1000 || in.admission.throttled() == 0 {
				t.Errorf("%d records are pending and %d produces wait", n, in.admission.throttled())
			}
			began := time.Now()
			mustAccept(t, in, "quiet", Message{Content: model.Content{Payload: text("q")}, Partition: AnyPartition})
			if d := time.Since(began); d != 0 {
				t.Errorf("a produce to the quiet topic waited %v", d)
			}
		}
		all.Wait()
		after(time.Second)
		if got := w.all(); got["m"] != producers*each*1000 || got["q"] != 5 {
			t.Errorf("stored %v", got)
		}
		if a := in.admission; len(a.accounts) != 0 || a.total != 0 || a.active != 0 {
			t.Errorf("at rest: %d accounts, load %d, %d active", len(a.accounts), a.total, a.active)
		}
	})
}

func TestDSP11PastTheWindowAProduceIsRejectedAfterItsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, topic := newAdmission(clock.Real(), admitBytesMax), identity{"t", idA}
		admit := func(records int64) (*ticket, time.Duration, error) {
			began := time.Now()
			tk, err := a.admit(t.Context(), topic, amount{records: records}, false)
			return tk, time.Since(began), err
		}
		first, _, _ := admit(admitRecords - 1)
		last, waited, err := admit(1)
		if err != nil || waited != 0 {
			t.Fatalf("at the bound: %v after %v", err, waited)
		}
		if _, waited, err := admit(1); !errors.Is(err, model.ErrOverloaded) || waited != admitWaitMax {
			t.Fatalf("past the bound: %v after %v", err, waited)
		}
		a.release(first)
		a.release(last)
		if len(a.accounts) != 0 || a.throttled() != 0 {
			t.Errorf("%d accounts and %d waiters are left", len(a.accounts), a.throttled())
		}
	})
}

func TestDSP11ProducesToUnavailablePartitionsHoldUpTheirOwnTopicOnly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newAdmission(clock.Real(), admitBytesMax)
		for i := range 2 {
			if _, err := a.admit(t.Context(), identity{fmt.Sprint("down", i), idA}, amount{records: admitRecords}, true); err != nil {
				t.Fatal(err)
			}
		}
		began := time.Now()
		if _, err := a.admit(t.Context(), identity{"healthy", idB}, amount{records: 1}, true); err != nil || time.Since(began) != admitHoldMax {
			t.Errorf("%v after %v", err, time.Since(began))
		}
		if _, err := a.admit(t.Context(), identity{"down0", idA}, amount{records: 1}, true); !errors.Is(err, model.ErrOverloaded) {
			t.Errorf("one more produce to a topic whose share is stalled: %v", err)
		}
	})
}

// Commits that handle 5,000 records a second would take over 3 s with the whole window in flight.
func TestDSP11SlowCommitsShrinkTheShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, partition := newAdmission(clock.Real(), admitBytesMax), make(chan struct{}, 1)
		var all sync.WaitGroup
		var late atomic.Int64
		for began := time.Now(); time.Since(began) < time.Second; after(20 * time.Millisecond) {
			all.Go(func() {
				for time.Since(began) < time.Minute {
					tk, err := a.admit(t.Context(), identity{"t", idA}, amount{records: 1000}, true)
					if err != nil {
						continue
					}
					admitted := time.Now()
					partition <- struct{}{}
					time.Sleep(200 * time.Millisecond)
					<-partition
					if time.Since(admitted) > directMax && admitted.Sub(began) > 10*time.Second {
						late.Add(1)
					}
					a.release(tk)
				}
			})
		}
		all.Wait()
		if n := late.Load(); n > 0 {
			t.Errorf("%d commits took longer than %v after the first 10 s", n, directMax)
		}
	})
}

// During an outage producers are not slowed, and memory stays within a small pool although every
// record is a run of its own. Afterwards producers go on while the backlog shrinks.
func TestDSP11AnOutageSlowsNobodyAndItsBacklogDrainsUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 3)
		w.create("other", idB, 1)
		unowned := func(is bool) {
			for p := range 3 {
				w.setUnowned("t", p, is)
			}
		}
		unowned(true)
		o := w.options(disktest.NewSim(1), clock.Real())
		o.Memory = memory.NewPool("dispatch", 1<<20)
		in := mustOpen(t, o)
		defer mustClose(t, in)
		backlog := 8 * in.disp.sched.bounds.runs
		for i := range backlog {
			mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("m")}, Partition: AnyPartition})
			if i%500 == 0 {
				after(time.Second)
			}
		}
		mustAccept(t, in, "other", Message{Content: model.Content{Payload: text("o")}, Partition: AnyPartition})
		after(3 * time.Second)
		if used := o.Memory.Used(); used == 0 || used > o.Memory.Size() || w.all()["o"] != 1 || in.Pending()[idA] != int64(backlog) {
			t.Fatalf("%d bytes used, stored %v, pending %v of %d", used, w.all(), in.Pending(), backlog)
		}
		slowCommits(w.node(self), 100*time.Millisecond)
		unowned(false)
		for in.Pending()[idA] == int64(backlog) {
			after(10 * time.Millisecond)
		}
		sent := 0
		for ; in.Pending()[idA] > admitRecords+1000 || sent < 50_000; sent += 1000 {
			if err := in.AcceptMany(t.Context(), "t", keyedBatch(1000)); err != nil || sent > 10*backlog {
				t.Fatalf("after %d more messages %d are pending: %v", sent, in.Pending()[idA], err)
			}
		}
		after(10 * time.Second)
		if got := w.all()["m"]; got != backlog+sent || o.Memory.Used() != 0 {
			t.Errorf("%d of %d stored, %d bytes still used", got, backlog+sent, o.Memory.Used())
		}
	})
}

// A backlog that a start finds, with each record for another partition than the one before, and many
// times what the dispatcher's memory holds, goes out in full commits.
func TestDSP12ABacklogLargerThanMemoryIsCommittedInLargeBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, backlog = 3, 60_000
		w := newWorld()
		w.create("t", idA, partitions)
		o := w.options(disktest.NewSim(1), clock.Real())
		o.Memory = memory.NewPool("dispatch", 4<<20)
		in := mustOpen(t, o)
		in.StopDispatch()
		for range backlog {
			mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("m")}, Partition: AnyPartition})
		}
		mustClose(t, in)

		var peak atomic.Int64
		w.node(self).set(func(n *node) {
			n.block = func(ctx context.Context, _ string, _ int) {
				peak.Store(max(peak.Load(), o.Memory.Used()))
				clock.Sleep(ctx, clock.Real(), 10*time.Millisecond)
			}
		})
		o.Placement = withoutFind{w}
		in = mustOpen(t, o)
		defer mustClose(t, in)
		after(time.Second)
		if got, commits := w.all()["m"], w.node(self).commits; got != backlog || commits > backlog/500 || peak.Load() > o.Memory.Size() {
			t.Errorf("%d of %d records in %d commits, with %d bytes in memory", got, backlog, commits, peak.Load())
		}
	})
}

// withoutFind places partitions at owners that search nothing: the search of node is quadratic.
type withoutFind struct{ *world }

type findsNothing struct{ *node }

func (w withoutFind) Leader(topic string, partition int) (commit.Leader, string, bool, error) {
	o, node, alive, err := w.world.owner(topic, partition)
	return commit.Local(findsNothing{o}), node, alive, err
}

func (findsNothing) Find(_ context.Context, _ string, _ int, sources []model.DedupID, _ int64) ([]int64, error) {
	offsets := make([]int64, len(sources))
	for i := range offsets {
		offsets[i] = model.NotStored
	}
	return offsets, nil
}

// Commits to the other partitions must not make the records of one without an owner count against the topic.
func TestDSP11OnePartitionWithoutAnOwnerSlowsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds = 200 // the waiting records are two windows
		w := newWorld()
		w.create("t", idA, 6)
		w.setUnowned("t", 0, true)
		o := w.options(disktest.NewSim(1), clock.Real())
		o.Placement = withoutFind{w}
		in := mustOpen(t, o)
		defer mustClose(t, in)
		for i := range rounds {
			began := time.Now()
			if err := in.AcceptMany(t.Context(), "t", keyedBatch(1000)); err != nil || time.Since(began) != 0 {
				t.Fatalf("batch %d, with %d pending: %v after %v", i, in.Pending()[idA], err, time.Since(began))
			}
			after(100 * time.Millisecond)
		}
		w.setUnowned("t", 0, false)
		after(10 * time.Second)
		if got := w.all()["m"]; got != rounds*1000 || len(in.Pending()) != 0 {
			t.Errorf("%d stored, pending %v", got, in.Pending())
		}
	})
}

// Batches with idempotency keys wait for a partition whose owner is down, and are sent again and again.
func TestP15ProducesThatWaitForADeadOwnerDoNotHoldUpTheWAL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 1)
		w.own("t", 0, "n1")
		w.node("n1").set(func(n *node) { n.alive = false })
		in := mustOpen(t, w.options(disktest.NewSim(1), clock.Real()))
		defer mustClose(t, in)
		ctx, stop := context.WithCancel(t.Context())
		var all sync.WaitGroup
		defer all.Wait()
		defer stop()
		for range 8 {
			after(300 * time.Millisecond)
			all.Go(func() {
				ms := keyedBatch(1000)
				for i := range ms {
					ms[i].IdempotencyKey = fmt.Sprint(i)
				}
				for clock.Sleep(ctx, clock.Real(), 10*time.Millisecond) {
					if err := in.AcceptMany(ctx, "t", ms); err == nil {
						t.Error("a batch with keys was accepted without its partition")
					}
				}
			})
		}
		for i := range 60 {
			after(time.Second)
			began := time.Now()
			if err := in.Accept(t.Context(), "t", Message{Content: model.Content{Payload: text("m")}, Partition: AnyPartition}); err != nil || time.Since(began) != 0 {
				t.Fatalf("produce %d: %v after %v", i, err, time.Since(began))
			}
		}
	})
}
