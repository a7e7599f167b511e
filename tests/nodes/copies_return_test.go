package nodes

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/position"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// watchKills has others take over from nodes that do not run, until the answer is called.
func (w *world) watchKills() (stop func()) {
	ctx, stop := context.WithCancel(w.t.Context())
	go w.watch(ctx, func(n *node) bool { return n.running() == nil })
	return stop
}

func (n *node) purge() error {
	_, err := n.running().Purge(n.w.t.Context(), n.w.queue(), model.PurgeRequest{Settle: true, Storage: true})
	return err
}

// The copies have no record to show: only where their logs go on tells that the leader has lost its own.
func TestRS4cLeaderLosesTheDirectoryOfAnEmptiedPartition(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		must(t, w.nodes[0].purge())
		w.nodes[0].restart(w.nodes[0].loseDirectory)
		w.consumeFor(5, map[int64]bool{})
		must(t, w.leader().store(5))
		w.leader().kill(1)
		defer w.watchKills()()
		got := map[int64]bool{}
		if w.consumeFor(10, got); len(got) != 5 || !got[8] {
			t.Errorf("after a takeover: %v", got)
		}
	})
}

// Two copies, of which one is enough: the one that takes over has lost its directory.
func TestRS4cEmptySuccessorWaitsForTheOldLeader(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.rested(1)
		w.nodes[1].restart(w.nodes[1].loseDirectory)
		w.nodes[0].kill(1)
		defer w.watchKills()()
		pass(10 * time.Second)
		if err := w.nodes[1].store(1); !errors.Is(err, model.ErrNotEnoughReplicas) {
			t.Errorf("a commit: %v", err)
		}
		w.nodes[0].restart(func() {})
		got := map[int64]bool{}
		if w.consumeFor(15, got); len(got) != 8 || w.inSync("t") != 2 {
			t.Errorf("%d of 8 messages, %d in sync", len(got), w.inSync("t"))
		}
	})
}

func TestRS5CopyThatEndsInWhatTheLeaderLostComesBack(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		n := w.nodes[0]
		w.nodes[2].stop()
		must(t, n.store(4))
		n.restart(func() { must(t, n.fs.Remove(logDir+"/00000000000000000000.log")) })
		w.nodes[2].restart(func() {})
		got := map[int64]bool{}
		if w.consumeFor(15, got); len(got) != 12 || w.inSync("t") != 3 {
			t.Errorf("%d of 12 messages, %d in sync", len(got), w.inSync("t"))
		}
	})
}

// A purge makes room also where its mark cannot be made, and a copy that missed it comes back.
func TestRS5CopyComesBackToALogWithoutItsMark(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		n := w.nodes[0]
		w.nodes[2].stop()
		must(t, n.store(4))
		n.fs.Fail(disktest.Rule{Op: disktest.OpOpen, Path: "*.start", Err: syscall.EDQUOT})
		must(t, n.purge())
		n.harm(".log", func(name string) error {
			if !strings.HasSuffix(name, "12.log") {
				t.Errorf("%s is left", name)
			}
			return nil
		})
		n.fs.ClearRules()
		must(t, n.store(4))
		n.restart(func() {})
		w.nodes[2].restart(func() {})
		got := map[int64]bool{}
		if w.consumeFor(15, got); len(got) != 4 || w.inSync("t") != 3 {
			t.Errorf("got %v, %d in sync", got, w.inSync("t"))
		}
	})
}

// An old leader has a record that its successor went on without, and is the first to answer after a restart.
func TestRS4dEndOfACopyThatMayNotLeadIsCut(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0, n1 := w.nodes[0], w.nodes[1]
		w.commit("t", 0, "first")
		w.deposedWithOneMore()
		n1.stop()
		w.link("n1", "n2", fault{delay: 50 * time.Millisecond})
		for _, n := range []*node{n0, n1} {
			n.start()
			n.hear()
		}
		w.consumeFor(10, map[int64]bool{})
		if got := w.stored("t", 0); !slices.Equal(got, []string{"first"}) {
			t.Errorf("stored: %q", got)
		}
	})
}

// deposedWithOneMore has the leader die with a record that no copy has, and another take over.
func (w *world) deposedWithOneMore() {
	n := w.nodes[0]
	w.cut(n, fault{refuse: true})
	go n.store(1)
	pass(100 * time.Millisecond)
	n.kill(1)
	w.cut(n, fault{})
	defer w.watchKills()()
	pass(5 * time.Second)
}

// The old leader has another record at an offset whose segment its successor has lost.
func TestRS4OldLeaderIsCutWhereItsSuccessorHasAGap(t *testing.T) {
	for _, gone := range [][]string{{"01"}, {"00", "01"}} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.copies()
			n1 := w.nodes[1]
			w.commit("t", 0, "a")
			w.deposedWithOneMore()
			w.commit("t", 0, "b")
			n1.restart(func() {})
			w.commit("t", 0, "c")
			n1.restart(func() {
				for _, base := range gone {
					must(t, n1.fs.Remove(logDir+"/000000000000000000"+base+".log"))
				}
			})
			w.nodes[0].restart(func() {})
			pass(10 * time.Second)
			if got := w.stored("t", 0); !slices.Equal(got, []string{"a", "b", "c"}) || w.inSync("t") != 3 {
				t.Errorf("without %v: %q, %d in sync", gone, got, w.inSync("t"))
			}
		})
	}
}

