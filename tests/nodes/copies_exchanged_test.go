package nodes

import (
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// The leader has lost its directory, and the only other copy its volume. After 10 minutes it is to go on (RS-4a).
func TestRS4aWaitForAnExchangedCopyEnds(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(8))
		pass(5 * time.Second)
		n0.restart(n0.loseDirectory)
		n1.restart(n1.wipe)
		v, _ := w.Topic("t")
		set := v.Sets[0].WithInSync([]model.Volume{n0.volume()}, 2) // as the controller does
		w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Epoch: set.Epoch, Set: set}})
		var err error
		for range 12 {
			pass(time.Minute)
			w.consumeFor(1, map[int64]bool{})
			if err = n0.store(1); err == nil {
				return
			}
		}
		t.Errorf("after 12 minutes: %v; %+v", err, w.set())
	})
}

// Three copies become five, and one of the three is lost before the new ones are there (RS-13).
func TestRS13RaisingThreeToFiveNeedsNoMoreThanBefore(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.store(1))
		w.nodes[2].kill(1)
		must(t, n0.store(1))
		w.alter(func(v *model.Topic) { v.Replicas = 5 })
		pass(time.Second)
		must(t, n0.store(1))
	})
}

// The other copy's disk was only not mounted, and is back within the 10 minutes. With min_in_sync 1 the
// controller sees no shortage, so only the leader can find out.
func TestRS4aVolumeThatComesBackIsAsked(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		w.alter(func(v *model.Topic) { v.MinInSync = 1 })
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(8))
		pass(5 * time.Second)
		n1.stop()
		n0.restart(n0.loseDirectory)
		got := map[int64]bool{}
		w.consumeFor(10, got)
		old := n1.fs
		n1.restart(n1.wipe)
		pass(10 * time.Second)
		n1.restart(func() { n1.fs = old; n1.wiped.Add(-1) })
		if w.consumeFor(60, got); len(got) != 8 {
			t.Errorf("%d of 8 messages after a minute: %+v", len(got), w.set())
		}
	})
}

// The follower of an idle partition comes back with another volume. The old one stays eligible, and has
// confirmed all there is.
func TestRS3bExchangedVolumeDoesNotComeBackIntoSync(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n1 := w.nodes[1]
		must(t, w.nodes[0].store(3))
		pass(5 * time.Second)
		old := n1.volume()
		n1.restart(n1.wipe)
		w.link("n0", "n1", fault{delay: 100 * time.Millisecond})
		v, _ := w.Topic("t")
		set := v.Sets[0].WithInSync([]model.Volume{w.nodes[0].volume()}, 2) // as the controller does
		w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Epoch: set.Epoch, Set: set}})
		for range 50 {
			if pass(100 * time.Millisecond); slices.Contains(w.set().InSync, old) {
				t.Fatalf("%+v", w.set())
			}
		}
		if !slices.Contains(w.set().InSync, n1.volume()) {
			t.Errorf("the new volume is not in sync: %+v", w.set())
		}
	})
}
