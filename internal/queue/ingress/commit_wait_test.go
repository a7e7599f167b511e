package ingress

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/wal"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// outcomeOf is what a Commit or CommitMany under way will have answered.
type outcomeOf struct {
	places []Position
	err    error
	took   time.Duration
	over   atomic.Bool // last
}

// commitLater starts a produce that waits; its outcome is to be read once the bubble stands still.
func commitLater(ctx context.Context, in *Ingress, topic string, ms ...Message) *outcomeOf {
	o, began := &outcomeOf{}, time.Now()
	go func() {
		o.places, o.err = in.CommitMany(ctx, topic, ms)
		o.took = time.Since(began)
		o.over.Store(true)
	}()
	synctest.Wait()
	return o
}

func (o *outcomeOf) is(t *testing.T, want error, took time.Duration) {
	t.Helper()
	if !o.over.Load() || !errors.Is(o.err, want) || o.took != took {
		t.Fatalf("over: %v, after %v with %v; want %v after %v", o.over.Load(), o.took, o.err, want, took)
	}
}

// takes makes commits to a partition last so long, by a bubble's clock.
func takes(d func(p int) time.Duration) func(context.Context, string, int) {
	return func(ctx context.Context, _ string, p int) { clock.Sleep(ctx, clock.Real(), d(p)) }
}

// nobodyWaits wants nothing left of produces that waited.
func nobodyWaits(t *testing.T, in *Ingress) {
	t.Helper()
	in.waits.mu.Lock()
	defer in.waits.mu.Unlock()
	if n := len(in.waits.claims); n > 0 {
		t.Errorf("%d records are still waited for", n)
	}
}

// foundAt wants each message where its producer was told that it is.
func foundAt(t *testing.T, w *world, topic string, ms []Message, places []Position) {
	t.Helper()
	if len(places) != len(ms) {
		t.Fatalf("%d places for %d messages", len(places), len(ms))
	}
	for i, p := range places {
		if got := w.node(self).stored(topic, p.Partition); p.Offset >= int64(len(got)) || got[p.Offset] != string(ms[i].Payload) {
			t.Fatalf("message %d %q is not at %+v of %q", i, ms[i].Payload, p, got)
		}
	}
}

func TestCommitSaysWhere(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	run(t, w, func(t *testing.T, in *Ingress) {
		for i := range 9 {
			m := Message{Content: model.Content{Payload: text("m%d", i)}, Partition: i % 3}
			p, err := in.Commit(t.Context(), "t", m)
			if want := (Position{i % 3, int64(i / 3)}); err != nil || p != want {
				t.Fatalf("message %d is at %+v, %v; want %+v", i, p, err, want)
			}
			foundAt(t, w, "t", []Message{m}, []Position{p})
		}
		if _, err := in.Commit(t.Context(), "t", Message{Content: model.Content{Payload: text("x")}, Partition: 3}); err == nil || strings.Contains(err.Error(), "message 0") {
			t.Errorf("a partition out of range: %v", err)
		}
		nobodyWaits(t, in)
	})
}

// A batch over several partitions, some of which take their time, answers in its own order.
func TestPB20BatchesWaitAsAWhole(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	w.node(self).block = takes(func(p int) time.Duration { return time.Duration(2-p) * 100 * time.Millisecond })
	run(t, w, func(t *testing.T, in *Ingress) {
		ms := make([]Message, 1000)
		for i := range ms {
			ms[i] = Message{Content: model.Content{Payload: text("m%d", i)}, Partition: i * 7 % 3}
		}
		o := commitLater(bg, in, "t", ms...)
		after(199 * time.Millisecond)
		if o.over.Load() {
			t.Fatal("answered before the last partition has its messages")
		}
		after(time.Millisecond)
		o.is(t, nil, 200*time.Millisecond)
		foundAt(t, w, "t", ms, o.places)
		w.setUnowned("t", 1, true)
		o = commitLater(bg, in, "t", ms...)
		after(commitWaitMax)
		o.is(t, model.ErrCommitUnknown, commitWaitMax)
		nobodyWaits(t, in)
	})
}

