package nodes

import (
	"context"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// commitsWithin has a producer try whoever leads each second, until one commit succeeds.
func (w *world) commitsWithin(seconds int) {
	w.t.Helper()
	var err error
	for range seconds {
		if err = w.leader().store(1); err == nil {
			return
		}
		pass(time.Second)
	}
	w.t.Fatalf("no commit in %d s, and %s leads: %v", seconds, w.leader().id, err)
}

func TestRS7bLeaderWhoseDiskRefusesHandsOver(t *testing.T) {
	for name, r := range map[string]disktest.Rule{
		"full": {Op: disktest.OpWrite, Err: syscall.ENOSPC},
		"all":  {},
		"sync": {Op: disktest.OpSync},
		"log":  {Op: disktest.OpWrite, Path: logDir + "/*.log", Err: syscall.ENOSPC},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				w.rested(2)
				n0 := w.nodes[0]
				must(t, n0.store(1))
				leased, err := n0.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 1})
				must(t, err)
				n0.fs.Fail(r)
				w.commitsWithin(5)
				must(t, w.leader().running().Settle(t.Context(), "t", model.Settlement{Handle: leased[0].Handle, Op: model.Ack}))
				n0.fs.ClearRules()
				w.settled(time.Minute)
			})
		})
	}
}

// To pass the lead around would only cost the leases of those who make room.
func TestRS7bLeadStaysWhereAllDisksAreFull(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		n0 := w.nodes[0]
		must(t, n0.store(1))
		leased, err := n0.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 1})
		must(t, err)
		pass(3 * time.Second)
		for _, n := range w.nodes {
			n.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Err: syscall.ENOSPC})
		}
		for range 10 {
			if n0.store(1) == nil || w.leader() != n0 {
				t.Fatalf("a commit succeeds, or %s leads", w.leader().id)
			}
			pass(time.Second)
		}
		must(t, n0.running().Settle(t.Context(), "t", model.Settlement{Handle: leased[0].Handle, Op: model.Ack}))
		for _, n := range w.nodes {
			n.fs.ClearRules()
		}
		w.commitsWithin(5)
	})
}

func TestRS7bLeadGoesRoundSlowlyWhereNoDiskTakesAMessage(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		for _, n := range w.nodes {
			n.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Path: logDir + "/*.log", Err: syscall.ENOSPC})
		}
		var led []string
		for range 90 {
			led = append(led, w.leader().id)
			_ = w.leader().store(1)
			pass(100 * time.Millisecond)
		}
		if led = slices.Compact(led); !slices.Equal(led, []string{"n0", "n1", "n2"}) {
			t.Errorf("led by %q", led)
		}
		for _, n := range w.nodes {
			n.fs.ClearRules()
		}
		w.settled(time.Minute)
	})
}

func TestRS7bPartitionThatDoesNotOpenIsGivenAway(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.rested(2)
			n0, hang := w.nodes[0], make(chan struct{})
			rule := disktest.Rule{Op: disktest.OpRead, Path: logDir + "/*.log"}
			if hangs {
				rule.Hang = hang
			}
			n0.restart(func() { n0.fs.Fail(rule) })
			go n0.store(1) // one only: a second would wait on a mutex, which stops fake time
			if pass(9 * time.Second); w.leader() != n0 {
				t.Error("given away before its time")
			}
			pass(2 * time.Second)
			got := map[int64]bool{}
			if w.leader() == n0 {
				t.Errorf("hangs=%t: not given away", hangs)
			} else if w.consumeFor(1, got); len(got) != 8 {
				t.Errorf("got %v", got)
			}
			n0.fs.ClearRules()
			close(hang)
			if hangs { // it was only slow, so it is taken back at once
				w.settled(5 * time.Second)
			}
			w.settled(time.Minute)
		})
	}
}

func TestRS7bEachTryToOpenHasTwiceTheTime(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.rested(2)
		for _, n := range w.nodes {
			n.restart(func() { n.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: logDir + "/*.log"}) })
		}
		changes := 0
		for range 150 { // 10 s for each, then 20, then 40
			was := w.leader()
			_ = was.store(1)
			if pass(time.Second); w.leader() != was {
				changes++
			}
		}
		if changes != 6 {
			t.Errorf("the lead changed %d times", changes)
		}
		for _, n := range w.nodes {
			n.fs.ClearRules()
		}
		w.commitsWithin(5)
	})
}

// The first copy in the wish has just died. The lead must not come back from there to the disk that hangs.
func TestRS7bHungLeaderLeavesTheSet(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		n0, hang := w.nodes[0], make(chan struct{})
		must(t, n0.store(1))
		pass(3 * time.Second)
		w.nodes[1].kill(1)
		n0.fs.Fail(disktest.Rule{Op: disktest.OpSync, Path: logDir + "/*.log", Hang: hang})
		go n0.store(1)
		pass(2 * time.Minute)
		if v, _ := w.Topic("t"); w.leader() == n0 || w.inSync("t") != 2 {
			t.Errorf("%+v", v.Sets[0])
		}
		close(hang)
		w.nodes[1].restart(func() {})
		w.settled(time.Minute)
	})
}

