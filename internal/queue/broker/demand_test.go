package broker

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestWaiting(t *testing.T) {
	r := newRig(t)
	want := func(waiting bool, when string) {
		t.Helper()
		if got := r.b.Waiting("t"); got != waiting {
			t.Fatalf("%s: Waiting = %v", when, got)
		}
	}
	want(false, "unknown topic")
	r.create(view("t", 1))
	r.commit("t", 0, "a")
	r.one("t")
	want(false, "the consumer found a message")
	r.none("t")
	r.clk.Advance(waitingFor - 1)
	want(true, "the consumer found none")
	r.clk.Advance(1)
	want(false, "that was long ago")

	polled := r.poll(t.Context(), model.ConsumeRequest{Topic: "t", Partition: anyPartition, Max: 1, Wait: time.Minute})
	r.awaitParked("t", 1)
	r.clk.Advance(waitingFor)
	want(true, "the consumer is parked")
	r.commit("t", 0, "b")
	receive(t, polled)
	want(true, "the consumer has just been woken")
}
