package nodes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/queue/redrive"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// ledBy finds partitions in whichever broker a node runs.
type ledBy struct{ n *node }

func (l ledBy) Led(id model.PartitionID) (*partition.Partition, error) {
	if b := l.n.running(); b != nil {
		return b.Led(id)
	}
	return nil, model.ErrUnavailable
}

// redriveUntil starts a task on "dead", whose partitions have each messages. Every node works on it until ctx
// ends, also across restarts and changes of leader.
func (w *world) redriveUntil(ctx context.Context, all *sync.WaitGroup, task model.Redrive, each int64) *redriver {
	dead, _ := w.Topic("dead")
	task.ID = model.NewID()
	for range dead.Partitions {
		task.Partitions = append(task.Partitions, model.RedriveProgress{End: each, Left: each})
	}
	r := &redriver{world: w}
	must(w.t, r.alter(func(t *model.Topic) error { return t.StartRedrive(task) }))
	for _, n := range w.nodes {
		e := redrive.New(redrive.Options{
			Node: n.id, Directory: r, Partitions: ledBy{n}, Schemas: w, Clock: clock.Real(), Logger: w.log,
			Commits: commit.Client{Placement: placement{n}, Clock: clock.Real()}, Step: r.step,
		})
		all.Go(func() {
			defer e.Close()
			for clock.Sleep(ctx, clock.Real(), 200*time.Millisecond) {
				e.Resume()
				n.hear()
			}
		})
	}
	return r
}

// Odd seeds use ordered topics. Seeds 1 and 5 wipe a follower of a partition that is idle.
func TestQ8fReplicatedRedriveStoresEachMessageOnceUnderRandomFaults(t *testing.T) {
	for seed := range uint64(testutil.Rounds(6)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) { redriveUnderFaults(w, seed) })
		})
	}
}

func redriveUnderFaults(w *world, seed uint64) {
	const each = 100
	w.late = rand.New(rand.NewPCG(seed, 1))
	dice := rand.New(rand.NewPCG(seed, 2))
	w.createCopied("t", 3)
	w.createCopied("dead", 3)
	if seed%2 == 1 {
		for _, name := range []string{"t", "dead"} {
			w.changeTopic(name, func(v *model.TopicView) { v.Ordering = "key" })
		}
		for _, n := range w.nodes {
			n.restart(func() {}) // a real topic is ordered from its creation
		}
		w.settled(time.Minute)
	}
	var payloads []string
	for p := range 3 {
		payloads = append(payloads, jobs(fmt.Sprint(p, "-"), each)...)
		w.commit("dead", p, payloads[each*p:]...)
	}
	ctx, stop := context.WithCancel(w.t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	all.Go(func() { w.watch(ctx, func(n *node) bool { return n.running() == nil || w.isDead(n.id) }) })
	to, _ := w.Topic("t")
	task := withOptions(model.RedriveOptions{To: "t", MaxPerSecond: 12})
	task.ToID = to.ID
	r := w.redriveUntil(ctx, &all, task, each)
	for range 6 {
		pass(time.Duration(dice.IntN(3000)) * time.Millisecond)
		w.harm(dice)
	}
	w.settled(time.Minute)
	pass(80 * time.Second)
	r.want(model.RedriveCompleted, 3*each, 0)
	w.hasEach("t", payloads, 1)
	for p := range 3 {
		w.isSettled("dead", p)
	}
}
