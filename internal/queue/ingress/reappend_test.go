package ingress

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// batches accepts n batches of records for a topic.
func batches(t *testing.T, in *Ingress, topic string, n, size int, payload []byte) {
	t.Helper()
	for range n {
		ms := make([]Message, size)
		for i := range ms {
			ms[i] = Message{Content: model.Content{Payload: payload}, Partition: AnyPartition}
		}
		if err := in.AcceptMany(t.Context(), topic, ms); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
	}
}

// A topic whose owner is dead holds up no other, however many records wait for it; nor does
// one record that waits for long.
func TestStuckTopicHoldsUpNoOther(t *testing.T) {
	const size = 16384
	for stuck, well := range map[int]int{1: 10, 10: 3} { // batches; 10 are more than all buffers and queues have
		t.Run(fmt.Sprint(stuck), func(t *testing.T) {
			w := newWorld()
			w.create("stuck", idA, 3)
			w.create("well", idB, 3)
			for p := range 3 {
				w.own("stuck", p, "n1")
			}
			w.node("n1").set(func(n *node) { n.alive, n.refuse = false, refuseAll })
			run(t, w, func(t *testing.T, in *Ingress) {
				batches(t, in, "stuck", stuck, size, text("s"))
				batches(t, in, "well", well, size, text("w"))
				after(time.Second)
				if got := w.all()["w"]; got != well*size {
					t.Fatalf("%d of %d records of the healthy topic arrived", got, well*size)
				}
				w.node("n1").set(func(n *node) { n.alive, n.refuse = true, nil })
				after(10 * time.Second)
				if got := w.all()["s"]; got != stuck*size || in.Backlog() != 0 {
					t.Fatalf("%d of %d records arrived once their owner was back, backlog %d", got, stuck*size, in.Backlog())
				}
			})
		})
	}
}

// A silent node's many partitions take turns at it; what waits for them fills no memory that
// others need.
func TestSilentNodeFillsNoMemory(t *testing.T) {
	testutil.Long(t)
	const partitions, size = 1000, 16384
	w := newWorld()
	w.create("bad", idA, partitions)
	w.create("good", idB, 3)
	w.node("n1").set(func(n *node) { n.silent = true })
	for p := range partitions {
		w.own("bad", p, "n1")
	}
	run(t, w, func(t *testing.T, in *Ingress) {
		for i := range 10 {
			batches(t, in, "bad", 1, size, text("b"))
			after(time.Duration(i) * 100 * time.Millisecond)
		}
		mustAccept(t, in, "good", Message{Content: model.Content{Payload: text("g")}, Partition: 0})
		after(50 * time.Millisecond)
		if w.all()["g"] != 1 {
			t.Fatal("a record of another topic waits for memory")
		}
		w.node("n1").set(func(n *node) { n.silent = false })
		after(2 * time.Minute)
		if n := w.all()["b"]; n < 10*size || in.Backlog() != 0 {
			t.Errorf("%d of %d records arrived, backlog %d", n, 10*size, in.Backlog())
		}
	})
}

// Records that cannot be read from the WAL hold up none that are in memory; they are
// counted, and arrive once they can be read.
func TestUnreadableRecordsHoldUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("was-stuck", idA, 1)
		w.create("well", idB, 1)
		w.setUnowned("was-stuck", 0, true)
		s := disktest.NewSim(1)
		in := mustOpen(t, w.options(s, clock.Real()))
		defer mustClose(t, in)
		for i := range 5 {
			mustAccept(t, in, "was-stuck", Message{Content: model.Content{Payload: text("s%d", i)}, Partition: 0})
		}
		after(time.Second)
		s.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.wal", Err: syscall.EIO})
		w.setUnowned("was-stuck", 0, false)
		for i := range 50 {
			mustAccept(t, in, "well", Message{Content: model.Content{Payload: text("w%d", i)}, Partition: 0})
			after(100 * time.Millisecond)
			if w.all()[fmt.Sprint("w", i)] != 1 {
				t.Fatalf("record %d waits for what cannot be read", i)
			}
		}
		if in.disp.unread.Load() != 5 {
			t.Errorf("%v records counted as unreadable, want 5", in.disp.unread.Load())
		}
		s.ClearRules()
		after(unreadableRetry)
		if in.Backlog() != 0 || in.disp.unread.Load() != 0 || len(w.all()) != 55 {
			t.Errorf("backlog %d, %v unreadable, %d of 55 records arrived", in.Backlog(), in.disp.unread.Load(), len(w.all()))
		}
	})
}

// unreadableOnceOpen is a volume whose WAL can be read until a start has renamed its new
// segment, the last thing it does: the dispatcher finds nothing readable.
type unreadableOnceOpen struct {
	*disktest.Sim
	once sync.Once
}

