package nodes

import (
	"bytes"
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func TestRUN6StopLeavesAReadForACopyBehind(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		n0, hang := w.nodes[0], make(chan struct{})
		defer close(hang)
		must(t, n0.store(1))
		pass(3 * time.Second)
		n0.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: logDir + "/*.log", Hang: hang})
		go n0.storeFrames(t.Context(), "t")
		pass(time.Second)
		n0.fs.ClearRules() // those reads alone hang
		pass(30 * time.Second)
		if !clock.Within(clock.Real(), time.Minute, n0.stop) {
			t.Error("the node has not stopped after a minute")
		}
	})
}

func TestRUN6StopLeavesTheColdWalkBehind(t *testing.T) {
	bubble(t, 1, func(t *testing.T, w *world) {
		n0, hang := w.nodes[0], make(chan struct{})
		defer close(hang)
		w.idle = 5 * time.Minute
		n0.restart(func() {})
		w.create("t", "n0")
		n0.fs.Fail(disktest.Rule{Op: disktest.OpList, Path: "data/topics", Hang: hang})
		pass(6 * time.Minute)
		if !clock.Within(clock.Real(), time.Minute, n0.stop) {
			t.Error("the node has not stopped after a minute")
		}
	})
}

// No disk fails: the successor is slow to say that it hears nothing from the Raft leader.
func TestRS9StopDoesNotWaitOutASuccessorThatIsAlone(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.store(1))
		pass(3 * time.Second)
		w.nodes[1].adrift.Store(true)
		w.link("n0", "n1", fault{delay: 1500 * time.Millisecond})
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		b, r := n0.b, n0.r
		b.TransferAll(ctx, w.Range, func(string) bool { return true })
		err := b.Close()
		calls := n0.fs.Calls()
		_ = r.Close()
		synctest.Wait()
		if err != nil || n0.fs.Calls() > calls {
			t.Errorf("Close: %v; %d calls of the disk after it", err, n0.fs.Calls()-calls)
		}
	})
}

// A partition that was handed over is being opened when its new leader closes.
func TestRS9AcksThatWereHandedOverSurviveAStop(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n0, n1, hang := w.nodes[0], w.nodes[1], make(chan struct{})
		must(t, n0.store(4))
		pass(3 * time.Second)
		ds, err := n0.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 4})
		must(t, err)
		for _, d := range ds {
			must(t, n0.running().Settle(t.Context(), "t", model.Settlement{Handle: d.Handle, Op: model.Ack}))
		}
		n1.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: "handover", Hang: hang})
		n0.running().TransferAll(t.Context(), w.Range, func(string) bool { return true })
		n0.stop()
		pass(300 * time.Millisecond)
		b := n1.running()
		go func() {
			defer close(hang)
			for !closing() {
				runtime.Gosched()
			}
		}()
		must(t, b.Close())
		n1.fs.ClearRules()
		n1.restart(func() {})
		got := map[int64]bool{}
		if w.consumeFor(5, got); len(got) > 0 {
			t.Errorf("%d of %d acked messages come again", len(got), len(ds))
		}
	})
}

// closing reports whether a broker has come to close its logs. It waits for a mutex then, which no bubble sees.
func closing() bool {
	stacks := make([]byte, 1<<20)
	return bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("(*Broker).takeOut"))
}
