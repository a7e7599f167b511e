package nodes

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// slowDisk has the disk end one sync every d, or all that wait if it shares them, until the answer is called.
func (n *node) slowDisk(d time.Duration, shares bool) (stop func()) {
	ctx, stop := context.WithCancel(n.w.t.Context())
	turn := make(chan struct{})
	n.fs.Fail(disktest.Rule{Op: disktest.OpSync, N: 1 << 30, Hang: turn})
	n.fs.Fail(disktest.Rule{Op: disktest.OpSyncDir, N: 1 << 30, Hang: turn})
	go func() {
		defer close(turn)
		for clock.Sleep(ctx, clock.Real(), d) {
			for more := true; more; {
				select {
				case turn <- struct{}{}:
					more = shares
				default:
					more = false
				}
			}
		}
	}()
	return stop
}

// ledByFirst makes topics of one partition that the first node has open, and answers how to count those that it leads.
func (w *world) ledByFirst(topics int) (count func() int) {
	w.copies()
	for i := range topics {
		w.createCopied(text("t%d", i), 1)
		must(w.t, w.nodes[0].storeIn(w.t.Context(), text("t%d", i)))
	}
	pass(5 * time.Second)
	return func() (n int) {
		for i := range topics {
			if v, _ := w.Topic(text("t%d", i)); v.Sets[0].Leader == "n0" {
				n++
			}
		}
		return n
	}
}

// wishFor changes the wish of the first topics of ledByFirst at once.
func (w *world) wishFor(topics int, replicas ...string) {
	var all []catalog.ReplicaChange
	for i := range topics {
		v, _ := w.Topic(text("t%d", i))
		set := *v.Sets[0]
		set.Replicas = replicas
		all = append(all, catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Epoch: set.Epoch, Set: set})
	}
	w.changeReplicas(all)
}

func TestRS9StopHandsOverToASlowDisk(t *testing.T) {
	for topics, sync := range map[int]time.Duration{1: 200 * time.Millisecond, 40: 30 * time.Millisecond} {
		bubble(t, 2, func(t *testing.T, w *world) {
			led := w.ledByFirst(topics)
			defer w.nodes[1].slowDisk(sync, false)()
			w.nodes[0].running().TransferAll(t.Context(), w.Range, func(string) bool { return true })
			if n := led(); n > 0 {
				t.Errorf("%d of %d are not handed over", n, topics)
			}
		})
	}
}

// The preferred leader gets all back within 10 s of its restart. This disk is quick enough for that without
// turns: TestRS9FewerGoAtOnceToADiskThatIsTooSlowForEight has one that needs them.
func TestRS14ManyLeadsGoBackToASlowDisk(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		led, n0 := w.ledByFirst(100), w.nodes[0]
		n0.running().TransferAll(t.Context(), w.Range, func(string) bool { return true })
		pass(time.Second)
		n0.stop()
		pass(5 * time.Second)
		n0.start()
		n0.hear()
		defer n0.slowDisk(10*time.Millisecond, false)()
		if pass(10 * time.Second); led() != 100 {
			t.Errorf("%d of 100 are back", led())
		}
	})
}

// The other copy in sync is to leave, and the one that replaces it is not made yet.
func TestRS9CopyThatIsToLeaveIsASuccessor(t *testing.T) {
	for _, stops := range []bool{true, false} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.twoOfThree()
			n0 := w.nodes[0]
			w.link("n0", "n2", fault{refuse: true})
			w.wish(0, "n0", "n2")
			pass(time.Second)
			must(t, n0.store(1))
			if stops {
				n0.running().TransferAll(t.Context(), w.Range, func(string) bool { return true })
			} else {
				n0.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Err: syscall.ENOSPC})
				defer n0.fs.ClearRules()
				_ = n0.store(1)
			}
			if pass(time.Second); w.leader() == n0 {
				t.Errorf("stops=%t: not handed over", stops)
			}
		})
	}
}

// handsAllOver gives the first node the time of a stop.
func (w *world) handsAllOver(led func() int) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), 5*time.Second)
	defer cancel()
	w.nodes[0].running().TransferAll(ctx, w.Range, func(string) bool { return true })
	if n := led(); n > 0 {
		w.t.Errorf("%d are not handed over", n)
	}
}

func TestRS9StopHandsMoreAtOnceToADiskThatSharesSyncs(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		led := w.ledByFirst(150)
		defer w.nodes[1].slowDisk(100*time.Millisecond, true)()
		w.handsAllOver(led)
	})
}

func TestRS9StopWaitsOnceForASuccessorThatIsPaused(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		led := w.ledByFirst(100)
		w.link("n0", "n1", fault{silent: true})
		w.handsAllOver(led)
	})
}

