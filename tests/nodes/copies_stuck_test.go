package nodes

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/model"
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
			_, err := n0.running().Commit(t.Context(), name, 0, []model.Record{{Payload: payload, Incarnation: v.ID, AcceptedAt: 1}})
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
