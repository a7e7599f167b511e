package nodes

import (
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/queue/redrive"
)

// redriver runs a task on the topic "dead". It stands in for the Raft leader.
type redriver struct {
	*world
	engines map[*node]*redrive.Engine
	fault   func() (before, after error) // of a step; called under world.mu
}

func (r *redriver) CaughtUp() bool { return true }

func (r *redriver) ListTopics(string, int) ([]*model.TopicView, bool) {
	v, _ := r.Topic("dead")
	return []*model.TopicView{v}, false
}

func (r *redriver) run(n *node) {
	e := redrive.New(redrive.Options{
		Node: n.id, Directory: r, Partitions: n.running(), Schemas: r.world, Clock: clock.Real(), Logger: r.log,
		Commits: commit.Client{Placement: placement{n}, Clock: clock.Real()}, Step: r.step,
	})
	r.mu.Lock()
	r.engines[n] = e
	r.mu.Unlock()
	e.Resume()
}

// alter changes a deep copy of the topic, as the state machine does.
func (r *redriver) alter(f func(*model.Topic) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := *r.views["dead"]
	stored, _ := json.Marshal(v.Topic)
	v.Topic = model.Topic{}
	if err := errors.Join(json.Unmarshal(stored, &v.Topic), f(&v.Topic)); err != nil {
		return err
	}
	r.views["dead"] = &v
	for _, e := range r.engines {
		e.TopicChanged("dead", &v)
	}
	return nil
}

func (r *redriver) step(_ context.Context, _ string, s model.RedriveStep) (wait time.Duration, err error) {
	var before, after error
	err = r.alter(func(t *model.Topic) error {
		task := t.ActiveRedrive()
		if r.fault != nil {
			before, after = r.fault()
		}
		if task == nil || before != nil {
			return model.ErrUnavailable
		}
		wait = task.Wait(time.Now().UnixMilli())
		return task.Apply(s, time.Now().UnixMilli())
	})
	return wait, errors.Join(err, after)
}

func (r *redriver) task() model.Redrive {
	v, _ := r.Topic("dead")
	return v.Redrives[0]
}

// redriving stores each letters that died in source in every partition of "dead", and starts a task.
// Letter i has the payload "<partition>/<i>", and a key unless i is a multiple of 3.
func redriving(w *world, source *model.TopicView, each int, task model.Redrive) *redriver {
	dead := w.create("dead", "n0", "n1", "n2")
	for p, n := range w.nodes {
		recs := make([]model.Record, each)
		for i := range recs {
			recs[i].Incarnation, recs[i].Payload = dead.ID, []byte(text("%d/%04d", p, i))
			recs[i].Attrs = recs[i].Attrs.WithDeadLetter(model.DeadLetter{Topic: source.Name, Incarnation: source.ID, Deliveries: 1, DiedAt: 1})
			if i%3 > 0 {
				recs[i].Key = []byte(text("k%d", i%7))
			}
		}
		_, err := n.b.Commit(w.t.Context(), "dead", p, recs)
		must(w.t, err)
		task.Partitions = append(task.Partitions, model.RedriveProgress{End: int64(each), Left: int64(each)})
	}
	r := &redriver{world: w, engines: map[*node]*redrive.Engine{}}
	task.ID = model.NewID()
	must(w.t, r.alter(func(t *model.Topic) error { return t.StartRedrive(task) }))
	return r
}

func (r *redriver) runAll() (stop func()) {
	for _, n := range r.nodes {
		r.run(n)
	}
	return func() {
		for _, e := range r.engines {
			_ = e.Close()
		}
	}
}

func (r *redriver) want(state model.RedriveState, moved, failed int64) {
	r.t.Helper()
	if task := r.task(); task.State != state || task.Moved != moved || task.Failed != failed {
		r.t.Fatalf("%+v, want %s with %d moved and %d failed", task.RedriveStatus, state, moved, failed)
	}
}

func withOptions(o model.RedriveOptions) (task model.Redrive) {
	task.RedriveOptions = o
	return task
}

