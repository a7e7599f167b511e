package nodes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// storeFrames commits two records that do not fit in one frame, which the leader reads back for its followers.
func (n *node) storeFrames(ctx context.Context, topic string) error {
	v, _ := n.w.Topic(topic)
	r := model.Record{Content: model.Content{Payload: make([]byte, 512<<10)}, Incarnation: v.ID, AcceptedAt: 1}
	_, err := n.running().Commit(ctx, topic, 0, []model.Record{r, r})
	return err
}

// syncFault is how a leader's fsync ends after its followers have the frame. release lets the fsync go on.
type syncFault struct {
	name string
	end  func(n *node, seed int64, release func())
}

func failSync(n *node, _ int64, release func()) {
	n.fs.Fail(disktest.Rule{Op: disktest.OpSync, Path: logDir + "/*.log"})
	release()
	pass(time.Millisecond)
	n.fs.ClearRules()
}

func losePower(down time.Duration) func(*node, int64, func()) {
	return func(n *node, seed int64, release func()) {
		time.AfterFunc(time.Millisecond, release)
		n.kill(seed)
		pass(down)
		n.start()
		n.hear()
	}
}

var syncFaults = []syncFault{
	{"the fsync fails", failSync},
	{"the fsync fails, then the power", func(n *node, seed int64, release func()) {
		failSync(n, seed, release)
		losePower(time.Second)(n, seed, func() {})
	}},
	{"the fsync fails while a follower is cut off", func(n *node, seed int64, release func()) {
		to := n.w.nodes[(slices.Index(n.w.nodes, n)+1)%len(n.w.nodes)].id
		n.w.link(n.id, to, fault{refuse: true})
		failSync(n, seed, release)
		pass(5 * time.Second)
		n.w.link(n.id, to, fault{})
	}},
	{"a short power loss", losePower(time.Second)},
	{"a power loss with a failover", losePower(5 * time.Second)},
}

// during hangs the fsyncs of a node's log, calls commit, and ends the fsync with the fault.
func (f syncFault) during(n *node, seed int64, commit func()) {
	hang := make(chan struct{})
	n.fs.Fail(disktest.Rule{Op: disktest.OpSync, Path: logDir + "/*.log", Hang: hang})
	commit()
	pass(300 * time.Millisecond)
	f.end(n, seed, func() { close(hang) })
}

func TestRS2bMessageOfAnUnfinishedSyncIsStoredOnce(t *testing.T) {
	for _, f := range syncFaults {
		t.Run(f.name, func(t *testing.T) {
			for seed := range int64(3) { // the power loss keeps, tears or drops the frame
				bubble(t, 3, func(t *testing.T, w *world) {
					w.copies()
					defer w.watchKills()()
					w.commit("t", 0, "before")
					pass(3 * time.Second)
					done := make(chan error, 1)
					f.during(w.nodes[0], seed, func() {
						go func() {
							_, err := w.nodes[2].in.Commit(t.Context(), "t", ingress.Message{Content: model.Content{Payload: []byte("during")}, Partition: 0})
							done <- err
						}()
						if pass(100 * time.Millisecond); len(done) > 0 {
							t.Error("the producer has a response before the leader's fsync")
						}
					})
					<-done // whatever the response, the message is in the WAL
					pass(time.Minute)
					w.settled(time.Minute)
					w.commit("t", 0, "after")
					if got := w.stored("t", 0); !slices.Equal(got, []string{"before", "during", "after"}) {
						t.Errorf("seed %d: stored %q", seed, got)
					}
				})
			}
		})
	}
}

func TestRS2bCommittedMessagesSurviveFaultsDuringTheLeadersSync(t *testing.T) {
	seeds := 2
	if testutil.LongRun() {
		seeds = testutil.Rounds(6)
	}
	for seed := range uint64(seeds) {
		bubble(t, 3, func(t *testing.T, w *world) {
			r := rand.New(rand.NewPCG(seed, 2))
			w.copies()
			defer w.watchKills()()
			ctx, stop := context.WithCancel(t.Context())
			var all sync.WaitGroup
			c := &committed{pause: 200 * time.Millisecond, at: map[model.PartitionKey]map[int64]string{}}
			for i := range 2 {
				all.Go(func() { c.produce(ctx, w, model.PartitionKey{Topic: "t"}, fmt.Sprint(i)) })
			}
			for range 8 {
				pass(time.Second + time.Duration(r.IntN(12_000))*time.Millisecond)
				syncFaults[r.IntN(len(syncFaults))].during(w.leader(), r.Int64(), func() {})
			}
			pass(15 * time.Second)
			stop()
			all.Wait()
			w.settled(time.Minute)
			pass(time.Second)
			w.commitsWithin(15)
			if c.judge(w); c.all == 0 {
				t.Error("nothing was committed")
			}
		})
	}
}
