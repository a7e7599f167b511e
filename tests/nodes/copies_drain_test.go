package nodes

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// n1 is drained to n2, which needs ten minutes for the log, and is away for a moment meanwhile.
func TestRS7aCopyThatIsToLeaveIsTakenInAgainWhileItIsNeeded(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		n0, n1 := w.nodes[0], w.nodes[1]
		w.late, w.catchUpRate = rand.New(rand.NewPCG(1, 1)), 8<<10
		n0.restart(func() {})
		w.createOn("t", "n0", "n1")
		pass(time.Second)
		v, _ := w.Topic("t")
		commit := func(n int) error {
			p := make([]byte, n)
			_, _ = rand.NewChaCha8([32]byte{}).Read(p)
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
			defer cancel()
			_, err := n0.running().Commit(ctx, "t", 0, []model.Record{{Content: model.Content{Payload: p}, Incarnation: v.ID, AcceptedAt: 1}})
			return err
		}
		for range 10 {
			must(t, commit(512<<10))
		}
		w.wish(0, "n0", "n2")
		pass(5 * time.Second)
		must(t, commit(10))
		n1.kill(1)
		go func() { _ = commit(10) }() // stays open
		pass(5 * time.Second)
		if s := w.set(); !slices.Contains(s.Eligible, n1.volume()) {
			t.Fatalf("n1 is not eligible: %+v", s)
		}
		n1.start()
		n1.hear()
		pass(5 * time.Second)
		must(t, commit(10))

		epoch := w.set().Epoch
		for range 30 {
			pass(time.Second)
			must(t, commit(10))
		}
		if s := w.set(); s.Epoch != epoch || !slices.Contains(s.InSync, n1.volume()) {
			t.Errorf("the set does not stay as it was at epoch %d: %+v", epoch, s)
		}
		pass(15 * time.Minute)
		if s := w.set(); !s.Settled() {
			t.Errorf("the move does not end: %+v", s)
		}
	})
}