// A commit that somebody waits for neither rests nor lingers, whatever others do; and these
// have their turn as well.
func TestWaitedForRecordsLeaveAtOnce(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	w.create("other", idB, 40)
	const commit = 10 * time.Millisecond
	w.node(self).block = takes(func(int) time.Duration { return commit })
	run(t, w, func(t *testing.T, in *Ingress) {
		var load sync.WaitGroup
		load.Go(func() {
			for i := range 600 {
				mustAccept(t, in, "other", Message{Content: model.Content{Payload: text("o%d", i)}, Partition: i % 40})
				clock.Sleep(bg, clock.Real(), time.Millisecond)
			}
		})
		for i := range 40 {
			began := time.Now()
			if _, err := in.Commit(t.Context(), "t", Message{Content: model.Content{Payload: text("m%d", i)}, Partition: i % 3}); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > 2*commit { // at worst a slot has to come free
				t.Fatalf("message %d was committed after %v, and a commit takes %v", i, took, commit)
			}
		}
		if n := len(w.all()) - 40; n < 300 {
			t.Errorf("%d of the 400 others were committed meanwhile", n)
		}
		load.Wait()
	})
}

// P-21: five seconds, to the millisecond; the message is committed all the same later on.
func TestP21NoCommitInTime(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 1)
	w.setUnowned("t", 0, true)
	run(t, w, func(t *testing.T, in *Ingress) {
		late := commitLater(bg, in, "t", Message{Content: model.Content{Payload: text("late")}, Partition: 0})
		after(time.Millisecond)
		intime := commitLater(bg, in, "t", Message{Content: model.Content{Payload: text("in time")}, Partition: 0})
		after(commitWaitMax - 2*time.Millisecond)
		if late.over.Load() {
			t.Fatalf("over after %v: %v", late.took, late.err)
		}
		after(time.Millisecond)
		late.is(t, model.ErrCommitUnknown, commitWaitMax)
		after(time.Millisecond)
		intime.is(t, model.ErrCommitUnknown, commitWaitMax)
		nobodyWaits(t, in)

		soon := commitLater(bg, in, "t", Message{Content: model.Content{Payload: text("soon")}, Partition: 0})
		after(commitWaitMax - 2*unownedRetryMax)
		w.setUnowned("t", 0, false)
		after(2*unownedRetryMax - time.Millisecond)
		if !soon.over.Load() || soon.err != nil {
			t.Fatalf("its partition has an owner again in time: %+v", soon)
		}
		foundAt(t, w, "t", []Message{{Content: model.Content{Payload: text("soon")}}}, soon.places)
		if n := len(w.all()); n != 3 {
			t.Errorf("%d of 3 messages are stored in the end", n)
		}
	})
}

func TestClientThatLeavesFreesWhatWaited(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 1)
	w.setUnowned("t", 0, true)
	run(t, w, func(t *testing.T, in *Ingress) {
		ctx, leave := context.WithCancel(bg)
		o := commitLater(ctx, in, "t", Message{Content: model.Content{Payload: text("a")}, Partition: 0}, Message{Content: model.Content{Payload: text("b")}, Partition: 0})
		leave()
		synctest.Wait()
		o.is(t, context.Canceled, 0)
		nobodyWaits(t, in)
		w.setUnowned("t", 0, false)
		after(2 * unownedRetryMax)
		if n := len(w.all()); n != 2 {
			t.Errorf("%d of 2 messages are stored", n)
		}
	})
}

// A stop tells of what is committed in its grace, and that nobody knows of the rest; then
// nothing is taken that would have to wait.
func TestStopEndsWhoWaits(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	w.setUnowned("t", 1, true)
	w.node(self).block = takes(func(int) time.Duration { return 300 * time.Millisecond })
	run(t, w, func(t *testing.T, in *Ingress) {
		sent := commitLater(bg, in, "t", Message{Content: model.Content{Payload: text("sent")}, Partition: 0})
		waits := commitLater(bg, in, "t", Message{Content: model.Content{Payload: text("waits")}, Partition: 1})
		in.StopDispatch()
		synctest.Wait()
		sent.is(t, nil, 300*time.Millisecond)
		waits.is(t, model.ErrCommitUnknown, 300*time.Millisecond)
		if _, err := in.Commit(t.Context(), "t", Message{Content: model.Content{Payload: text("x")}, Partition: 0}); !errors.Is(err, model.ErrShuttingDown) {
			t.Errorf("after the stop: %v", err)
		}
		mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("late")}, Partition: 0})
		nobodyWaits(t, in)
	})
}

