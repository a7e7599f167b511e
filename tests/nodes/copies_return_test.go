package nodes

import (
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/disktest"
	"github.com/narad-mq/narad/internal/model"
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
		w.cut(n0, fault{refuse: true})
		go n0.store(1)
		pass(100 * time.Millisecond)
		n0.kill(1)
		w.cut(n0, fault{})
		stop := w.watchKills()
		pass(5 * time.Second)
		stop()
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
