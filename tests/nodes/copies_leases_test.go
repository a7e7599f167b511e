package nodes

import (
	"context"
	"errors"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// leased stores so many messages at a node, and leases them all.
func (n *node) leased(count int) (all []model.Delivery) {
	t := n.w.t
	must(t, n.store(count))
	for len(all) < count {
		ds, err := n.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 100})
		if err != nil || len(ds) == 0 {
			t.Fatalf("after %d leases: %v", len(all), err)
		}
		all = append(all, ds...)
	}
	return all
}

// The successor refuses again and again, so the lead never moves.
func TestRS9RefusedHandOverFailsNoAck(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		all := n0.leased(500)
		pass(2 * time.Second)
		w.link("n0", metadata, fault{delay: 20 * time.Millisecond})
		w.link("n0", "n1", fault{delay: 5 * time.Millisecond})
		w.nodes[1].fs.Fail(disktest.Rule{Op: disktest.OpOpen, Path: "handover*", Err: syscall.EMFILE})
		w.wish(0, "n1", "n0", "n2")
		var acks errgroup.Group
		for _, d := range all {
			acks.Go(func() error {
				return n0.running().Settle(t.Context(), "t", model.Settlement{Handle: d.Handle, Op: model.Ack})
			})
			pass(5 * time.Millisecond)
		}
		must(t, acks.Wait())
		w.nodes[1].fs.ClearRules()
	})
}

// Without the Raft leader a hand-over is not decided. Who settles does not wait for that longer than it wants to.
func TestRS9AckLeavesAHandOverThatIsNotDecided(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		all := n0.leased(1)
		pass(2 * time.Second)
		w.link("n0", metadata, fault{refuse: true})
		w.wish(0, "n1", "n0", "n2")
		pass(500 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		time.AfterFunc(time.Minute, func() { w.link("n0", metadata, fault{}) })
		if err := n0.running().Settle(ctx, "t", model.Settlement{Handle: all[0].Handle, Op: model.Ack}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("answered %v", err)
		}
		w.settled(2 * time.Minute)
	})
}

// An HTTP request has no deadline of its own.
func TestRS9AckDoesNotWaitOutAnUndecidedHandOver(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		all := n0.leased(3)
		pass(2 * time.Second)
		w.link("n0", metadata, fault{refuse: true})
		w.wish(0, "n1", "n0", "n2")
		pass(3 * time.Second)
		n0.adrift.Store(true)
		time.AfterFunc(time.Minute, func() { n0.adrift.Store(false); w.link("n0", metadata, fault{}) })
		began := time.Now()
		for _, d := range all { // as those of a batch
			err := n0.running().Settle(t.Context(), "t", model.Settlement{Handle: d.Handle, Op: model.Ack})
			if took := time.Since(began); took > 5*time.Second || !errors.Is(err, model.ErrUnavailable) {
				t.Errorf("answered after %v: %v", took, err)
			}
		}
		pass(2 * time.Minute)
	})
}
