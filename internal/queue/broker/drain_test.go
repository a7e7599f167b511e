package broker

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A stop waits for the acks of what was handed out, which still count, and hands out nothing
// meanwhile.
func TestAwaitSettled(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 2))
	r.commit("orders", 0, "a", "b")
	r.commit("orders", 1, "c", "d")
	ds := r.consume("orders", 3)
	done := make(chan int, 1)
	go func() { done <- r.b.AwaitSettled(time.Hour) }()
	left := func() (n int64) {
		for p := range 2 {
			n += r.b.entry("orders").slot(p).part.Load().Available()
		}
		return n
	}
	testutil.Eventually(t, 10*time.Second, func() bool { return left() == 0 }, "the fourth message to be held back")
	r.none("orders")
	for i, d := range ds {
		r.clk.Advance(drainPoll)
		select {
		case <-done:
			t.Fatalf("it waited for %d of %d acks", i, len(ds))
		default:
		}
		r.ack(d)
	}
	r.advance(drainPoll, func() bool { return len(done) == 1 }, "the wait to end with the last ack")
	if out := <-done; out != 0 {
		t.Errorf("%d are still out", out)
	}
}

// A consumer that keeps what it has holds a stop up until it is clear that it does, one that
// settles slowly for the limit and no longer.
func TestAwaitSettledIsBounded(t *testing.T) {
	testutil.Long(t)
	const limit, all = 5 * drainQuiet / 2, 30
	for _, settles := range []bool{false, true} {
		r := newRig(t)
		r.create(view("orders", 1))
		r.commit("orders", 0, make([]string, all)...)
		ds := r.consume("orders", all)
		began, want := r.clk.Now(), drainQuiet
		if settles {
			want = limit
		}
		done := make(chan int, 1)
		go func() { done <- r.b.AwaitSettled(limit) }()
		r.advance(drainPoll, func() bool {
			if acked := all - len(ds); settles && r.clk.Now().Sub(began) > drainQuiet/2*time.Duration(acked+1) {
				r.ack(ds[0])
				ds = ds[1:]
			}
			return len(done) == 1
		}, "the wait to end")
		if out, took := <-done, r.clk.Now().Sub(began); out < len(ds) || took < want {
			t.Errorf("settles %v: it ended after %v with %d still out, want %v and %d", settles, took, out, want, len(ds))
		}
	}
}
