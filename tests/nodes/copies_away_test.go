package nodes

import (
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/position"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// twoOfThree is t with copies on n0 and n1.
func (w *world) twoOfThree() {
	w.copies()
	w.alter(func(v *model.Topic) { v.Replicas = 2 })
	w.wish(0, "n0", "n1")
	pass(5 * time.Second)
}

// The copy that has the records is away, and still in sync on record when a move begins.
func TestRS4aNoNewCopyJoinsWhileOneInSyncIsUnheard(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.twoOfThree()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(8))
		pass(3 * time.Second)
		n0.restart(n0.loseDirectory)
		n1.kill(1)
		w.wish(0, "n0", "n2")
		got := map[int64]bool{}
		w.consumeFor(20, got)
		n1.restart(func() {})
		if w.consumeFor(15, got); len(got) != 8 {
			t.Errorf("%d of 8 messages", len(got))
		}
	})
}

func TestRS4cMarkOfRetentionHidesNoLoss(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.twoOfThree()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(4))
		must(t, n0.purge())
		must(t, n0.store(8))
		pass(3 * time.Second)
		n1.kill(1)
		n1.harm(".log", n1.fs.Remove)
		n1.restart(func() {})
		n0.kill(1)
		stop := w.watchKills()
		pass(5 * time.Second)
		stop()
		w.wish(0, "n1", "n2")
		pass(20 * time.Second)
		n0.restart(func() {})
		got := map[int64]bool{}
		if w.consumeFor(15, got); len(got) != 8 {
			t.Errorf("%d of 8 messages", len(got))
		}
	})
}

func TestRS5CopyThatEndsInAMiddleSegmentThatTheLeaderLostComesBack(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0, n2 := w.nodes[0], w.nodes[2]
		w.commit("t", 0, "a")
		n0.restart(func() {})
		w.commit("t", 0, "b")
		pass(3 * time.Second)
		n2.stop()
		n0.restart(func() {})
		w.commit("t", 0, "c")
		n0.restart(func() { must(t, n0.fs.Remove(logDir+"/00000000000000000001.log")) })
		n2.restart(func() {})
		w.wish(0, "n2", "n1")
		pass(time.Minute)
		if got := w.stored("t", 0); w.leader() != n2 || !slices.Equal(got, []string{"a", "b", "c"}) {
			t.Errorf("%s leads, with %q", w.leader().id, got)
		}
	})
}

// The leader lost its end, gave the other copy up and went on. That one knows other records as committed.
func TestRS4CopyOfAnotherHistoryStaysOut(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.twoOfThree()
		n0, n1 := w.nodes[0], w.nodes[1]
		name := logDir + "/00000000000000000000.log"
		w.commit("t", 0, "old")
		first, err := disk.ReadFile(n0.fs, name, 1<<20)
		must(t, err)
		for range 5 {
			w.commit("t", 0, "lost")
		}
		ds, err := n0.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 2})
		must(t, err)
		for _, d := range ds {
			must(t, n0.running().Settle(t.Context(), "t", model.Settlement{Handle: d.Handle, Op: model.Ack}))
		}
		pass(3 * time.Second)
		n1.stop()
		n0.kill(1)
		must(t, n0.fs.Corrupt(name, func(all []byte) []byte { return all[:len(first)] }))
		n0.restart(func() {})
		w.wish(0, "n0", "n2")
		pass(11 * time.Minute)
		w.commit("t", 0, "new")
		w.wish(0, "n0", "n1")
		n1.restart(func() {})
		pass(time.Minute)
		if v, _ := w.Topic("t"); slices.Contains(v.Sets[0].InSync, n1.volume()) {
			t.Errorf("%+v", v.Sets[0])
		}
	})
}

func TestRS10PositionThatHangsHoldsUpNoHandOver(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.skipped()
		pass(5 * time.Second)
		hang := make(chan struct{})
		w.nodes[0].fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: logDir + "/" + position.FileName, Hang: hang})
		w.wish(0, "n1", "n0", "n2")
		if pass(2 * time.Second); w.leader().id != "n1" {
			t.Errorf("%s leads", w.leader().id)
		}
		w.nodes[0].fs.ClearRules()
		close(hang)
		pass(time.Second)
	})
}

func TestPOS2DamageToEitherSlotUndoesNoSeek(t *testing.T) {
	for _, slot := range []int{0, 4096} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.rested(2)
			n := w.nodes[0]
			w.consumeFor(5, map[int64]bool{})
			_, err := n.running().Seek(t.Context(), w.queue(), model.TimeOldest)
			must(t, err)
			n.restart(func() {
				must(t, n.fs.Corrupt(logDir+"/"+position.FileName, func(b []byte) []byte { b[slot+20] ^= 1; return b }))
			})
			got := map[int64]bool{}
			if w.consumeFor(5, got); len(got) != 8 {
				t.Errorf("slot at %d: %d of 8 messages", slot, len(got))
			}
		})
	}
}