// Nodes lose power, responses to commits and to Raft entries are lost, and the destination grows.
func TestQ8fRedriveStoresEachMessageOnceUnderFaults(t *testing.T) {
	for seed := range uint64(4) {
		bubble(t, 3, func(t *testing.T, w *world) {
			const each = 120
			r := redriving(w, w.create("t", "n1", "n2", "n0"), each, withOptions(model.RedriveOptions{MaxPerSecond: 40}))
			dice, raft := rand.New(rand.NewPCG(seed, 1)), rand.New(rand.NewPCG(seed, 2))
			r.fault = func() (before, after error) {
				faults := []error{model.ErrOutcomeUnknown, nil, nil, nil}
				return faults[raft.IntN(4)], faults[raft.IntN(4)]
			}
			defer r.runAll()()
			for round := range 30 {
				n := w.nodes[dice.IntN(3)]
				w.reach(n.id, fault{lose: true})
				pass(time.Duration(dice.IntN(600)) * time.Millisecond)
				if round%10 == 5 {
					w.change(func(views map[string]*model.TopicView) {
						v := *views["t"]
						v.Partitions, v.Owners = v.Partitions+1, append(slices.Clone(v.Owners), "n0")
						views["t"] = &v
					})
				}
				w.reach(n.id, fault{})
				n = w.nodes[dice.IntN(3)]
				_ = r.engines[n].Close()
				n.kill(int64(round))
				n.start()
				r.run(n)
			}
			pass(time.Minute)
			r.want(model.RedriveCompleted, 3*each, 0)
			stored := w.counts("t")
			for payload, n := range stored {
				if n != 1 {
					t.Errorf("seed %d: %s is stored %d times", seed, payload, n)
				}
			}
			for _, n := range w.nodes {
				_ = r.engines[n].Close()
				n.kill(1)
				n.start()
				if left := n.takeAll("dead"); len(left) > 0 || len(stored) != 3*each {
					t.Errorf("seed %d: %d messages arrived, and %s still has %d", seed, len(stored), n.id, len(left))
				}
			}
		})
	}
}

func (n *node) takeAll(topic string) (all []model.Delivery) {
	for {
		got, err := n.running().Consume(n.w.t.Context(), model.ConsumeRequest{Topic: topic, Partition: model.AnyPartition, Max: model.ScanMessagesMax})
		if must(n.w.t, err); len(got) == 0 {
			return all
		}
		all = append(all, got...)
	}
}

func TestQ8bRateAndLimitHoldOverAllPartitions(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		r := redriving(w, w.create("t", "n1", "n2", "n0"), 200, withOptions(model.RedriveOptions{MaxPerSecond: 100, Limit: 433}))
		defer r.runAll()()
		for second := 1; second <= 4; second++ {
			pass(time.Second)
			if n := len(w.counts("t")); n < 100*second-25 || n > 100*second+25 {
				t.Errorf("%d messages after %d s", n, second)
			}
		}
		pass(2 * time.Second)
		r.want(model.RedriveCompleted, 433, 0)
		if moved, left := len(w.counts("t")), len(w.nodes[0].takeAll("dead"))+len(w.nodes[1].takeAll("dead"))+len(w.nodes[2].takeAll("dead")); moved != 433 || left != 600-433 {
			t.Errorf("%d moved, %d left", moved, left)
		}
	})
}

func TestQ8aLeasedMessagesAreWaitedForAndNotOvertaken(t *testing.T) {
	for ordering, early := range map[string]int64{"": 11, "key": 9} {
		bubble(t, 3, func(t *testing.T, w *world) {
			source := w.create("t", "n0")
			source.Ordering = ordering
			r := redriving(w, source, 4, model.Redrive{})
			_, err := w.nodes[0].b.Consume(t.Context(), model.ConsumeRequest{Topic: "dead", Partition: 0, Max: 1})
			must(t, err)
			defer r.runAll()()
			pass(29 * time.Second)
			r.want(model.RedriveRunning, early, 0)
			pass(3 * time.Second)
			r.want(model.RedriveCompleted, 12, 0)
		})
	}
}

