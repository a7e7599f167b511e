package ingress

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// The owner is alive on record and silent, so the record is always on its way to one partition or the other.
func TestDSP10RecordThatIsAlwaysUnderWayIsHandedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 2)
		w.node("n1").set(func(n *node) { n.silent, n.alive = true, true })
		w.own("t", 0, "n1")
		w.own("t", 1, "n1")
		var leaves atomic.Bool
		o := w.options(disktest.NewSim(1), clock.Real())
		o.Draining, o.Forward = leaves.Load, func(context.Context, [][]byte) error { return nil }
		in := mustOpen(t, o)
		defer mustClose(t, in)
		mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0})
		after(90 * time.Second)
		leaves.Store(true)
		if after(time.Minute); in.Backlog() != 0 {
			t.Error("the record is not handed on")
		}
	})
}

func TestDSP9RecordThatWasUnreadableIsStoredOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, sim := newWorld(), disktest.NewSim(1)
		var losing atomic.Bool
		losing.Store(true)
		w.create("t", idA, 1)
		o := w.options(sim, clock.Real())
		o.Placement = lossy{w, &losing}
		in := mustOpen(t, o)
		defer mustClose(t, in)
		mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0})
		after(500 * time.Millisecond)
		sim.Fail(disktest.Rule{Op: disktest.OpRead, Err: errInjected})
		after(2 * time.Second)
		sim.ClearRules()
		losing.Store(false)
		after(3 * time.Minute)
		if n := w.all()["m"]; n != 1 {
			t.Errorf("stored %d times", n)
		}
	})
}

func TestDSP10HandOnThatHangsKeepsNoRecordFromAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 2)
		w.node("n1").set(func(n *node) { n.refuse = func(string, int, []model.Record) error { return errInjected } })
		w.node("n2")
		w.own("t", 0, "n1")
		w.own("t", 1, "n2")
		var leaves atomic.Bool
		o := w.options(disktest.NewSim(1), clock.Real())
		o.Draining, o.Forward = leaves.Load, func(ctx context.Context, _ [][]byte) error { <-ctx.Done(); return ctx.Err() }
		in := mustOpen(t, o)
		defer mustClose(t, in)
		mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0})
		after(100 * time.Millisecond)
		leaves.Store(true)
		if after(2 * time.Minute); in.Backlog() != 0 {
			t.Errorf("backlog %d, stored %v", in.Backlog(), w.all())
		}
	})
}

// The copies of what waits cross into a segment that cannot be opened: half of them are in the WAL.
func TestDSP9AppendThatFailsHalfwayStoresNothingTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, sim := newWorld(), disktest.NewSim(1)
		w.create("t", idA, 1)
		w.create("other", idB, 1)
		w.setUnowned("t", 0, true)
		in := mustOpen(t, smallSegments(w.options(sim, clock.Real())))
		defer mustClose(t, in)
		pad := strings.Repeat("x", 100)
		const n = 100
		for i := range n {
			mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("m%d%s", i, pad)}, Partition: 0})
		}
		for copied := uint64(0); copied == 0; { // until enough is accepted for them to be appended again
			mustAccept(t, in, "other", Message{Content: model.Content{Payload: text("o%s", pad)}, Partition: 0})
			before := in.log.Next()
			for k := range uint64(4) {
				sim.Fail(disktest.Rule{Op: disktest.OpOpen, Path: fmt.Sprintf("%020d-*", before+50+k), Err: errInjected})
			}
			after(1100 * time.Millisecond)
			sim.ClearRules()
			if copied = in.log.Next() - before; copied == n || before > 3000 {
				t.Fatalf("%d of %d are appended again at seq %d, want some", copied, n, before)
			}
		}
		w.setUnowned("t", 0, false)
		after(time.Minute)
		twice, all := 0, w.all()
		for i := range n {
			if all[fmt.Sprintf("m%d%s", i, pad)] != 1 {
				twice++
			}
		}
		if twice > 0 {
			t.Errorf("%d of %d not stored once; partition t/0 has %d", twice, n, len(w.node(self).stored("t", 0)))
		}
	})
}
