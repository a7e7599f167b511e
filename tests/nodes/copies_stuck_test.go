package nodes

import (
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func (n *node) stuck(topic string) []string {
	v, _ := n.w.Topic(topic)
	s, err := n.running().Describe(v, 0)
	must(n.w.t, err)
	return s.Stuck
}

// A sound member was away for two minutes, and its copies wait their turn.
func TestRS13aCopyThatWaitsAfterAnAbsenceIsNotStuck(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		n0, n2 := w.nodes[0], w.nodes[2]
		w.late, w.catchUpRate = rand.New(rand.NewPCG(1, 1)), 1<<10
		n0.restart(func() {})
		var names []string
		for i := range 12 {
			names = append(names, text("t%d", i))
			w.createCopied(names[i], 1)
			must(t, n0.storeIn(t.Context(), names[i]))
		}
		pass(3 * time.Second)
		n2.kill(1)
		payload := make([]byte, 20<<10)
		_, _ = rand.NewChaCha8([32]byte{}).Read(payload)
		for _, name := range names {
			v, _ := w.Topic(name)
			_, err := n0.running().Commit(t.Context(), name, 0, []model.Record{{Content: model.Content{Payload: payload}, Incarnation: v.ID, AcceptedAt: 1}})
			must(t, err)
		}
		pass(2 * time.Minute)
		n2.start()
		n2.hear()
		pass(75 * time.Second) // the controller's minute, and a tick
		waiting := 0
		for _, name := range names {
			waiting += 3 - w.inSync(name)
			if stuck := n0.stuck(name); len(stuck) > 0 {
				t.Errorf("%s: %v are stuck", name, stuck)
			}
		}
		if waiting == 0 {
			t.Error("no copy waits")
		}
		w.settled(10 * time.Minute)
	})
}

// n0 is to leave. n1, who is to lead, is in sync, and has no room for the hand-over.
func TestRS13aSuccessorThatTakesNoHandOverIsStuck(t *testing.T) {
	for name, mend := range map[string]func(w *world) (within time.Duration){
		"it has room":          func(w *world) time.Duration { w.nodes[1].fs.ClearRules(); return 65 * time.Second },
		"another is preferred": func(w *world) time.Duration { w.wish(0, "n2", "n1", "n3"); return 5 * time.Second },
	} {
		bubble(t, 4, func(t *testing.T, w *world) {
			n0, n1 := w.nodes[0], w.nodes[1]
			epoch := func() uint64 { v, _ := w.Topic("t"); return v.Sets[0].Epoch }
			w.rested(2)
			w.wish(0, "n0", "n1", "n2")
			w.settled(time.Minute)
			must(t, n0.store(1))
			w.consumeFor(1, map[int64]bool{})
			pass(5 * time.Second)
			n1.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Err: syscall.ENOSPC})
			defer n1.fs.ClearRules()
			w.wish(0, "n1", "n2", "n3")
			pass(50 * time.Second)
			if stuck := n0.stuck("t"); len(stuck) > 0 {
				t.Errorf("%s: %v are stuck within a minute", name, stuck)
			}
			pass(20 * time.Second)
			before := epoch()
			for range 30 {
				if stuck := n0.stuck("t"); !slices.Equal(stuck, []string{"n1"}) || w.inSync("t") != 4 {
					t.Fatalf("%s: %v are stuck, and %d in sync", name, stuck, w.inSync("t"))
				}
				pass(10 * time.Second)
			}
			if n := epoch() - before; n > 5 {
				t.Errorf("%s: %d changes of the record in 5 minutes", name, n)
			}
			w.settled(mend(w))
		})
	}
}