// What becomes durable only once dispatching has stopped is not waited for.
func TestStopEndsWhoStillStores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 3)
		v := &slowVolume{Sim: disktest.NewSim(1), letGo: make(chan struct{})}
		in := mustOpen(t, w.options(v, clock.Real()))
		mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("first")}, Partition: 0})
		after(time.Second)
		v.syncs.Store(1)
		o := commitLater(bg, in, "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0})
		in.StopDispatch()
		close(v.letGo)
		synctest.Wait()
		o.is(t, model.ErrCommitUnknown, 0)
		nobodyWaits(t, in)
		mustClose(t, in)
	})
}

// Who leaves while a copy of its record is on its way into the WAL leaves nothing behind.
func TestLeavingWhileARecordIsAppendedAgain(t *testing.T) {
	w, by := newCommitWaiters(), newWaiter(1)
	w.stored(7, []wal.Entry{&awaited{&record{}, claim{by, 0}}})
	again := w.copied(7, &record{})
	w.end(by, context.Canceled)
	w.stored(9, []wal.Entry{again})
	if len(w.claims) != 0 || by.err != context.Canceled {
		t.Errorf("%d records are waited for, and the producer was told %v", len(w.claims), by.err)
	}
}

// Records that linger go with one that somebody waits for.
func TestWaitedForRecordTakesOthersAlong(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	d := newDesk(t, w)
	d.fresh("t", 0, nil)
	d.fresh("t", 1, nil)
	fs := d.launchAll()
	d.now = d.now.Add(5 * time.Millisecond)
	d.land(fs[1], nil) // the other is under way
	d.fresh("t", 1, nil)
	if n := len(d.launchAll()); n != 0 {
		t.Fatalf("%d commits of what should linger and rest", n)
	}
	r := &record{topic: "t", partition: 1, urgent: true, Record: model.Record{Incarnation: idA}}
	d.s.enqueue(d.s.track.take(), r, d.now)
	if fs := d.launchAll(); len(fs) != 1 || len(fs[0].recs) != 2 {
		t.Errorf("%d commits, want one of both records", len(fs))
	}
}

// P-22: a topic that is deleted, and one that is made again.
func TestP22TopicGoesMeanwhile(t *testing.T) {
	for name, c := range map[string]struct {
		change func(w *world)
		want   error
	}{
		"deleted":   {func(w *world) { w.remove("t") }, model.ErrTopicNotFound},
		"recreated": {func(w *world) { w.remove("t"); w.create("t", idB, 3) }, model.ErrTopicChanged},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			w.create("t", idA, 3)
			w.setUnowned("t", 0, true)
			run(t, w, func(t *testing.T, in *Ingress) {
				o := commitLater(bg, in, "t", Message{Content: model.Content{Payload: text("a")}, Partition: 0}, Message{Content: model.Content{Payload: text("b")}, Partition: 1})
				after(time.Second)
				c.change(w)
				w.setUnowned("t", 0, false)
				after(3 * time.Second)
				if !o.over.Load() || !errors.Is(o.err, c.want) {
					t.Errorf("over: %v, %v; want %v", o.over.Load(), o.err, c.want)
				}
				nobodyWaits(t, in)
			})
		})
	}
}

// The message goes to another partition at once, and its producer learns to which.
func TestCommitElsewhere(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	w.own("t", 0, "n1")
	w.node("n1").set(func(n *node) { n.refuse = refuseAll })
	run(t, w, func(t *testing.T, in *Ingress) {
		mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("first")}, Partition: 1})
		after(time.Second) // committed
		m := Message{Content: model.Content{Payload: text("m")}, Partition: 0}
		p, err := in.Commit(t.Context(), "t", m)
		if want := (Position{1, 1}); err != nil || p != want {
			t.Fatalf("at %+v, %v; want %+v", p, err, want)
		}
		foundAt(t, w, "t", []Message{m}, []Position{p})
	})
}