// More leased messages than a partition passes over do not break the bound of its progress.
func TestQ8aMoreLeasesThanTheWindow(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		const each = model.RedriveWindow + 1
		r := redriving(w, w.create("t", "n0"), each, model.Redrive{})
		w.nodes[0].takeAll("dead")
		defer r.runAll()()
		pass(time.Second)
		if r.want(model.RedriveRunning, 2*each, 0); r.task().Left != each || len(r.task().Partitions[0].Passed) != model.RedriveWindow {
			t.Errorf("%+v", r.task().RedriveStatus)
		}
		pass(time.Minute)
		r.want(model.RedriveCompleted, 3*each, 0)
	})
}

func TestQ8aScheduledMessagesStay(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		r := redriving(w, w.create("t", "n0"), 1, model.Redrive{})
		dead, _ := w.Topic("dead")
		letter, _, err := w.nodes[0].b.Read(t.Context(), "dead", 0, 0)
		must(t, err)
		later := model.Record{Incarnation: dead.ID, Content: letter.Content}
		later.Attrs = later.Attrs.WithDueAt(time.Now().Add(time.Hour).UnixMilli())
		_, err = w.nodes[0].b.Commit(t.Context(), "dead", 0, []model.Record{later, {Incarnation: dead.ID, Content: letter.Content}})
		must(t, err)
		must(t, r.alter(func(t *model.Topic) error { t.ActiveRedrive().Partitions[0].End = 3; return nil }))
		defer r.runAll()()
		pass(2 * time.Hour)
		if r.want(model.RedriveCompleted, 4, 0); len(w.nodes[0].takeAll("dead")) != 1 {
			t.Error("the scheduled message is gone")
		}
	})
}

func TestQ8cLettersOfARecreatedTopicStay(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		r := redriving(w, w.create("t", "n0"), 2, model.Redrive{})
		w.create("t", "n0")
		defer r.runAll()()
		pass(time.Second)
		r.want(model.RedriveCompleted, 0, 6)
		if left := w.nodes[0].takeAll("dead"); len(left) != 2 || left[0].Count != 1 || len(w.counts("t")) > 0 {
			t.Errorf("left: %+v", left)
		}
	})
}

// A cancelled task still delivers what it has claimed, because some of it may be stored already.
func TestQ8dCancelWaitsForClaims(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		r := redriving(w, w.create("t", "n0"), 5, withOptions(model.RedriveOptions{MaxPerSecond: 4}))
		w.reach("n0", fault{lose: true})
		defer r.runAll()()
		pass(time.Minute)
		if got := w.nodes[1].takeAll("dead"); len(got) != 4 {
			t.Errorf("a consumer got %d messages, want all but the claimed one", len(got))
		}
		must(t, r.alter(func(t *model.Topic) error { t.ActiveRedrive().Cancel(); return nil }))
		pass(time.Second)
		r.want(model.RedriveCancelling, 5, 0)
		w.reach("n0", fault{})
		pass(time.Second)
		if r.want(model.RedriveCancelled, 7, 0); len(w.stored("t", 0)) != 7 || r.task().Left != 8 {
			t.Errorf("%v stored by %+v", w.stored("t", 0), r.task())
		}
	})
}

func TestQ8MovedMessagesKeepTheirIDsUnlessAsNew(t *testing.T) {
	for _, asNew := range []bool{false, true} {
		bubble(t, 3, func(t *testing.T, w *world) {
			r := redriving(w, w.create("t", "n0"), 1, model.Redrive{AsNew: asNew})
			letter, _, err := w.nodes[0].b.Read(t.Context(), "dead", 0, 0)
			must(t, err)
			defer r.runAll()()
			pass(time.Second)
			got := w.nodes[0].takeAll("t")
			m := got[slices.IndexFunc(got, func(d model.Delivery) bool { return string(d.Payload) == "0/0000" })]
			if _, dead := m.Attrs.DeadLetter(); dead || m.Count != 1 || (m.ID != letter.ID) != asNew {
				t.Errorf("as new %t: %+v came back as %+v", asNew, letter, m)
			}
		})
	}
}