// The leader's log is damaged, and the copy that has those records is the one that moves.
func TestRS4bMoveKeepsWhatOnlyTheLeavingCopyHas(t *testing.T) {
	for _, wish := range [][]string{{"n0", "n2"}, {"n2", "n0"}} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.twoOfThree()
			n0 := w.nodes[0]
			w.commit("t", 0, "first")
			w.commit("t", 0, payloadAt(1))
			w.commit("t", 0, "last")
			n0.restart(func() { n0.damage([]int64{1}) })
			w.wish(0, wish...)
			pass(time.Minute)
			w.nodes[1].stop()
			got := map[int64]bool{}
			if w.consumeFor(5, got); len(got) != 3 {
				t.Errorf("to %v: got %v", wish, got)
			}
		})
	}
}

// The old leader has one record too many, and its successor loses just one: their places are the same.
func TestRS4OldLeaderIsCutWhereItsSuccessorLostItsEnd(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n1 := w.nodes[1]
		w.commit("t", 0, "a")
		w.deposedWithOneMore()
		w.commit("t", 0, "b")
		pass(3 * time.Second)
		n1.stop()
		must(t, n1.fs.Remove(logDir+"/00000000000000000001.log"))
		w.link("n1", metadata, fault{delay: 5 * time.Millisecond})
		w.link("n1", "n2", fault{delay: time.Millisecond})
		w.nodes[0].restart(func() {})
		n1.restart(func() {})
		pass(10 * time.Second)
		if got := w.stored("t", 0); !slices.Equal(got, []string{"a", "b"}) || w.inSync("t") != 3 {
			t.Errorf("%q, %d in sync", got, w.inSync("t"))
		}
	})
}

func TestRS10ManyCursorsOnASlowDiskStopNoCommits(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n := w.nodes[0]
		must(t, n.store(1))
		defer w.nodes[1].slowDisk(10*time.Millisecond, true)()
		for i := range 200 {
			must(t, disk.WriteFileAtomic(n.fs, text("%s/c%d.offset", logDir, i), []byte{1}))
		}
		must(t, n.store(1))
		pass(10 * time.Second)
		must(t, n.store(1))
	})
}

// The position could not be read at the opening, and can be while the hand-over is under way.
func TestRS9QueueThatIsLoadedDuringAHandOverLeasesNothing(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.running().Settle(t.Context(), "t", model.Settlement{Handle: n0.leased(1)[0].Handle, Op: model.Ack}))
		must(t, n0.store(1))
		pass(3 * time.Second)
		n0.restart(func() {
			n0.fs.Fail(disktest.Rule{Op: disktest.OpOpen, Path: logDir + "/" + position.FileName, Err: syscall.EMFILE})
		})
		must(t, n0.store(1))
		n0.fs.ClearRules()
		pass(5 * time.Second)
		w.link("n0", metadata, fault{delay: 500 * time.Millisecond})
		w.wish(0, "n1", "n0", "n2")
		pass(300 * time.Millisecond)
		if ds, _ := n0.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 1}); len(ds) > 0 {
			t.Errorf("offset %d is leased, and the successor does not know", ds[0].Offset)
		}
		pass(3 * time.Second)
		got := map[int64]bool{}
		if w.consumeFor(2, got); w.leader().id != "n1" || len(got) != 2 {
			t.Errorf("%s delivers %v", w.leader().id, got)
		}
	})
}

// A log of a deleted topic that does not close is to the next life what one that does not open is.
func TestRS7bLifeBehindAHungCopyIsGivenAwayAndHoldsUpNoOther(t *testing.T) {
	testutil.Long(t)
	inRealTime(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.createCopied("other", 2) // n1 leads partition 1 of each
		w.createCopied("x", 2)
		n0, n1, hang := w.nodes[0], w.nodes[1], make(chan struct{})
		defer close(hang)
		must(t, n0.storeIn(t.Context(), "x"))
		n1.fs.Fail(disktest.Rule{Op: disktest.OpSync, Path: "data/topics/x/p00000/*.log", Hang: hang})
		must(t, n0.storeIn(t.Context(), "x"))
		n1.fs.ClearRules() // only that one call hangs
		w.forget("x")
		w.createCopied("x", 2)
		x, _ := w.Topic("x")
		go n1.running().Commit(t.Context(), "x", 1, []model.Record{{Content: model.Content{Payload: []byte("x")}, Incarnation: x.ID, AcceptedAt: 1}})
		testutil.Eventually(t, time.Minute, func() bool { x, _ = w.Topic("x"); return x.Sets[1].Leader != "n1" }, "x/1 is given away")
		other, _ := w.Topic("other")
		set := *other.Sets[1]
		set.Replicas = []string{"n2", "n1", "n0"}
		w.changeReplicas([]catalog.ReplicaChange{{Topic: "other", ID: other.ID, Partition: 1, Epoch: set.Epoch, Set: set}})
		testutil.Eventually(t, time.Minute, func() bool { other, _ = w.Topic("other"); return other.Sets[1].Leader == "n2" }, "other/1 is handed over")
	})
}