func TestRS4EmptiedLeaderLosesItsEmptySegment(t *testing.T) {
	for _, marked := range []bool{true, false} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.rested(1)
			n := w.nodes[0]
			must(t, n.purge())
			n.restart(func() {
				if n.harm(".log", n.fs.Remove); !marked {
					n.harm(".start", n.fs.Remove)
				}
			})
			must(t, n.store(1))
			pass(10 * time.Second)
			if w.inSync("t") != 3 {
				t.Errorf("marked %v: %d in sync", marked, w.inSync("t"))
			}
		})
	}
}

// A purge empties the successor's log, and the old leader comes back with the segment that it missed that in.
func TestRS4EmptiedCopyJoinsASegmentThatGoesOn(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(4))
		w.consumeFor(4, map[int64]bool{})
		w.deposedWithOneMore()
		_, err := n1.running().Purge(t.Context(), w.queue(), model.PurgeRequest{Storage: true})
		must(t, err)
		n1.stop()
		n0.restart(func() {})
		stop := w.watchKills()
		pass(5 * time.Second)
		stop()
		n1.restart(func() {})
		pass(5 * time.Second)
		must(t, n0.store(1))
		n1.restart(func() {})
		n1.succeed()
		got := map[int64]bool{}
		if w.consumeFor(5, got); len(got) != 2 || w.inSync("t") != 2 {
			t.Errorf("got %v, %d in sync", got, w.inSync("t"))
		}
	})
}

func TestRS10PositionThatCannotBeOpenedHoldsUpNoCommit(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.skipped()
		n := w.nodes[0]
		n.fs.Fail(disktest.Rule{Op: disktest.OpOpen, Path: position.FileName, Err: syscall.EACCES})
		must(t, n.store(1))
		pass(time.Minute)
		must(t, n.store(1))
	})
}

// Its copies are taken out, so that one of them can take over.
func TestRS10PositionThatHangsHoldsUpNoOtherTopic(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		names := []string{"t1", "t2", "t3", "t4", "t5", "t6", "t7", "t8", "t9"}
		for _, name := range names {
			w.createCopied(name, 1)
		}
		w.skipped()
		n := w.nodes[0]
		w.link("n0", "n1", fault{delay: 25 * time.Millisecond}) // so that requests carry several
		w.link("n0", "n2", fault{delay: 25 * time.Millisecond})
		hang := make(chan struct{})
		n.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: logDir + "/" + position.FileName, Hang: hang})
		ctx, stop := context.WithCancel(t.Context())
		var all sync.WaitGroup
		var last [10]atomic.Int64
		for i, name := range append(names, "t") {
			all.Go(func() {
				for n.storeIn(ctx, name) == nil {
					last[i].Store(time.Now().Unix())
				}
			})
			synctest.Wait()
		}
		pass(6 * time.Second)
		for i, name := range names {
			if rest := time.Now().Unix() - last[i].Load(); rest > 1 || w.inSync(name) != 3 {
				t.Errorf("%s: no commit for %d s, %d in sync", name, rest, w.inSync(name))
			}
		}
		if w.inSync("t") != 1 {
			t.Errorf("%d copies of the one that hangs are in sync", w.inSync("t"))
		}
		n.fs.ClearRules()
		close(hang)
		stop()
		all.Wait()
	})
}

// The only copy moves, and its leader dies between taking the new one in and handing over.
func TestRS7aTakeoverAtTheEndOfAMoveLetsTheOldNodeGo(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		w.alter(func(v *model.Topic) { v.Replicas = 1 })
		w.nodes[0].kill(1)
		w.wish(0, "n1")
		defer w.watchKills()()
		pass(10 * time.Second)
		if v, _ := w.Topic("t"); v.Sets[0].Names("n0") {
			t.Errorf("%+v", v.Sets[0])
		}
	})
}

// Two copies on three nodes. The one that takes over has lost records, and the planner replaces the other at once.
func TestRS4aLeaderThatKnowsOfALossWaitsForTheEligibleCopy(t *testing.T) {
	for _, harm := range []func(*node){(*node).loseLastCommit, (*node).loseDirectory} {
		for _, back := range []bool{true, false} {
			bubble(t, 3, func(t *testing.T, w *world) {
				w.twoOfThree()
				n0, n1 := w.nodes[0], w.nodes[1]
				must(t, n0.store(4))
				must(t, n0.store(4))
				pass(3 * time.Second)
				n1.restart(func() { harm(n1) })
				n0.kill(1)
				stop := w.watchKills()
				pass(5 * time.Second)
				stop()
				w.wish(0, "n1", "n2")
				pass(9 * time.Minute)
				if !back {
					pass(2 * time.Minute)
				} else {
					n0.restart(func() {})
					got := map[int64]bool{}
					if w.consumeFor(15, got); len(got) != 8 {
						t.Errorf("%d of 8 messages", len(got))
					}
				}
				must(t, w.leader().store(1))
			})
		}
	}
}