func (v *unreadableOnceOpen) Rename(from, to string) error {
	v.once.Do(func() { v.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.wal", Err: syscall.EIO}) })
	return v.Sim.Rename(from, to)
}

// A disk that cannot read is asked a few times in each turn and no more; all that is on it
// arrives once it can.
func TestLongUnreadableStretch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 3)
		s := disktest.NewSim(1)
		in := mustOpen(t, w.options(s, clock.Real()))
		in.StopDispatch()
		const records = 400
		for i := range records {
			mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("%01000d", i)}, Partition: AnyPartition})
		}
		mustClose(t, in)
		in = mustOpen(t, w.options(&unreadableOnceOpen{Sim: s}, clock.Real()))
		defer func() { mustClose(t, in) }()
		after(time.Second)
		if n := s.Fired(); n < failuresMax || n > 3*failuresMax {
			t.Errorf("%d reads tried in vain in one turn", n)
		}
		after(3 * unreadableRetry)
		mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("fresh")}, Partition: 0})
		after(time.Second)
		if n := len(w.all()); in.disp.unread.Load() != records || n != 1 {
			t.Fatalf("%v of %d records unreadable, %d stored", in.disp.unread.Load(), records, n)
		}
		s.ClearRules()
		after(unreadableRetry)
		if in.Backlog() != 0 || len(w.all()) != records+1 {
			t.Errorf("backlog %d, %d records stored", in.Backlog(), len(w.all()))
		}
	})
}

// A checkpoint that could not be stored for a while is, without another record to ask for it.
func TestCheckpointIsStoredInTheEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 3)
		s := disktest.NewSim(1)
		in := mustOpen(t, w.options(s, clock.Real()))
		defer mustClose(t, in)
		s.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "dispatch.checkpoint*", Err: syscall.EIO})
		for range 3 {
			mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0})
			after(time.Second)
		}
		if in.Backlog() == 0 {
			t.Fatal("the checkpoint moved although it cannot be stored")
		}
		s.ClearRules()
		after(5 * time.Second)
		if in.Backlog() != 0 {
			t.Errorf("backlog %d", in.Backlog())
		}
	})
}

// A checkpoint that could not be stored while records were dispatched is by the stop, if the disk
// takes it then: the next start commits none of them again.
func TestStopStoresTheCheckpointAfterAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 1)
		s := disktest.NewSim(1)
		in := mustOpen(t, w.options(s, clock.Real()))
		after(time.Second)
		s.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "dispatch.checkpoint*"})
		batches(t, in, "t", 10, 1000, text("m"))
		after(5 * time.Second)
		s.ClearRules()
		mustClose(t, in)
		in = mustOpen(t, w.options(s, clock.Real()))
		after(5 * time.Second)
		mustClose(t, in)
		if n := w.all()["m"]; n != 10_000 {
			t.Errorf("%d deliveries of 10000 records", n)
		}
	})
}

// What waits is appended to the WAL again, so that the WAL keeps little besides, and that
// writes less than producers do.
func TestWaitingRecordsDoNotKeepTheWAL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segment = 64 << 10
		w := newWorld()
		w.create("stuck", idA, 3)
		w.create("well", idB, 3)
		for p := range 3 {
			w.setUnowned("stuck", p, true)
		}
		sim := disktest.NewSim(1)
		in := mustOpen(t, smallSegmentsOf(w.options(sim, clock.Real()), segment))
		defer func() { mustClose(t, in) }()
		payload := make([]byte, 1000)
		const stuck, well = 300, 20_000
		batches(t, in, "stuck", 3, stuck/3, payload)
		for range 40 {
			batches(t, in, "well", 5, well/200, payload)
			after(2 * time.Second)
			if kept := in.log.Next() - in.log.Checkpoint(); kept > 6*stuck+6*segment/1000 {
				t.Fatalf("%d records are kept for %d that wait", kept, stuck)
			}
		}
		if n := in.log.Next() - 1; n > 2*(stuck+well) || n == stuck+well {
			t.Errorf("%d records were written for %d accepted", n, stuck+well)
		}
		for p := range 3 {
			w.setUnowned("stuck", p, false)
		}
		after(5 * time.Second)
		if in.Backlog() != 0 || w.all()[string(payload)] != stuck+well {
			t.Errorf("backlog %d, %d of %d records arrived", in.Backlog(), w.all()[string(payload)], stuck+well)
		}
	})
}