func TestRS7bAnyReadThatHangsCounts(t *testing.T) {
	for name, use := range map[string]func(*node){
		"for the copies": func(n *node) { _ = n.storeFrames(context.Background(), "t") },
		"for a consumer": func(n *node) {
			_, _ = n.running().Consume(context.Background(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 1})
		},
		"for repeats": func(n *node) {
			_, _ = n.running().Find(context.Background(), "t", 0, []model.DedupID{{Origin: 1, Seq: 1}}, 0)
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				w.rested(2)
				n0, hang := w.nodes[0], make(chan struct{})
				must(t, n0.store(1))
				pass(3 * time.Second)
				n0.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: logDir + "/*.log", Hang: hang})
				go use(n0)
				if pass(10 * time.Second); w.leader() != n0 {
					t.Error("given away before its time")
				}
				if pass(10 * time.Second); w.leader() == n0 {
					t.Error("not given away")
				}
				close(hang)
				w.settled(time.Minute)
			})
		})
	}
}

func TestRS7bEachCopyIsOfferedTheLead(t *testing.T) {
	for _, path := range []string{"", logDir + "/*.log"} {
		bubble(t, 5, func(t *testing.T, w *world) {
			w.rested(3)
			must(t, w.nodes[0].store(1))
			pass(3 * time.Second)
			for _, n := range w.nodes[:2] {
				n.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Path: path, Err: syscall.ENOSPC})
			}
			w.commitsWithin(5)
			for _, n := range w.nodes[:2] {
				n.fs.ClearRules()
			}
		})
	}
}

func TestRS7bOnePartitionThatAilsKeepsNoOtherAway(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		n0 := w.nodes[0]
		w.wish(0, "n1", "n0", "n2")
		pass(time.Second)
		must(t, w.nodes[1].store(1))
		n0.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "data/topics/bad/p00000/*"})
		if n0.storeIn(t.Context(), "bad") == nil {
			t.Fatal("the commit succeeds")
		}
		w.wish(0, "n0", "n1", "n2")
		if pass(time.Second); w.leader() != n0 {
			t.Errorf("%s leads", w.leader().id)
		}
		n0.fs.ClearRules()
	})
}

// The first copy in the wish has just died, and is not known to be dead.
func TestRS9StopTriesEachSuccessor(t *testing.T) {
	bubble(t, 5, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.store(10))
		pass(3 * time.Second)
		w.nodes[1].kill(1)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		leased, err := n0.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 1})
		must(t, err)
		n0.running().TransferAll(ctx, w.Range, func(string) bool { return true })
		if pass(time.Second); w.leader() != w.nodes[2] {
			t.Fatalf("%s leads", w.leader().id)
		}
		must(t, w.leader().running().Settle(t.Context(), "t", model.Settlement{Handle: leased[0].Handle, Op: model.Ack}))
	})
}

// Its disk is good enough for a copy, and cannot remove the queue that it is handed.
func TestRS7bPartitionThatDidNotOpenIsNotTakenBackAtOnce(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		n0 := w.nodes[0]
		w.wish(0, "n1", "n0", "n2")
		pass(3 * time.Second)
		n0.fs.Fail(disktest.Rule{Op: disktest.OpRemove, Path: logDir + "/*"})
		w.wish(0, "n0", "n1", "n2")
		pass(12 * time.Second)
		for range 35 {
			must(t, w.leader().store(1))
			pass(time.Second)
		}
		n0.fs.ClearRules()
		w.settled(10 * time.Second)
	})
}

// A commit of several frames is read back for the copies. More partitions hang than there are requests to a node.
func TestRS7bReadsThatHangHoldUpNoOtherPartition(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.ledByFirst(20)
		defer w.watchKills()()
		n0, hang := w.nodes[0], make(chan struct{})
		defer close(hang)
		n0.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: "data/topics/t1?/p00000/*.log", Hang: hang})
		for i := range 10 {
			go n0.storeFrames(t.Context(), text("t1%d", i))
			synctest.Wait()
		}
		stored := make(chan error, 1)
		go func() { stored <- n0.storeFrames(t.Context(), "t5") }()
		if pass(3 * time.Second); len(stored) == 0 {
			t.Fatal("the commit to a sound partition waits")
		}
		must(t, <-stored)
	})
}

// Every step to a copy that is behind carries records, for which it has no room.
func TestRS5CopyAtItsReserveDropsWhatExpired(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0, n2 := w.nodes[0], w.nodes[2]
		v, _ := w.Topic("t")
		_, err := n0.running().Commit(t.Context(), "t", 0, []model.Record{{Content: model.Content{Payload: make([]byte, 900<<10)}, Incarnation: v.ID, AcceptedAt: 1}})
		must(t, err)
		pass(2 * time.Hour)
		n0.restart(func() {}) // a new segment
		must(t, n0.store(1))
		n2.fs.SetCapacity(reserve + 800<<10)
		if done, err := n2.in.TakeSpace(1 << 40); err == nil { // has it look at its free space
			done()
		}
		w.link("n0", "n2", fault{refuse: true})
		must(t, n0.store(1))
		pass(3 * time.Second) // until it knows that it is out of sync, it keeps no reserve
		w.link("n0", "n2", fault{})
		if pass(time.Minute); w.inSync("t") != 2 {
			t.Fatal("it came into sync without room")
		}
		w.alter(func(v *model.Topic) { v.RetentionMS = 3_600_000 })
		if pass(10 * time.Minute); w.inSync("t") != 3 {
			t.Error("it has not made room")
		}
	})
}
