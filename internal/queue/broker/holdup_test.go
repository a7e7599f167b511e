package broker

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// A message whose handler always fails is tried between the others, not before them.
func TestAPoisonMessageHoldsUpNobody(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1))
	const messages = 15_000
	if _, err := r.b.Commit(context.Background(), "orders", 0, recs(0, messages)); err != nil {
		t.Fatal(err)
	}
	tried := 0
	for done := 0; done < messages-1; {
		for _, d := range r.consume("orders", 100) {
			if d.Offset != 11_369 {
				r.ack(d)
				done++
				continue
			}
			tried++
			if err := r.settle(d, model.Nack); err != nil {
				t.Fatal(err)
			}
		}
	}
	if tried > 2 {
		t.Errorf("tried %d times while others waited", tried)
	}
}

// The visibility is shortened while a long lease is out: the parked consumer hears in time
// of the end of a short one.
func TestShortenedVisibilityWakesInTime(t *testing.T) {
	for name, second := range map[string]func(r *rig, first model.Delivery){
		"a new lease": func(r *rig, _ model.Delivery) { r.one("orders") },
		"an extended one": func(r *rig, first model.Delivery) {
			if err := r.settle(first, model.Extend); err != nil {
				t.Error(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t)
				v := r.create(view("orders", 1, func(v *model.TopicView) { v.VisibilityTimeoutMS = 6 * 3_600_000 }))
				r.commit("orders", 0, "a")
				first := r.one("orders")
				short := *v
				short.VisibilityTimeoutMS = 1000
				r.create(&short)
				if name == "a new lease" {
					r.commit("orders", 0, "b")
				}
				second(r, first) // its consumer dies
				ch := r.poll(context.Background(), model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 1, Wait: time.Hour})
				r.awaitParked("orders", 1)
				if p := advanceUntil(r, ch, time.Second, 3); len(p.ds) != 1 || p.ds[0].Count != 2 {
					t.Errorf("after the end of the short lease: %+v", p)
				}
			})
		})
	}
}

// The disk of one partition does not read: consumers get the messages of the others, and its
// own once it reads again.
func TestC_16_OnePartitionThatCannotBeReadIsPassedOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.create(view("orders", 3))
		for p := range 3 {
			r.commit("orders", p, "x", "y", "z")
		}
		r.reopen()
		r.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "/data/topics/orders/p00001/*.log", Err: syscall.EIO})
		near := 0
		for range 60 {
			for _, d := range r.consume("orders", 1) {
				near++
				r.ack(d)
			}
		}
		if near != 6 {
			t.Errorf("%d served here, want the 6 that can be read", near)
		}
		if !strings.Contains(r.log.String(), "topic=orders partition=1") {
			t.Errorf("nothing logged of the partition:\n%s", r.log)
		}
		ch := r.poll(context.Background(), model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 3, Wait: time.Hour})
		r.awaitParked("orders", 1)
		r.sim.ClearRules()
		if p := advanceUntil(r, ch, 10*time.Second, 4); !slices.Equal(payloads(p.ds), []string{"x", "y", "z"}) || p.ds[0].Count != 1 {
			t.Errorf("once it reads again: %+v", p)
		}
	})
}

// slowPosition is a volume on which consumer.position fails, and then takes its time.
type slowPosition struct {
	*disktest.Sim
	fails, slow atomic.Bool
	asked       chan struct{}
	letGo       chan struct{}
}

func (f *slowPosition) Open(name string, flag int) (disk.File, error) {
	if strings.HasSuffix(name, "consumer.position") {
		if f.fails.Load() {
			return nil, syscall.EIO
		}
		if f.slow.Load() {
			f.asked <- struct{}{}
			<-f.letGo
		}
	}
	return f.Sim.Open(name, flag)
}

// Who comes while another consumer reads the position that the open could not read finds nothing
// yet. The partition has not failed, and who parked meanwhile is served.
func TestReadingThePositionIsNoFailure(t *testing.T) {
	fs := &slowPosition{asked: make(chan struct{}, 1), letGo: make(chan struct{})}
	r := newRig(t, func(o *Options) { fs.Sim = o.FS.(*disktest.Sim); o.FS = fs })
	r.create(view("orders", 1))
	fs.fails.Store(true)
	r.commit("orders", 0, "a", "b", "c")
	fs.fails.Store(false)
	fs.slow.Store(true)
	first := r.poll(t.Context(), model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 1})
	<-fs.asked
	r.none("orders")
	parked := r.parked(1)
	fs.slow.Store(false)
	close(fs.letGo)
	if p := receive(t, first); len(p.ds) != 1 {
		t.Errorf("who read the position: %+v", p)
	}
	if ds, _, err := parked.Wait(t.Context()); err != nil || len(ds) != 1 {
		t.Errorf("who parked meanwhile: %v %v", payloads(ds), err)
	}
	r.one("orders")
}

// The log's last frame is damaged and the node crashed: what is committed next is delivered,
// although the consumer's position was past where the log ends now.
func TestNoPositionHidesNewRecords(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1))
	r.commit("orders", 0, "a", "b")
	r.commit("orders", 0, "c", "d", "e", "f", "g", "h")
	for range 8 {
		r.ack(r.one("orders"))
	}
	r.settleDown()
	old := r.b
	r.sim = r.sim.Crash(1)
	old.Close()
	name := "/data/topics/orders/p00000/00000000000000000000.log"
	if err := r.sim.Corrupt(name, func(b []byte) []byte { b[len(b)-1] ^= 1; return b }); err != nil {
		t.Fatal(err)
	}
	r.open()
	want := []string{"n1", "n2", "n3", "n4", "n5", "n6", "n7"}
	if first := r.commit("orders", 0, want...); first != 8 {
		t.Errorf("committed from offset %d on, want 8: the others were used", first)
	}
	if got := payloads(r.consume("orders", 10)); !slices.Equal(got, want) {
		t.Errorf("delivered %v, want %v", got, want)
	}
	r.reopen()
	if got := payloads(r.consume("orders", 10)); !slices.Equal(got, want) {
		t.Errorf("after a restart %v, want %v", got, want)
	}
}

// A partition goes to another node between a consume's look at the topic and its scan.
func TestRS9AConsumePassesOverAPartitionThatHasJustGone(t *testing.T) {
	r := newRig(t)
	now := view("orders", 2)
	before := *now
	now.Owners = []string{"another", before.Owners[1]}
	r.create(now)
	for range 2 { // each partition is the first once
		r.commit("orders", 1, "a")
		c := r.b.Consumer(model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 1})
		if err := c.scan(r.b.entry("orders"), &before); err != nil || len(c.got) != 1 {
			t.Errorf("%v, %v", payloads(c.got), err)
		}
	}
}
