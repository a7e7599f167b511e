package ingress

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/disktest"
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
		o.Draining, o.HandOn = leaves.Load, func(context.Context, [][]byte) error { return nil }
		in := mustOpen(t, o)
		defer mustClose(t, in)
		mustAccept(t, in, "t", Message{Payload: text("m"), Partition: 0})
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
		mustAccept(t, in, "t", Message{Payload: text("m"), Partition: 0})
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
