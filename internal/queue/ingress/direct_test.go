package ingress

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// Messages of a topic with copies go past the WAL, those of producers that wait together in one
// commit, and each producer is told its own places.
func TestDirectCommitsAreShared(t *testing.T) {
	w := newWorld()
	w.withCopies("t", 3, 3)
	w.node(self).block = takes(func(int) time.Duration { return 100 * time.Millisecond })
	run(t, w, func(t *testing.T, in *Ingress) {
		var all []*outcomeOf
		var sent [][]Message
		for i := range 50 {
			ms := []Message{{Content: model.Content{Payload: text("a%d", i)}, Partition: 0}, {Content: model.Content{Payload: text("b%d", i)}, Partition: 1}, {Content: model.Content{Payload: text("c%d", i)}, Partition: 0}}
			sent, all = append(sent, ms), append(all, commitLater(t.Context(), in, "t", ms...))
		}
		after(time.Second)
		for i, o := range all {
			if !o.over.Load() || o.err != nil || o.took > 200*time.Millisecond {
				t.Fatalf("producer %d: %+v", i, o)
			}
			foundAt(t, w, "t", sent[i], o.places)
		}
		if n := w.node(self).commits; n != 4 || in.log.Next() != 1 {
			t.Errorf("%d commits, %d records in the WAL", n, in.log.Next()-1)
		}
	})
}

// Whatever becomes of a direct commit, the message is stored once, and whoever waits is told where;
// those that wait behind one that hangs do not wait for long.
func TestDirectCommitThatFailsIsMadeUpFor(t *testing.T) {
	for name, ill := range map[string]func(n *node, losing *atomic.Bool){
		"refused": func(n *node, _ *atomic.Bool) {
			n.refuse = func(string, int, []model.Record) error { return errInjected }
		},
		"answer lost": func(_ *node, losing *atomic.Bool) { losing.Store(true) },
		"hangs":       func(n *node, _ *atomic.Bool) { n.block = takes(func(int) time.Duration { return 2 * time.Second }) },
		"is full": func(n *node, _ *atomic.Bool) {
			n.refuse = func(_ string, _ int, recs []model.Record) error {
				if recs[0].AcceptedAt == 0 {
					return model.ErrDiskReserve
				}
				return nil
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				w.withCopies("t", 3)
				var losing atomic.Bool
				o := w.options(disktest.NewSim(1), clock.Real())
				o.Placement = lossy{w, &losing}
				in := mustOpen(t, o)
				defer mustClose(t, in)
				w.node(self).set(func(n *node) { ill(n, &losing) })
				var all []*outcomeOf
				for i := range 5 {
					all = append(all, commitLater(t.Context(), in, "t", Message{Content: model.Content{Payload: text("m%d", i)}, Partition: 0}))
				}
				after(1500 * time.Millisecond)
				losing.Store(false)
				w.node(self).set(func(n *node) { n.refuse, n.block = nil, nil })
				after(10 * time.Second)
				count := w.all()
				for i, o := range all {
					if !o.over.Load() || o.err != nil {
						t.Errorf("producer %d: %v", i, o.err)
						continue
					}
					foundAt(t, w, "t", []Message{{Content: model.Content{Payload: text("m%d", i)}, Partition: 0}}, o.places)
					if n := count[fmt.Sprint("m", i)]; n != 1 {
						t.Errorf("m%d is stored %d times", i, n)
					}
				}
			})
		})
	}
}

// A direct commit is never split. If its second half failed, the first would be rerouted although it is stored.
func TestLargeDirectCommitIsNotStoredTwice(t *testing.T) {
	w := newWorld()
	w.withCopies("t", 3, 3)
	calls := 0
	w.node(self).refuse = func(_ string, partition int, _ []model.Record) error {
		if calls++; calls > 1 {
			w.withCopies("t", 1, 3)
			if partition == 0 {
				return model.ErrNotEnoughReplicas
			}
		}
		return nil
	}
	run(t, w, func(t *testing.T, in *Ingress) {
		ms := make([]Message, peer.CommitBytesMax/model.PayloadBytesMax+1)
		for i := range ms {
			ms[i].Payload = bytes.Repeat([]byte{byte(i)}, model.PayloadBytesMax)
		}
		o := commitLater(t.Context(), in, "t", ms...)
		after(10 * time.Second)
		count := w.all()
		for i, m := range ms {
			if n := count[string(m.Payload)]; n != 1 {
				t.Errorf("message %d is stored %d times (produce: %v)", i, n, o.err)
			}
		}
	})
}

// A client that leaves costs its message nothing but the answer, and no other producer anything.
func TestClientLeavesADirectCommit(t *testing.T) {
	w := newWorld()
	w.withCopies("t", 3)
	w.node(self).block = takes(func(int) time.Duration { return 100 * time.Millisecond })
	run(t, w, func(t *testing.T, in *Ingress) {
		ctx, leave := context.WithCancel(t.Context())
		gone := commitLater(ctx, in, "t", Message{Content: model.Content{Payload: text("gone")}, Partition: 0})
		stays := commitLater(t.Context(), in, "t", Message{Content: model.Content{Payload: text("stays")}, Partition: 0})
		leave()
		after(10 * time.Second)
		if !errors.Is(gone.err, context.Canceled) || stays.err != nil || w.all()["stays"] != 1 {
			t.Errorf("%v, %v; stored %v", gone.err, stays.err, w.all())
		}
	})
}

// What is remembered of partitions is bounded.
func TestDirectLanesAtTheirBound(t *testing.T) {
	w := newWorld()
	w.withCopies("t", slices.Repeat([]int{3}, directLanesMax+10)...)
	run(t, w, func(t *testing.T, in *Ingress) {
		for p := range directLanesMax + 10 {
			if _, err := in.Commit(t.Context(), "t", Message{Partition: p}); err != nil {
				t.Fatal(err)
			}
		}
		if n := len(in.direct.lanes); n > directLanesMax {
			t.Errorf("%d lanes", n)
		}
	})
}