// After a graceful stop nothing is committed again, although some of it was accepted before
// what could not be delivered.
func TestStopRepeatsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("stuck", idA, 3)
		w.create("well", idB, 3)
		sim := disktest.NewSim(1)
		for round := range 5 {
			for p := range 3 {
				w.setUnowned("stuck", p, true)
			}
			in := mustOpen(t, w.options(sim, clock.Real()))
			for i := range 300 {
				mustAccept(t, in, "well", Message{Content: model.Content{Payload: text("w%d-%d", round, i)}, Partition: AnyPartition})
				mustAccept(t, in, "stuck", Message{Content: model.Content{Payload: text("s%d-%d", round, i)}, Partition: AnyPartition})
			}
			in.StopDispatch()
			mustAccept(t, in, "well", Message{Content: model.Content{Payload: text("late%d", round)}, Partition: 0})
			mustClose(t, in)
		}
		for p := range 3 {
			w.setUnowned("stuck", p, false)
		}
		in := mustOpen(t, w.options(sim, clock.Real()))
		defer mustClose(t, in)
		after(5 * time.Second)
		if n := len(w.all()); n != 5*601 || in.Backlog() != 0 {
			t.Errorf("%d of %d records arrived, backlog %d", n, 5*601, in.Backlog())
		}
		for p, n := range w.all() {
			if n != 1 {
				t.Errorf("%s is stored %d times", p, n)
			}
		}
	})
}

// While the disk is full nothing is appended again and nothing is lost; what was accepted
// goes on, and so do produces once there is room.
func TestFullDiskKeepsWhatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reserve = 1 << 20
		w := newWorld()
		w.create("stuck", idA, 3)
		w.create("well", idB, 3)
		w.node("n1").set(func(n *node) { n.alive, n.refuse = false, refuseAll })
		for p := range 3 {
			w.own("stuck", p, "n1")
		}
		sim := disktest.NewSim(1)
		sim.SetCapacity(4 << 20)
		o := smallSegmentsOf(w.options(sim, clock.Real()), 256<<10)
		o.ReserveBytes = reserve
		in := mustOpen(t, o)
		defer func() { mustClose(t, in) }()
		accepted := map[string]int{}
		refused := 0
		for i := 0; refused < 200 && i < 50_000; i++ {
			topic := []string{"stuck", "well", "stuck"}[i%3]
			payload := fmt.Sprintf("%0500d", i)
			switch err := in.Accept(bg, topic, Message{Content: model.Content{Payload: []byte(payload)}, Partition: AnyPartition}); {
			case err == nil:
				accepted[payload]++
			case errors.Is(err, model.ErrDiskReserve):
				refused++
				after(100 * time.Millisecond)
			default:
				t.Fatal(err)
			}
		}
		if refused == 0 || in.Failed() != nil {
			t.Fatalf("%d refused, WAL: %v", refused, in.Failed())
		}
		w.node("n1").set(func(n *node) { n.alive, n.refuse = true, nil })
		after(10 * time.Second)
		if in.Backlog() != 0 {
			t.Errorf("backlog %d", in.Backlog())
		}
		if all := w.all(); len(all) != len(accepted) {
			t.Errorf("%d records stored, %d accepted", len(all), len(accepted))
		}
		mustAccept(t, in, "well", Message{Content: model.Content{Payload: text("after")}, Partition: 0})
	})
}

// A record that was damaged in the WAL holds up neither the others, nor the release of the
// WAL, nor the next start; it is counted, and what is left of it is kept.
func TestDamagedRecordHoldsUpNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segment = 64 << 10
		w := newWorld()
		w.create("stuck", idA, 1)
		w.create("well", idB, 1)
		w.setUnowned("stuck", 0, true)
		sim := disktest.NewSim(1)
		o := smallSegmentsOf(w.options(sim, clock.Real()), segment)
		in := mustOpen(t, o)
		for i := range 4 {
			mustAccept(t, in, "stuck", Message{Content: model.Content{Payload: text("record %d %0500d", i, 0)}, Partition: 0})
		}
		after(time.Second)
		damage := func(text string) {
			if err := sim.Corrupt(firstSegment(t, sim), func(b []byte) []byte {
				b[strings.Index(string(b), text)] ^= 1
				return b
			}); err != nil {
				t.Fatal(err)
			}
		}
		damage("record 1")
		w.setUnowned("stuck", 0, false)
		after(time.Second)
		if n := len(w.all()); n != 3 || in.disp.unread.Load() != 1 {
			t.Errorf("%d records stored, want the 3 good ones; %v unreadable", n, in.disp.unread.Load())
		}
		after(2 * unreadableRetry)
		if in.Backlog() != 0 || in.disp.unread.Load() != 0 || promtest.ToFloat64(in.metrics.damaged) != 1 {
			t.Errorf("backlog %d, %v unreadable, %v damaged", in.Backlog(), in.disp.unread.Load(), promtest.ToFloat64(in.metrics.damaged))
		}
		kept, err := disk.ReadFile(sim, "data/ingress/produce/00000000000000000002.damaged", segment)
		if err != nil || !strings.Contains(string(kept), "ecord 1") {
			t.Errorf("%d bytes of the damaged record are kept, %v", len(kept), err)
		}
		mustClose(t, in)
		mustClose(t, mustOpen(t, o))
	})
}

