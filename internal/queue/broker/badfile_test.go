package broker

import (
	"context"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/position"
	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// badFileFS is a volume that does not give the consumer positions of topic bad: it says so
// at once or, while slow, only when hang is closed.
type badFileFS struct {
	*disktest.Sim
	slow  atomic.Bool
	asked atomic.Int64
	hang  chan struct{}
}

func (f *badFileFS) Open(name string, flag int) (disk.File, error) {
	if !strings.Contains(name, "/bad/") || !strings.HasSuffix(name, position.FileName) {
		return f.Sim.Open(name, flag)
	}
	f.asked.Add(1)
	if f.slow.Load() {
		<-f.hang
	}
	return nil, syscall.EIO
}

// badFile is a rig whose topic bad has a record and a consumer that hangs in the read of its
// position.
func badFile(t *testing.T) (*rig, *badFileFS, *model.TopicView) {
	fs := &badFileFS{hang: make(chan struct{})}
	r := newRig(t, func(o *Options) { fs.Sim = o.FS.(*disktest.Sim); o.FS = fs })
	v := r.create(view("bad", 1))
	r.create(view("good", 1))
	r.commit("bad", 0, "x") // a position that cannot be read is no reason to refuse commits
	fs.slow.Store(true)
	before := fs.asked.Load()
	hung := r.poll(context.Background(), model.ConsumeRequest{Topic: "bad", Partition: -1, Max: 1})
	testutil.Eventually(t, 10*time.Second, func() bool { return fs.asked.Load() > before }, "the read to hang")
	t.Cleanup(func() { close(fs.hang); receive(t, hung) })
	return r, fs, v
}

// One position file that the disk does not give holds up neither the parked consumers of
// other topics, nor further ones of its own.
func TestABadPositionFileHoldsUpNobodyElse(t *testing.T) {
	r, fs, _ := badFile(t)
	ctx, cancel := context.WithCancel(context.Background())
	own := r.poll(ctx, model.ConsumeRequest{Topic: "bad", Partition: -1, Max: 1, Wait: time.Hour})
	r.awaitParked("bad", 1)
	other := r.poll(ctx, model.ConsumeRequest{Topic: "good", Partition: -1, Max: 1, Wait: time.Hour})
	r.awaitParked("good", 1)
	asked := fs.asked.Load()
	r.commit("bad", 0, "y") // wakes the pump
	r.commit("good", 0, "z")
	if p := receive(t, other); len(p.ds) != 1 || p.err != nil {
		t.Errorf("the other topic's consumer got %+v", p)
	}
	if n := fs.asked.Load() - asked; n != 0 {
		t.Errorf("the pump read the file %d times", n)
	}
	cancel()
	receive(t, own)
}

// A change of a topic's caps, which the replica tells in the order of its changes, waits for
// no file.
func TestTopicChangedWaitsForNoFile(t *testing.T) {
	r, _, v := badFile(t)
	next := *v
	next.MaxInFlight = 7
	done := make(chan polled, 1)
	go func() { r.create(&next); done <- polled{} }()
	receive(t, done)
}

// The position cannot be read for a moment after a stop: consumers wait, and nothing that was
// acked comes again.
func TestINV6_AReadErrorForgetsNoAck(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1))
	r.commit("orders", 0, "a", "b", "c", "d")
	r.ack(r.one("orders"))
	r.settleDown() // so that each slot of the file holds some of the acks
	for range 2 {
		r.ack(r.one("orders"))
	}
	r.settleDown()
	for fail := 1; fail <= 2; fail++ { // one slot, then the other
		if err := r.b.Close(); err != nil {
			t.Fatal(err)
		}
		r.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: position.FileName, N: fail})
		r.open()
		r.commit("orders", 0, "e")
		ds := r.consume("orders", 1)
		if len(ds) != 1 || string(ds[0].Payload) != "d" {
			t.Fatalf("read %d failed: delivered %q, want the one that was not acked", fail, payloads(ds))
		}
		if !strings.Contains(r.log.String(), "cannot read the consumer position") {
			t.Errorf("nothing logged:\n%s", r.log)
		}
		r.sim.ClearRules()
	}
}
