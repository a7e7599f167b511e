package nodes

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/queue/replica"
)

func (n *node) setDeaf(is bool) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.deaf = is
}

// giveLead changes who leads partition 0 of t, and nothing else.
func (w *world) giveLead(to string) *model.TopicView {
	v, _ := w.Topic("t")
	w.changeReplicas([]catalog.ReplicaChange{replica.Resign(v, 0, to)})
	v, _ = w.Topic("t")
	return v
}

// A node that was cut off catches up: it lost the lead and has it again. Only who waits for a
// proposal sees the record in between.
func TestRS7LeadThatIsLostAndBackAtOnce(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.store(1))
		w.cut(n0, fault{refuse: true})
		n0.setDeaf(true)
		w.nodes[1].setDeaf(true)
		pass(5 * time.Second) // it wants the others taken out
		between := w.giveLead("n1")
		w.mu.Lock()
		n0.known["t"] = between
		w.mu.Unlock()
		pass(2 * time.Second)
		w.cut(n0, fault{})
		n0.setDeaf(false)
		w.nodes[1].setDeaf(false)
		w.giveLead("n0")
		pass(time.Minute)
		must(t, n0.store(1))
	})
}

// An ack waits for a hand-over, whose outcome the node does not hear before it has to stop.
func TestRS9NoAckIsTakenAfterAnUndecidedHandOver(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.store(1))
		pass(time.Second) // the first commit changes the record, and the node is to miss another change
		b := n0.running()
		ds, err := b.Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 1})
		must(t, err)
		n0.setDeaf(true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		go b.TransferAll(ctx, w.Range, func(string) bool { return true })
		pass(time.Second / 2)
		if err := b.Settle(t.Context(), "t", model.Settlement{Handle: ds[0].Handle, Op: model.Ack}); err == nil {
			t.Error("the ack was taken by the node that had given its queue away")
		}
		must(t, w.nodes[1].running().Settle(t.Context(), "t", model.Settlement{Handle: ds[0].Handle, Op: model.Ack}))
	})
}

// A commit stays open until another copy is made, and the leader's log is damaged where that begins.
func TestRS6DamagedLeaderGivesWayWithACommitOpen(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		w.alter(func(v *model.Topic) { v.MinInSync = 3 })
		n0, n2 := w.nodes[0], w.nodes[2]
		for range 9 {
			must(t, n0.store(1))
		}
		n0.restart(func() {
			infos, err := n0.fs.List(logDir)
			must(t, err)
			for _, i := range infos {
				if strings.HasSuffix(i.Name, ".log") {
					must(t, n0.fs.Corrupt(logDir+"/"+i.Name, func(b []byte) []byte { b[len(b)/2] ^= 1; return b }))
				}
			}
		})
		must(t, n0.store(1))
		n2.kill(1)
		n2.wipe()
		go n0.store(1)
		pass(10 * time.Second)
		n2.start()
		n2.hear()
		w.settled(time.Minute)
		pass(time.Second)
		must(t, n0.store(1))
	})
}
