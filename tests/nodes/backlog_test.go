package nodes

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
)

// queue names partition 0 of t.
func (w *world) queue() model.PartitionID {
	v, _ := w.Topic("t")
	return model.PartitionID{Topic: "t", Incarnation: v.ID}
}

// succeed has a node take partition 0 of t over, and keep it.
func (n *node) succeed() {
	n.w.t.Helper()
	v, _ := n.w.Topic("t")
	set, ok := replicaset.FailOver(*v.Sets[0], v.MinCopiesOf(v.Sets[0]), func(v model.Volume) bool { return v == n.volume() })
	if !ok {
		n.w.t.Fatalf("%s may not take over: %+v", n.id, set)
	}
	i := slices.Index(set.Replicas, n.id)
	set.Replicas = slices.Concat(set.Replicas[i:], set.Replicas[:i])
	n.w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Epoch: set.Epoch, Set: set}})
	pass(time.Second)
}

// ready is what a node says of partition 0 of t; -1 = that it cannot tell.
func (n *node) ready() int64 {
	n.w.t.Helper()
	v, _ := n.w.Topic("t")
	s, err := n.running().Describe(v, 0)
	if must(n.w.t, err); s.Messages == nil {
		return -1
	}
	return s.Messages.Ready
}

// Copies that leave too small a set may still take over (RS-7a), and would undo it.
func TestQ39NothingIsConfirmedThatASuccessorLacks(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n := w.nodes[0]
		must(t, n.store(5))
		w.nodes[1].kill(1)
		w.nodes[2].kill(1)
		_, seek := n.b.Seek(t.Context(), w.queue(), model.TimeNewest)
		_, purge := n.b.Purge(t.Context(), w.queue(), model.PurgeRequest{Settle: true})
		if !errors.Is(seek, model.ErrNotEnoughReplicas) || !errors.Is(purge, model.ErrNotEnoughReplicas) || n.ready() != 5 {
			t.Errorf("seek: %v; purge: %v; %d are ready", seek, purge, n.ready())
		}
		_, err := n.b.Purge(t.Context(), w.queue(), model.PurgeRequest{Storage: true}) // full disks may be why they left
		must(t, err)
	})
}

// The last commit was answered, and its copies were not told so.
func TestQ30ANewLeaderCallsNoQueueEmptyWhoseEndIsOpen(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		must(t, w.nodes[0].store(5))
		w.nodes[0].kill(1)
		n := w.nodes[1]
		w.link("n1", "n2", fault{silent: true})
		n.succeed()
		if got := n.ready(); got != -1 {
			t.Errorf("%d of 5 are said to be ready", got)
		}
		if page, err := n.b.Peek(t.Context(), w.queue(), model.PeekRequest{Limit: 9, Bytes: 99}); err == nil {
			t.Errorf("a peek shows %d of 5", len(page.Messages))
		}
		if end, err := n.b.OffsetAt(t.Context(), w.queue(), model.TimeNewest); err == nil {
			t.Errorf("the log is said to end at %d of 5", end)
		}
		if end, exact, _ := n.b.Tail("t", w.queue().Incarnation, 0); exact {
			t.Errorf("a child that has %d of 5 is said to have no lag", end)
		}
		if done, err := n.b.Purge(t.Context(), w.queue(), model.PurgeRequest{Settle: true}); err == nil {
			t.Errorf("a purge is done with %d of 5", done.Messages)
		}
		w.link("n1", "n2", fault{})
		if pass(10 * time.Second); n.ready() != 5 {
			t.Errorf("%d of 5 are ready in the end", n.ready())
		}
	})
}

// The copy has a record too many, and its leader has had no news since it started.
func TestQ39ACopyThatIsCutBackGetsTheSeekItMissed(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		old, next := w.nodes[0], w.nodes[1]
		must(t, old.store(5))
		_, err := old.b.Seek(t.Context(), w.queue(), model.TimeNewest)
		must(t, err)
		w.cut(old, fault{refuse: true})
		go old.store(1)
		pass(time.Second)
		old.kill(1)
		w.cut(old, fault{})
		next.succeed()
		_, err = next.b.Seek(t.Context(), w.queue(), model.TimeOldest)
		must(t, err)
		next.restart(func() {})
		old.restart(func() {})
		w.settled(time.Minute)
		next.kill(1)
		if old.succeed(); old.ready() != 5 {
			t.Errorf("%d of 5 are ready", old.ready())
		}
	})
}

func TestQ30ABlankVolumeDescribesNoPartitionWithCopies(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		n := w.nodes[0]
		n.restart(n.wipe)
		v, _ := w.Topic("t")
		if s, err := n.b.Describe(v, 0); !errors.Is(err, model.ErrNotOwner) {
			t.Errorf("described as %+v, %v", s.Messages, err)
		}
	})
}

func TestRS4cPeekTakesNoLostDirectoryForEmpty(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		w.nodes[0].restart(w.nodes[0].loseDirectory)
		q := model.PeekRequest{Limit: 9, Bytes: 99}
		if page, err := w.nodes[0].b.Peek(t.Context(), w.queue(), q); !errors.Is(err, model.ErrNotOwner) {
			t.Errorf("at once: %d of 8, %v", len(page.Messages), err)
		}
		pass(10 * time.Second)
		if page, err := w.leader().b.Peek(t.Context(), w.queue(), q); err != nil || len(page.Messages) != 8 {
			t.Errorf("later: %d of 8, %v", len(page.Messages), err)
		}
	})
}

func TestRS4cOffsetsTakeNoLostDirectoryForEmpty(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		w.nodes[0].restart(w.nodes[0].loseDirectory)
		if at, err := w.nodes[0].running().OffsetAt(t.Context(), w.queue(), model.TimeNewest); err == nil && at != 8 {
			t.Errorf("at once it ends at %d of 8", at)
		}
		pass(10 * time.Second)
		if at, err := w.leader().running().OffsetAt(t.Context(), w.queue(), model.TimeNewest); err != nil || at != 8 {
			t.Errorf("later it ends at %d of 8, %v", at, err)
		}
	})
}

func TestQ30LeaderThatKnowsOfItsLossHasNoDepth(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		w.nodes[1].stop()
		w.nodes[2].stop()
		w.nodes[0].restart(w.nodes[0].loseDirectory)
		if _, err := w.extent(); err == nil {
			t.Fatal("it does not know")
		}
		pass(time.Minute)
		v, _ := w.Topic("t")
		if st, err := w.nodes[0].running().Describe(v, 0); err != nil || st.Messages != nil {
			t.Errorf("depth %+v of 8, %v", st.Messages, err)
		}
	})
}
