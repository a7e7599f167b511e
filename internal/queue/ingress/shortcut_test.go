package ingress

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// demandRig is an ingress whose node leads the one partition of topic t, and knows whether a consumer waits.
type demandRig struct {
	*Ingress
	w       *world
	view    *model.TopicView
	leader  *node
	sim     *disktest.Sim
	waiting atomic.Bool
}

func runWithDemand(t *testing.T, name string, waiting bool, f func(t *testing.T, r *demandRig)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			r := &demandRig{w: newWorld(), sim: disktest.NewSim(1)}
			r.view, r.leader = r.w.create("t", idA, 1), r.w.node(self)
			r.view.Owners = []string{self}
			r.waiting.Store(waiting)
			o := r.w.options(r.sim, clock.Real())
			o.Waiting = func(string) bool { return r.waiting.Load() }
			r.Ingress = mustOpen(t, o)
			defer r.Close()
			f(t, r)
		})
	})
}

func (r *demandRig) produce(t *testing.T, payload string) {
	t.Helper()
	mustAccept(t, r.Ingress, "t", Message{Content: model.Content{Payload: []byte(payload)}})
}

// want checks the partition's content, and how many records went through the WAL.
func (r *demandRig) want(t *testing.T, logged uint64, stored ...string) {
	t.Helper()
	if got, n := r.leader.stored("t", 0), r.log.Next()-1; !slices.Equal(got, stored) || n != logged {
		t.Fatalf("stored %q with %d records in the WAL, want %q with %d", got, n, stored, logged)
	}
}

// hold blocks the partition's commits, whatever their contexts say, until release is called.
func (r *demandRig) hold() (release func()) {
	gate := make(chan struct{})
	r.leader.set(func(n *node) { n.block = func(context.Context, string, int) { <-gate } })
	return func() { close(gate); after(2 * directBackoff) }
}

func TestACC6WhoTakesTheShortcut(t *testing.T) {
	runWithDemand(t, "a consumer waits", true, func(t *testing.T, r *demandRig) {
		r.produce(t, "a")
		r.want(t, 0, "a")
	})
	runWithDemand(t, "the producer waits", false, func(t *testing.T, r *demandRig) {
		for i := range int64(2) {
			if at, err := r.Commit(bg, "t", Message{Content: model.Content{Payload: text("a")}}); err != nil || at.Offset != i {
				t.Fatalf("committed at %+v, %v, want offset %d", at, err, i)
			}
		}
		r.want(t, 0, "a", "a")
	})
	for name, change := range map[string]func(*demandRig){
		"nobody waits":       func(r *demandRig) { r.waiting.Store(false) },
		"another node leads": func(r *demandRig) { r.view.Owners[0] = "n1" },
		"the partition moves": func(r *demandRig) {
			r.view.Sets = []*model.ReplicaSet{{Leader: self, Replicas: []string{"n1"}, InSync: []model.Volume{{Node: self}}}}
		},
	} {
		runWithDemand(t, name, true, func(t *testing.T, r *demandRig) {
			change(r)
			r.produce(t, "a")
			after(lingerMax)
			r.want(t, 1, "a")
		})
	}
	runWithDemand(t, "the node is busy", true, func(t *testing.T, r *demandRig) {
		release := r.hold()
		var producers sync.WaitGroup
		for range shortcutProducesMax + 1 {
			producers.Go(func() { r.produce(t, "a") })
			synctest.Wait()
		}
		release()
		producers.Wait()
		r.want(t, 1, slices.Repeat([]string{"a"}, shortcutProducesMax+1)...)
	})
	runWithDemand(t, "the WAL has failed", true, func(t *testing.T, r *demandRig) {
		r.failWAL(t)
		if err := r.Accept(bg, "t", Message{}); !errors.Is(err, model.ErrWALFailed) {
			t.Fatalf("error %v, want ErrWALFailed", err)
		}
		r.want(t, 0)
	})
}

func (r *demandRig) failWAL(t *testing.T) {
	r.sim.Fail(disktest.Rule{Op: disktest.OpSync, Err: errors.New("bad disk")})
	if err := r.AcceptMany(bg, "t", []Message{{}}); !errors.Is(err, model.ErrWALFailed) {
		t.Fatalf("error %v, want ErrWALFailed", err)
	}
}

func TestACC6OrderAndOneCopy(t *testing.T) {
	runWithDemand(t, "no overtaking", false, func(t *testing.T, r *demandRig) {
		r.w.setUnowned("t", 0, true)
		r.produce(t, "a")
		synctest.Wait()
		r.w.setUnowned("t", 0, false)
		r.waiting.Store(true)
		r.produce(t, "b")
		after(time.Second)
		r.produce(t, "c")
		r.want(t, 2, "a", "b", "c")
	})
	runWithDemand(t, "the commit hangs and then succeeds", true, func(t *testing.T, r *demandRig) {
		release, began := r.hold(), time.Now()
		r.produce(t, "a")
		r.produce(t, "b")
		if took := time.Since(began); took != directMax {
			t.Errorf("two produces took %v of fake time, want %v", took, directMax)
		}
		release()
		r.want(t, 2, "a", "b")
	})
	runWithDemand(t, "the commit fails", true, func(t *testing.T, r *demandRig) {
		var failed atomic.Bool
		r.leader.set(func(n *node) {
			n.refuse = func(string, int, []model.Record) error {
				if failed.Swap(true) {
					return nil
				}
				return model.ErrLogPoisoned
			}
		})
		r.produce(t, "a")
		after(directBackoff - time.Millisecond)
		r.produce(t, "b")
		after(time.Millisecond)
		r.produce(t, "c")
		r.want(t, 2, "a", "b", "c")
	})
	runWithDemand(t, "the WAL rejects what may be stored", true, func(t *testing.T, r *demandRig) {
		defer r.hold()()
		ctx, cancel := context.WithTimeout(bg, directMax/2)
		defer cancel()
		if err := r.Accept(ctx, "t", Message{}); !errors.Is(err, model.ErrCommitUnknown) {
			t.Fatalf("error %v, want ErrCommitUnknown", err)
		}
	})
}