func TestRS9PartitionsDoNotStandStillInLine(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		led := w.ledByFirst(30)
		w.nodes[0].running().HaltWith(func(topic string, _ int) func() {
			began := time.Now()
			return func() {
				if took := time.Since(began); took > 2*time.Second {
					t.Errorf("%s stood still for %s", topic, took)
				}
			}
		})
		w.link("n0", "n1", fault{delay: 1500 * time.Millisecond})
		w.wishFor(30, "n1", "n0")
		if pass(time.Minute); led() > 0 {
			t.Errorf("%d have not moved", led())
		}
	})
}

func TestRS9StopPassesOverASuccessorWhoseDiskHangs(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		led, hang := w.ledByFirst(100), make(chan struct{})
		defer close(hang)
		w.nodes[1].fs.Fail(disktest.Rule{Op: disktest.OpSync, Hang: hang})
		w.handsAllOver(led)
	})
}

func TestRS9StopTriesItsOnlySuccessorAgain(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		led := w.ledByFirst(100)
		w.link("n0", "n1", fault{silent: true})
		time.AfterFunc(100*time.Millisecond, func() { w.link("n0", "n1", fault{}) })
		w.handsAllOver(led)
	})
}

func TestRS9SlowHandOversOfThePastDoNotSlowAStop(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		led := w.ledByFirst(24)
		w.wishFor(8, "n1", "n0")
		w.link("n0", "n1", fault{delay: 1300 * time.Millisecond})
		pass(20 * time.Second)
		w.link("n0", "n1", fault{})
		w.wishFor(8, "n0", "n1")
		pass(10 * time.Second)
		defer w.nodes[1].slowDisk(400*time.Millisecond, true)()
		w.handsAllOver(led)
	})
}

// The first eight at once outlast their requests, and so they would at each try.
func TestRS9FewerGoAtOnceToADiskThatIsTooSlowForEight(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		led := w.ledByFirst(24)
		defer w.nodes[1].slowDisk(250*time.Millisecond, false)()
		w.wishFor(24, "n1", "n0")
		if pass(time.Minute); led() > 0 {
			t.Errorf("%d have not moved", led())
		}
	})
}

func TestRS9ThoseInLineFollowANewWish(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		led := w.ledByFirst(60)
		w.link("n0", "n1", fault{delay: 1500 * time.Millisecond})
		w.wishFor(60, "n1", "n0", "n2")
		pass(10 * time.Second)
		w.wishFor(60, "n2", "n0", "n1")
		if pass(10 * time.Second); led() > 0 {
			t.Errorf("%d have not gone to the sound node", led())
		}
	})
}

// Each would have its own turn too rarely for that.
func TestRS13aAllInLineForASuccessorThatTakesNoneAreStuck(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.ledByFirst(80)
		defer w.nodes[1].slowDisk(1810*time.Millisecond, true)()
		w.wishFor(80, "n1", "n2")
		pass(90 * time.Second)
		for i := range 80 {
			if got := w.nodes[0].stuck(text("t%d", i)); len(got) != 1 {
				t.Fatalf("stuck of t%d: %v", i, got)
			}
		}
	})
}

func TestRS9LeasesSurviveAWantOfDescriptorsAtTheSuccessor(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(3))
		leased, err := n0.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: -1, Max: 10})
		must(t, err)
		n1.fs.Fail(disktest.Rule{Op: disktest.OpOpen, Path: "handover", N: 1, Err: syscall.EMFILE})
		w.wish(0, "n1", "n0", "n2")
		pass(20 * time.Second) // a partition that is not opened is given away sooner
		must(t, n1.running().Settle(t.Context(), "t", model.Settlement{Handle: leased[0].Handle, Op: model.Ack}))
	})
}

// The broker has found the partition to be its own, and the hand-over ends before the partition looks. Only
// ErrNotOwner has the router go on to the next leader: another refusal is a 503 to the client.
func TestRS9AckThatMeetsTheEndOfAHandOverIsSentOn(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(1))
		leased, err := n0.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: -1, Max: 1})
		must(t, err)
		pass(time.Second) // so that the ack is the next to ask
		handOver := func() {
			w.wish(0, "n1", "n0")
			pass(time.Second)
		}
		n0.meanwhile.Store(&handOver)
		if err := n0.running().Settle(t.Context(), "t", model.Settlement{Handle: leased[0].Handle, Op: model.Ack}); !errors.Is(err, model.ErrNotOwner) {
			t.Fatalf("ack at the old leader: %v, want %v", err, model.ErrNotOwner)
		}
		must(t, n1.running().Settle(t.Context(), "t", model.Settlement{Handle: leased[0].Handle, Op: model.Ack}))
	})
}
