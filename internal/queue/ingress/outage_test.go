package ingress

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// An owner that comes back for a moment, and goes again while a backlog of small and large
// records drains, does not end the process.
func TestBacklogOfMixedSizesSurvivesAnotherOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("stuck", idA, 1)
		w.create("well", idB, 1)
		w.setUnowned("stuck", 0, true)
		in := mustOpen(t, smallSegmentsOf(w.options(disktest.NewSim(1), clock.Real()), 1<<20))
		defer func() { mustClose(t, in) }()
		const small, large = readRecords, 100
		batches(t, in, "stuck", 1, small, text("s"))
		batches(t, in, "stuck", 1, large, make([]byte, 256<<10))
		after(2 * time.Second)
		n := 0
		w.node(self).set(func(n0 *node) {
			n0.refuse = func(topic string, _ int, recs []model.Record) error {
				if topic == "stuck" {
					if n += len(recs); n > small { // the first of the large ones
						w.setUnowned("stuck", 0, true)
					}
				}
				return nil
			}
		})
		w.setUnowned("stuck", 0, false)
		after(5 * time.Second)
		batches(t, in, "well", 20, 100, make([]byte, 1000))
		after(5 * time.Second)
		w.node(self).set(func(n0 *node) { n0.refuse = nil })
		w.setUnowned("stuck", 0, false)
		after(10 * time.Second)
		if in.Backlog() != 0 || w.all()["s"] != small {
			t.Errorf("backlog %d, %d of %d small records", in.Backlog(), w.all()["s"], small)
		}
	})
}

// A graceful stop that cannot append again all that waits repeats none of it: nothing of it
// was ever committed.
func TestStopWithALongBacklogDoublesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, waits = 10, 40_000
		w := newWorld()
		w.create("stuck", idA, partitions)
		w.create("well", idB, 1)
		for p := range partitions {
			w.setUnowned("stuck", p, true)
		}
		sim := disktest.NewSim(1)
		sim.SetCapacity(20 << 20)
		o := smallSegmentsOf(w.options(sim, clock.Real()), 64<<20)
		o.ReserveBytes = 1 << 20
		in := mustOpen(t, o)
		payload := make([]byte, 100)
		batches(t, in, "stuck", waits/1000, 1000, payload)
		batches(t, in, "well", 1, 10, text("w"))
		after(time.Second)
		last := in.log.Next()
		mustClose(t, in)
		for p := range partitions {
			w.setUnowned("stuck", p, false)
		}
		in = mustOpen(t, o)
		defer func() { mustClose(t, in) }()
		t.Logf("%d accepted, %d appended by the stop, checkpoint %d", last-1, in.log.Next()-last, in.log.Checkpoint())
		after(10 * time.Second)
		if n := w.all()[string(payload)]; n != waits || in.Backlog() != 0 {
			t.Errorf("%d records of %d that were never committed before, backlog %d", n, waits, in.Backlog())
		}
	})
}

// A node that falls silent under a backlog of many topics holds up the others no longer than
// it takes to notice; neither what waits for it nor what comes back from it stays in memory.
func TestSilentOwnerOfManyTopicsHoldsUpNoOther(t *testing.T) {
	const topics, size = 100, 2000
	w := newWorld()
	w.create("good", idB, 3)
	w.node("n1").set(func(n *node) { n.silent = true })
	for i := range topics {
		w.create(fmt.Sprint("bad", i), idA, 1)
		w.own(fmt.Sprint("bad", i), 0, "n1")
	}
	run(t, w, func(t *testing.T, in *Ingress) {
		for i := range topics {
			batches(t, in, fmt.Sprint("bad", i), 1, size, text("b"))
		}
		mustAccept(t, in, "good", Message{Content: model.Content{Payload: text("g")}, Partition: 0})
		began := time.Now()
		for w.all()["g"] == 0 {
			after(10 * time.Millisecond)
		}
		if d := time.Since(began); d > hungAfter+time.Second/2 {
			t.Errorf("a record of another topic took %v", d)
		}
		after(commitBudget + 10*time.Second) // the first commits were given up meanwhile
		if n := in.disp.sched.load.records; n > topics {
			t.Errorf("%d records of partitions that are stuck are in memory", n)
		}
		w.node("n1").set(func(n *node) { n.silent = false })
	})
}