// Records that memory had no room for, and that are read back, still have somebody who waits.
func TestWaitedForRecordsComeBackFromTheFile(t *testing.T) {
	w := newWorld()
	w.create("t", idA, 3)
	release := make(chan struct{})
	run(t, w, func(t *testing.T, in *Ingress) {
		release = make(chan struct{})
		w.node(self).set(func(n *node) { n.block = func(context.Context, string, int) { <-release } })
		var waiting []*outcomeOf
		var sent [][]Message
		for b := range 80 { // more than the freshQueue holds
			ms := make([]Message, 1000)
			for i := range ms {
				ms[i] = Message{Content: model.Content{Payload: text("%d-%d", b, i)}, Partition: i % 3}
			}
			sent = append(sent, ms)
			waiting = append(waiting, commitLater(bg, in, "t", ms...))
		}
		w.node(self).set(func(n *node) { n.block = nil })
		close(release)
		after(commitWaitMax - time.Millisecond)
		for b, o := range waiting {
			if !o.over.Load() || o.err != nil {
				t.Fatalf("batch %d: over: %v, %v", b, o.over.Load(), o.err)
			}
			if b%10 == 9 {
				foundAt(t, w, "t", sent[b][:10], o.places[:10])
			}
		}
		nobodyWaits(t, in)
	})
}

// Records that are appended to the WAL again have a new seq, and still somebody who waits.
func TestWaitedForRecordsAreAppendedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 1)
		w.create("well", idB, 1)
		w.setUnowned("t", 0, true)
		in := mustOpen(t, smallSegments(w.options(disktest.NewSim(1), clock.Real())))
		defer mustClose(t, in)
		ms := []Message{{Content: model.Content{Payload: text("a")}, Partition: 0}, {Content: model.Content{Payload: text("b")}, Partition: 0}}
		o := commitLater(bg, in, "t", ms...)
		left := commitLater(t.Context(), in, "t", Message{Content: model.Content{Payload: text("c")}, Partition: 0})
		before := in.log.Next()
		const others = 12
		for i := range others {
			mustAccept(t, in, "well", Message{Content: model.Content{Payload: text("w%d%s", i, padding)}, Partition: 0})
			after(250 * time.Millisecond)
		}
		if in.log.Next() == before+others {
			t.Fatal("nothing was appended again")
		}
		if o.over.Load() || left.over.Load() {
			t.Fatalf("over: %+v", o)
		}
		w.setUnowned("t", 0, false)
		after(unownedRetryMax)
		if !o.over.Load() || o.err != nil {
			t.Fatalf("over: %v, %v", o.over.Load(), o.err)
		}
		foundAt(t, w, "t", ms, o.places)
		nobodyWaits(t, in)
	})
}