// So does a record on a sector that the disk refuses, which a start finds: it costs no copy of
// what is accepted later, however often the node is stopped and started.
func TestRefusedSectorHoldsUpNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const segment = 64 << 10
		w := newWorld()
		w.create("t", idA, 1)
		sim := disktest.NewSim(1)
		o := smallSegmentsOf(w.options(sim, clock.Real()), segment)
		in := mustOpen(t, o)
		in.StopDispatch()
		for i := range 20 {
			mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("early %02d %01000d", i, 0)}, Partition: 0})
		}
		mustClose(t, in)
		first := firstSegment(t, sim)
		b, err := sim.Dump(first)
		if err != nil {
			t.Fatal(err)
		}
		at := int64(strings.Index(string(b), "early 05"))
		if err := sim.Refuse(first, at, at+100); err != nil {
			t.Fatal(err)
		}
		in = mustOpen(t, o)
		for i := range 1000 {
			mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("late %04d %0500d", i, 0)}, Partition: 0})
		}
		after(2 * unreadableRetry)
		if in.Backlog() != 0 || promtest.ToFloat64(in.metrics.damaged) != 1 {
			t.Errorf("backlog %d, %v set aside, want 1", in.Backlog(), promtest.ToFloat64(in.metrics.damaged))
		}
		mustClose(t, in)
		for range 3 {
			in = mustOpen(t, o)
			after(time.Second)
			mustClose(t, in)
		}
		all := w.all()
		for payload, n := range all {
			if n != 1 {
				t.Errorf("%.10s is stored %d times", payload, n)
			}
		}
		if len(all) != 1019 {
			t.Errorf("%d records stored, want all but one of 1020", len(all))
		}
	})
}

// A stop does not wait for the minute: what could not be read before is set aside by it.
func TestStopSetsAsideWhatCannotBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 1)
		sim := disktest.NewSim(1)
		in := mustOpen(t, w.options(sim, clock.Real()))
		in.StopDispatch()
		for i := range 100 {
			mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("record %02d %0500d", i, 0)}, Partition: 0})
		}
		mustClose(t, in)
		if err := sim.Refuse(firstSegment(t, sim), 10_000, 10_100); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			in = mustOpen(t, w.options(sim, clock.Real()))
			after(time.Second)
			mustClose(t, in)
		}
		for payload, n := range w.all() {
			if n != 1 {
				t.Errorf("%.10s is stored %d times", payload, n)
			}
		}
	})
}

// Damage that a start finds in what is still to be dispatched costs the damaged records only.
func TestStartWithDamagedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 3)
		sim := disktest.NewSim(1)
		in := mustOpen(t, w.options(sim, clock.Real()))
		in.StopDispatch()
		for i := range 100 {
			mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("record %02d %0500d", i, 0)}, Partition: AnyPartition})
		}
		mustClose(t, in)
		if err := sim.Corrupt(firstSegment(t, sim), func(b []byte) []byte {
			clear(b[strings.Index(string(b), "record 20"):strings.Index(string(b), "record 22")]) // 20, 21 and the header of 22
			b[strings.Index(string(b), "record 99")] ^= 1
			return b
		}); err != nil {
			t.Fatal(err)
		}
		in = mustOpen(t, w.options(sim, clock.Real()))
		defer mustClose(t, in)
		after(time.Second)
		if n := len(w.all()); n != 96 {
			t.Errorf("%d records stored at once, want the 96 good ones", n)
		}
		after(2 * unreadableRetry)
		if in.Backlog() != 0 || promtest.ToFloat64(in.metrics.damaged) != 4 {
			t.Errorf("backlog %d, %v damaged, want 4", in.Backlog(), promtest.ToFloat64(in.metrics.damaged))
		}
	})
}

// Records that an owner refuses for their incarnation, because this node's replica or its own
// is behind, hold up no other, however many they are.
func TestRefusedRecordsHoldUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("again", idA, 8)
		w.create("good", idB, 1)
		w.node(self).set(func(n *node) {
			n.refuse = func(topic string, _ int, _ []model.Record) error {
				if topic == "again" {
					return model.ErrIncarnation
				}
				return nil
			}
		})
		in := mustOpen(t, w.options(disktest.NewSim(1), clock.Real()))
		defer func() { mustClose(t, in) }()
		batches(t, in, "again", 60, 1000, text("a"))
		mustAccept(t, in, "good", Message{Content: model.Content{Payload: text("g")}})
		began := time.Now()
		for w.all()["g"] == 0 && time.Since(began) < 5*time.Minute {
			after(10 * time.Millisecond)
		}
		if d := time.Since(began); d > time.Second {
			t.Errorf("a record of another topic took %v (%d records in memory)", d, in.disp.sched.load.records)
		}
		w.node(self).set(func(n *node) { n.refuse = nil })
	})
}
