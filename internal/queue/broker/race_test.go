package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// The clock stands still, so a wake that is lost between a scan and its park shows as a
// consumer that never returns.
func TestINV13_NoWakeIsLostBetweenScanAndPark(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1))
	for i := range 3000 {
		ch := r.poll(context.Background(), model.ConsumeRequest{Topic: "orders", Partition: -1 + i%2, Max: 1, Wait: time.Hour})
		r.commit("orders", 0, fmt.Sprint(i))
		p := receive(t, ch)
		if len(p.ds) != 1 {
			t.Fatalf("round %d: %+v", i, p)
		}
		r.ack(p.ds[0])
	}
}

func TestINV2_INV5_O4_ConcurrentConsumersShareWithoutOverlap(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 3, func(v *model.TopicView) { v.MaxInFlight, v.MaxAckedAhead = 40, 60 }))
	const messages, consumers = 3000, 12
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var seen sync.Map // payload -> deliveries
	var acked atomic.Int64
	var wg sync.WaitGroup
	for c := range consumers {
		wg.Go(func() {
			for {
				ds, err := r.b.Consume(ctx, model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 1 + c*3, Wait: time.Hour})
				if err != nil {
					if !errors.Is(err, context.Canceled) {
						t.Errorf("consume: %v", err)
					}
					return
				}
				for i := range ds {
					d := ds[(i+c)%len(ds)]
					if _, dup := seen.LoadOrStore(string(d.Payload), true); dup {
						t.Errorf("%q was delivered twice with no fault", d.Payload)
					}
					if err := r.settle(d, model.Ack); err != nil {
						t.Errorf("ack: %v", err)
					}
				}
				if acked.Add(int64(len(ds))) == messages {
					cancel()
				}
			}
		})
	}
	for p := range 3 {
		wg.Go(func() {
			for i := 0; i < messages/3; i += 10 {
				if _, err := r.b.Commit(context.Background(), "orders", p, recs(p*messages+i, 10)); err != nil {
					t.Errorf("commit: %v", err)
				}
			}
		})
	}
	done := make(chan struct{})
	go func() { wg.Wait(); close(done) }()
	select {
	case <-done:
	case <-time.After(30 * time.Second):
		cancel()
		<-done
		t.Fatalf("O8: stuck with %d of %d acked", acked.Load(), messages)
	}
}

// A partition that cannot be opened hides no record of another, and is tried again.
func TestUnopenablePartitionHidesNothing(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 2))
	r.commit("orders", 0, "a")
	r.commit("orders", 1, "b")
	r.reopen()
	eio := errors.New("EIO")
	r.sim.Fail(disktest.Rule{Op: disktest.OpAny, Path: "/data/topics/orders/p00001/*", Err: eio})
	got := slices.Concat(r.consume("orders", 10), r.consume("orders", 10))
	if len(got) != 1 || got[0].Partition != 0 {
		t.Fatalf("delivered %v", payloads(got))
	}
	r.ack(got[0])
	_, err := r.b.Consume(context.Background(), model.ConsumeRequest{Topic: "orders", Partition: 1, Max: 10})
	wantErr(t, err, eio) // who asks for it is told
	r.sim.ClearRules()
	r.clk.Advance(avoidFor)
	if d := r.one("orders"); d.Partition != 1 {
		t.Fatalf("after the repair: partition %d", d.Partition)
	}
}

// Every write, sync, truncate and rename of the workload fails once, in turn.
func TestF12_F14_F15_FailEveryCall(t *testing.T) {
	for _, op := range []disktest.Op{disktest.OpWrite, disktest.OpSync, disktest.OpTruncate, disktest.OpRename, disktest.OpSyncDir, disktest.OpOpen, disktest.OpRead} {
		t.Run(op.String(), func(t *testing.T) {
			topics := crashTopics()
			var h *history
			testutil.FailPoints(t, func() *disktest.Sim {
				h = newHistory()
				return newVolume(1)
			}, disktest.Rule{Op: op, Err: errors.New("EIO")}, func(sim *disktest.Sim) error {
				return h.workload(sim, topics)
			}, func(sim *disktest.Sim, k int, failed error) {
				h.check(t, sim, topics)
				h.check(t, sim.Crash(int64(k)), topics)
			})
		})
	}
}

func TestPartitionsCanGrow(t *testing.T) {
	r := newRig(t)
	v := r.create(view("orders", 1))
	ch := r.poll(context.Background(), model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 1, Wait: time.Hour})
	r.awaitParked("orders", 1)
	grown := *v
	grown.Partitions, grown.Owners = 3, []string{node, node, node}
	r.create(&grown)
	r.commit("orders", 2, "a")
	if p := receive(t, ch); len(p.ds) != 1 || p.ds[0].Partition != 2 {
		t.Fatalf("%+v", p)
	}
}

// Leaders on other nodes do not know that this one closes. The race detector judges, too.
func TestStepsThatArriveDuringCloseAreRefused(t *testing.T) {
	for range 50 {
		r := newRig(t)
		b := r.b
		closed := make(chan error, 1)
		go func() { closed <- b.Close() }()
		for open := true; open; {
			open = len(closed) == 0
			if a := b.Replicate(t.Context(), []peer.AppendRequest{{Topic: "t"}}); a[0].Status == peer.AppendDone {
				t.Fatalf("a step is answered with %+v", a[0])
			}
		}
		if err := <-closed; err != nil {
			t.Fatal(err)
		}
	}
}
