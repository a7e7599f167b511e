package nodes

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// A copy that is half made must not have its leader's position, which is past its end.
func TestRS15RecoveredFromHalfACopy(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		n0, n1 := w.nodes[0], w.nodes[1]
		drain := func(n *node) int {
			ds, err := n.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 100})
			must(t, err)
			for _, d := range ds {
				must(t, n.running().Settle(t.Context(), "t", model.Settlement{Handle: d.Handle, Op: model.Ack}))
			}
			return len(ds)
		}
		w.wish(0, "n0", "n2")
		pass(5 * time.Second)
		for range 8 {
			must(t, n0.store(10))
			n0.restart(func() {})
		}
		must(t, n0.store(1))
		drain(n0)
		pass(3 * time.Second)
		w.link("n0", "n1", fault{delay: 300 * time.Millisecond})
		w.wish(0, "n0", "n1", "n2")
		pass(1300 * time.Millisecond)
		n0.kill(1)
		w.nodes[2].kill(1)
		pass(5 * time.Second)
		v, _ := w.Topic("t")
		set := *v.Sets[0]
		set.Leader, set.InSync, set.Eligible, set.Recovered = "n1", []model.Volume{n1.volume()}, nil, set.Epoch+1
		w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Epoch: set.Epoch, Set: set}})
		pass(time.Second)
		w.nodes[2].start()
		w.nodes[2].hear()
		pass(20 * time.Second)
		drain(n1)
		must(t, n1.store(10))
		if n := drain(n1); n < 10 {
			t.Errorf("%d of 10 new messages are delivered", n)
		}
	})
}

// The mark of a recovery is no reason to write, so it does not keep a partition on a disk that takes nothing.
func TestRS7bRecoveredPartitionLeavesADiskThatRefuses(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(1)
		n0 := w.nodes[0]
		v, _ := w.Topic("t")
		set := *v.Sets[0]
		set.InSync, set.Recovered = []model.Volume{n0.volume()}, set.Epoch+1
		w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Epoch: set.Epoch, Set: set}})
		pass(time.Second)
		w.settled(time.Minute)
		n0.restart(func() { n0.fs.Fail(disktest.Rule{Op: disktest.OpSync, Path: logDir + "/*"}) })
		w.commitsWithin(15)
		n0.fs.ClearRules()
		w.settled(time.Minute)
	})
}
