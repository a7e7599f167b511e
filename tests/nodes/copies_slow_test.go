package nodes

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/disktest"
)

// syncsOneByOne has the disk end one sync in d, until the answer is called.
func (n *node) syncsOneByOne(d time.Duration) (stop func()) {
	ctx, stop := context.WithCancel(n.w.t.Context())
	turn := make(chan struct{})
	n.fs.Fail(disktest.Rule{Op: disktest.OpSync, N: 1 << 30, Hang: turn})
	n.fs.Fail(disktest.Rule{Op: disktest.OpSyncDir, N: 1 << 30, Hang: turn})
	go func() {
		defer close(turn)
		for clock.Sleep(ctx, clock.Real(), d) {
			select {
			case turn <- struct{}{}:
			default:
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
			defer w.nodes[1].syncsOneByOne(sync)()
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
		defer n0.syncsOneByOne(10 * time.Millisecond)()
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
