package nodes

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/catalog"
	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/disktest"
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

func TestRS9StopHandsOverToASlowDisk(t *testing.T) {
	for topics, sync := range map[int]time.Duration{1: 200 * time.Millisecond, 40: 30 * time.Millisecond} {
		bubble(t, 2, func(t *testing.T, w *world) {
			led := w.ledByFirst(topics)
			defer w.nodes[1].slowDisk(sync, false)()
			w.nodes[0].running().HandOverAll(t.Context(), w.Range, func(string) bool { return true })
			if n := led(); n > 0 {
				t.Errorf("%d of %d are not handed over", n, topics)
			}
		})
	}
}

// All at once they would outlast their requests, and so at each try.
func TestRS14ManyLeadsGoBackToASlowDisk(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		led, n0 := w.ledByFirst(100), w.nodes[0]
		n0.running().HandOverAll(t.Context(), w.Range, func(string) bool { return true })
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
				n0.running().HandOverAll(t.Context(), w.Range, func(string) bool { return true })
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
	w.nodes[0].running().HandOverAll(ctx, w.Range, func(string) bool { return true })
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
		for i := range 30 {
			v, _ := w.Topic(text("t%d", i))
			set := *v.Sets[0]
			set.Replicas = []string{"n1", "n0"}
			w.changeReplicas([]catalog.ReplicaChange{{Topic: v.Name, ID: v.ID, Epoch: set.Epoch, Set: set}})
		}
		if pass(time.Minute); led() > 0 {
			t.Errorf("%d have not moved", led())
		}
	})
}
