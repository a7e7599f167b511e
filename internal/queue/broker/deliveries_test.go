package broker

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestQ1_RetriesStayDelayedAfterARestart(t *testing.T) {
	r := newRig(t)
	v := r.create(view("orders", 1))
	r.commit("orders", 0, "a", "b")
	nack := model.Settlement{Handle: r.one("orders").Handle, Op: model.Nack, Timed: true, After: time.Hour}
	wantErr(t, r.b.Settle(t.Context(), "orders", nack), nil)
	r.reopen()
	if g, err := r.b.gauges(v, 0); err != nil || g.Ready != 1 || g.Delayed != 1 {
		t.Errorf("before the first consume: %d ready, %d delayed, %v", g.Ready, g.Delayed, err)
	}
	if got := r.consume("orders", 10); len(got) != 1 || got[0].Offset != 1 {
		t.Errorf("delivered %v", payloads(got))
	}
}

func TestQ1_LeaseThatNobodySawIsNotCounted(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1))
	r.commit("orders", 0, "a")
	d := r.one("orders")
	pt := r.b.entry("orders").open(0)
	synced := make(chan error, 1)
	go func() { synced <- pt.SyncState(t.Context()) }()
	r.advance(50*time.Millisecond, func() bool { return len(synced) > 0 }, "the count to be durable")
	wantErr(t, <-synced, nil)
	pt.Release([]model.Handle{d.Handle})
	r.reopen()
	if d := r.one("orders"); d.Count != 1 {
		t.Errorf("count %d, want 1", d.Count)
	}
}