// withCopies makes a topic with three copies of each partition, of which so many are in sync.
func (w *world) withCopies(name string, inSync ...int) {
	v := &model.TopicView{Topic: model.Topic{Name: name, ID: idA, Partitions: len(inSync), Replicas: 3}}
	for _, n := range inSync {
		s := &model.ReplicaSet{Epoch: 1, Leader: self, Replicas: []string{self, "n1", "n2"}}
		for i := range n {
			s.InSync = append(s.InSync, model.Volume{Node: s.Replicas[i]})
		}
		v.Sets = append(v.Sets, s)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.topics[name] = v
	w.version.Add(1)
}

// P-23: nothing is answered before the copies have it.
func TestP23CopiesAreWaitedFor(t *testing.T) {
	w := newWorld()
	w.withCopies("t", 3, 3, 3)
	w.node(self).block = takes(func(int) time.Duration { return time.Second / 2 })
	run(t, w, func(t *testing.T, in *Ingress) {
		for name, accept := range map[string]func() error{
			"one": func() error {
				return in.Accept(t.Context(), "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0})
			},
			"many": func() error {
				return in.AcceptMany(t.Context(), "t", []Message{{Content: model.Content{Payload: text("m")}, Partition: 1}})
			},
		} {
			began := time.Now()
			if err := accept(); err != nil || time.Since(began) != time.Second/2 {
				t.Errorf("%s: %v after %v, want nil after the half second that a commit takes", name, err, time.Since(began))
			}
		}
		w.setUnowned("t", 0, true)
		w.setUnowned("t", 1, true)
		w.setUnowned("t", 2, true)
		if err := in.Accept(t.Context(), "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0}); !errors.Is(err, model.ErrCommitUnknown) {
			t.Errorf("without a commit: %v", err)
		}
	})
}

// P-24: nothing is stored where nothing can be committed; partitions that can are preferred.
func TestP24TooFewCopiesInSync(t *testing.T) {
	w := newWorld()
	w.withCopies("none", 1, 0, 1)
	w.withCopies("some", 2, 1, 2)
	run(t, w, func(t *testing.T, in *Ingress) {
		m := Message{Content: model.Content{Payload: text("m")}, Partition: AnyPartition}
		_, one := in.Commit(t.Context(), "none", m)
		for i, err := range []error{one, in.Accept(t.Context(), "none", m), in.AcceptMany(t.Context(), "none", []Message{m})} {
			if !errors.Is(err, model.ErrNotEnoughReplicas) {
				t.Errorf("%d: %v", i, err)
			}
		}
		if in.log.Next() != 1 {
			t.Errorf("%d records are in the WAL", in.log.Next()-1)
		}
		for range 20 {
			if p, err := in.Commit(t.Context(), "some", m); err != nil || p.Partition == 1 {
				t.Fatalf("at %+v, %v", p, err)
			}
			after(stickyFor)
		}
		if a, b := len(w.node(self).stored("some", 0)), len(w.node(self).stored("some", 2)); a != b {
			t.Errorf("%d and %d messages in the two that can", a, b)
		}
	})
}

// An owner that has too few copies in sync is passed by at once, and asked again a second later.
func TestP24OwnerWithTooFewCopiesIsPassedBy(t *testing.T) {
	w := newWorld()
	w.withCopies("t", 2, 2, 2)
	lacks := []int{0, 1}
	w.node(self).refuse = func(_ string, p int, _ []model.Record) error {
		if slices.Contains(lacks, p) {
			return fmt.Errorf("t/%d: %w", p, model.ErrNotEnoughReplicas)
		}
		return nil
	}
	run(t, w, func(t *testing.T, in *Ingress) {
		commit := func(want int) {
			t.Helper()
			began := time.Now()
			p, err := in.Commit(t.Context(), "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0})
			if took := time.Since(began); err != nil || p.Partition != want || took != 0 {
				t.Fatalf("in partition %d after %v, %v; want %d at once", p.Partition, took, err, want)
			}
		}
		commit(2)
		commit(2)
		after(failureBackoff)
		commit(2)
		w.node(self).set(func(*node) { lacks = nil })
		after(failureBackoff)
		commit(0)
		commit(0)
	})
}

// What was in the WAL when the power went is committed after the start, whoever waited for it.
func TestCrashBetweenWALAndCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 3)
		release := make(chan struct{})
		w.node(self).set(func(n *node) {
			n.block = func(context.Context, string, int) { <-release }
			n.refuse = func(string, int, []model.Record) error { return errInjected }
		})
		sim := disktest.NewSim(1)
		in := mustOpen(t, w.options(sim, clock.Real()))
		o := commitLater(bg, in, "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0})
		if o.over.Load() {
			t.Fatalf("answered without a commit: %+v", o)
		}
		crashed := sim.Crash(1)
		close(release)
		mustClose(t, in)
		synctest.Wait()
		if !errors.Is(o.err, model.ErrCommitUnknown) {
			t.Errorf("told %v", o.err)
		}
		w.node(self).set(func(n *node) { n.block, n.refuse = nil, nil })
		in = mustOpen(t, w.options(crashed, clock.Real()))
		defer mustClose(t, in)
		after(time.Second)
		if w.all()["m"] != 1 {
			t.Errorf("stored %v after the crash", w.all())
		}
	})
}

// A commit that is late leaves its messages in the WAL, which is enough for a topic with one replica only.
func TestSQS107ALateCommitSaysThatItWasAccepted(t *testing.T) {
	w := newWorld()
	w.create("single", idA, 1)
	w.create("replicated", idB, 1).Replicas = 3
	run(t, w, func(t *testing.T, in *Ingress) {
		for topic, want := range map[string]bool{"single": true, "replicated": false} {
			w.setUnowned(topic, 0, true)
			var id model.MessageID
			o := commitLater(bg, in, topic, Message{Content: model.Content{Payload: text("m")}, ID: &id})
			after(commitWaitMax)
			o.is(t, model.ErrCommitUnknown, commitWaitMax)
			if errors.Is(o.err, ErrAccepted) != want || id.IsZero() || o.err.Error() != errTooLate.Error() {
				t.Errorf("%s: id %v and %v; want accepted: %v", topic, id, o.err, want)
			}
			w.setUnowned(topic, 0, false)
			after(time.Minute)
			foundAt(t, w, topic, []Message{{Content: model.Content{Payload: text("m")}}}, []Position{{}})
		}
	})
}
