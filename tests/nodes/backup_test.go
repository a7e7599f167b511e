package nodes

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

func TestBAK2EndIsWhatIsCommittedWhileACommitStaysOpen(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.alter(func(v *model.Topic) { v.MinInSync = 3 })
		n := w.nodes[0]
		must(t, n.store(5))
		w.nodes[2].kill(1)
		go n.store(1)
		pass(10 * time.Second)
		if x, err := w.extent(); err != nil || x.End != 5 {
			t.Errorf("it ends at %d of 5, %v", x.End, err)
		}
	})
}

// The last commit was answered, and its copies were not told so.
func TestBAK2NewLeaderNamesNoEndBeforeWhatItInherited(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		must(t, w.nodes[0].store(5))
		w.nodes[0].kill(1)
		w.nodes[2].kill(1)
		w.nodes[1].succeed()
		_, _ = w.extent() // a backup tries again
		pass(10 * time.Second)
		if x, err := w.extent(); !errors.Is(err, model.ErrNotEnoughReplicas) {
			t.Errorf("alone it ends at %d of 5, %v", x.End, err)
		}
		w.nodes[2].restart(func() {})
		pass(10 * time.Second)
		if x, err := w.extent(); err != nil || x.End != 5 {
			t.Errorf("with a copy it ends at %d of 5, %v", x.End, err)
		}
	})
}

func TestBAK3AnswersNameTheHistoryOfTheirLog(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.create("one", "n0")
		n := w.nodes[0]
		v, _ := w.Topic("t")
		set := *v.Sets[0]
		set.InSync, set.Recovered = set.InSync[:1], set.Epoch+1
		w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Epoch: set.Epoch, Set: set}})
		w.settled(time.Minute)
		for topic, want := range map[string]peer.History{"one": {Volume: n.volume()}, "t": {Recovered: set.Recovered}} {
			v, _ := w.Topic(topic)
			r := peer.LogRange{Topic: topic, Incarnation: v.ID, Until: 1}
			empty, err := n.b.Extent(t.Context(), r)
			must(t, errors.Join(err, n.storeIn(t.Context(), topic)))
			x, err := n.b.Extent(t.Context(), r)
			must(t, err)
			if f, err := n.b.Frames(t.Context(), r); err != nil || empty.History != want || x.History != want || f.History != want {
				t.Errorf("%s: %+v, %+v, %+v, %v; want %+v", topic, empty.History, x.History, f.History, err, want)
			}
		}
	})
}

// Its position is the one from before a seek that its successor has answered.
func TestBAK3LeaderThatIsCutOffGivesNoPosition(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		w.consumeFor(5, map[int64]bool{})
		old := w.nodes[0]
		old.setDeaf(true)
		defer old.setDeaf(false)
		old.adrift.Store(true)
		w.cut(old, fault{refuse: true})
		w.nodes[1].succeed()
		pass(10 * time.Second)
		_, err := w.nodes[1].running().Seek(t.Context(), w.queue(), model.TimeOldest)
		must(t, err)
		if _, err := old.running().Extent(t.Context(), peer.LogRange{Topic: "t", Incarnation: w.queue().Incarnation}); !errors.Is(err, model.ErrNotOwner) {
			t.Errorf("the old leader: %v", err)
		}
	})
}
