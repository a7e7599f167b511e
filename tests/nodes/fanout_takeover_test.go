package nodes

import (
	"testing"
	"time"
)

// withChild is t with copies and its child c, whose cursor runs.
func (w *world) withChild() {
	w.copies()
	w.create("c", "n2")
	w.attach("t", "c", 0)
	for _, n := range w.nodes {
		n.hear()
	}
	w.commit("t", 0, "first")
	pass(3 * time.Second)
}

// dieAfter has the leader of t answer a commit and die before the child has it, or the copies are told.
func (w *world) dieAfter(payload string) {
	w.nodes[0].e.Halt("t", 0)
	w.commit("t", 0, payload)
	w.nodes[0].kill(1)
}

// No commit follows that would wake the cursor.
func TestChildGetsWhatANewLeaderInherited(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.withChild()
		w.dieAfter("last")
		w.link("n1", "n2", fault{refuse: true})
		w.nodes[1].succeed()
		pass(2 * time.Second)
		w.link("n1", "n2", fault{})
		pass(time.Minute)
		w.copied("c", []string{"first", "last"})
	})
}

func TestACopyClosedBeforeItWasToldVouchesForNoEnd(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.withChild()
		w.nodes[0].e.Halt("t", 0)
		w.commit("t", 0, "last")
		for _, n := range []*node{w.nodes[1], w.nodes[2], w.nodes[0]} {
			n.stop()
		}
		w.wish(0, "n1", "n2")
		w.nodes[1].restart(func() {})
		w.nodes[2].restart(func() {})
		w.nodes[1].succeed()
		pass(time.Minute)
		if end, exact, err := w.nodes[1].b.Tail("t", w.queue().Incarnation, 0); end != 2 || !exact {
			t.Errorf("the log is said to end at %d of 2, exact: %v, %v", end, exact, err)
		}
		w.copied("c", []string{"first", "last"})
	})
}

// Else a remote child could be detached with records unsent, and an attach would begin at 0.
func TestRS3bABlankVolumeKnowsNoEndOfItsPredecessorsLog(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.withChild()
		w.dieAfter("last")
		n := w.nodes[0]
		n.wipe()
		n.restart(func() {})
		if l := n.lag("t", "c"); l.LagComplete {
			t.Errorf("the child lacks a record, and is listed as %+v", l)
		}
		if end, err := n.b.HighWatermark("t", w.queue().Incarnation, 0); err == nil {
			t.Errorf("the log is said to end at %d of 2", end)
		}
	})
}

// The leader takes its empty log for one that begins anew, gives way, and leads again with the records of a copy.
func TestFO17ALogThatCopiesBringBackIsNotBackfilled(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		w.create("c", "n2")
		w.attach("t", "c", 0)
		for _, n := range w.nodes {
			n.hear()
		}
		w.nodes[0].restart(w.nodes[0].loseDirectory)
		w.consumeFor(20, map[int64]bool{})
		if w.leader() != w.nodes[0] {
			t.Fatal("the lead did not come back")
		}
		w.commit("t", 0, "new")
		pass(5 * time.Second)
		w.copied("c", []string{"new"})
	})
}
