package broker

import (
	"context"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// takeBriefly consumes with a lease of 0 and the mark DiesLate.
func (r *rig) takeBriefly(t *testing.T) []model.Delivery {
	t.Helper()
	ds, err := r.b.Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: -1, Max: 1, Terms: model.LeaseTerms{Chosen: true, Marks: model.DiesLate}})
	wantErr(t, err, nil)
	return ds
}

func TestSQS108IdempotentAckAndTheTopicsID(t *testing.T) {
	r, v := newRig(t), view("t", 3)
	r.create(v)
	r.commit("t", 0, "a")
	ack := model.Settlement{Handle: r.takeBriefly(t)[0].Handle, Op: model.Ack, Idempotent: true, TopicID: v.ID}
	wantErr(t, r.b.Settle(t.Context(), "t", ack), model.ErrNoLease)
	byOffset := ack
	byOffset.ByOffset, byOffset.TopicID = true, model.NewIncarnation()
	wantErr(t, r.b.Settle(t.Context(), "t", byOffset), model.ErrNoLease)
	wantErr(t, r.b.Settle(t.Context(), "t", model.Settlement{Handle: r.one("t").Handle, Op: model.Ack}), nil)
	r.reopen()
	wantErr(t, r.b.Settle(t.Context(), "t", ack), nil)
	ack.Handle.Offset++
	wantErr(t, r.b.Settle(t.Context(), "t", ack), model.ErrNoLease)
}

func TestSQS108ASettlementByOffsetSparesAnotherMessageAtItsOffset(t *testing.T) {
	r := newRig(t)
	r.create(view("t", 3))
	r.commit("t", 0, "a")
	d := r.takeBriefly(t)[0]
	ack := model.Settlement{Handle: d.Handle, Op: model.Ack, ByOffset: true, Idempotent: true, SentAt: d.SentAt() - 1}
	hide := model.Settlement{Handle: d.Handle, Op: model.Extend, ByOffset: true, Timed: true, After: time.Hour, SentAt: ack.SentAt}
	r.reopen()
	wantErr(t, r.b.Settle(t.Context(), "t", ack), model.ErrNoLease)
	wantErr(t, r.b.Settle(t.Context(), "t", hide), model.ErrNoLease)
	r.one("t")
	wantErr(t, r.b.Settle(t.Context(), "t", ack), model.ErrNoLease)
	ack.SentAt = d.SentAt()
	wantErr(t, r.b.Settle(t.Context(), "t", ack), nil)
	r.reopen()
	r.none("t")
}

func TestSQS75RenewAppliesOnlyToItsDelivery(t *testing.T) {
	r := newRig(t)
	r.create(view("t", 3))
	r.commit("t", 0, "a")
	renew := func(d model.Delivery) error {
		return r.b.Settle(t.Context(), "t", model.Settlement{Handle: d.Handle, Op: model.Extend, ByOffset: true, Timed: true, After: time.Hour, Renews: int32(d.Count)})
	}
	first, second := r.takeBriefly(t)[0], r.takeBriefly(t)[0]
	wantErr(t, renew(first), model.ErrNoLease)
	wantErr(t, renew(second), nil)
	r.none("t")
	first.Count = second.Count
	wantErr(t, renew(first), model.ErrNoLease)
	wantErr(t, r.b.Settle(t.Context(), "t", model.Settlement{Handle: second.Handle, Op: model.Ack}), nil)
	wantErr(t, renew(second), model.ErrNoLease)
}

// No mover runs here, so the letter is never stored.
func TestSQS77TheWaitForADeadLetterIsBounded(t *testing.T) {
	r := newRig(t)
	r.b.WatchDying(func(*partition.Partition) {})
	r.create(view("dead", 3))
	r.create(view("t", 3, func(v *model.TopicView) { v.MaxDeliveries, v.DeadLetterTopic = 1, "dead" }))
	r.commit("t", 0, "a")
	if r.takeBriefly(t); r.b.Deaths("t") != 0 {
		t.Fatal("the message died before it would be delivered again")
	}
	if len(r.takeBriefly(t)) != 0 || r.b.Deaths("t") == 0 {
		t.Fatal("the message did not die")
	}
	waits := func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		r.b.AwaitDeadLetters(ctx, "t")
		return ctx.Err() != nil
	}
	if r.clk.Advance(DeadLetterWaitMax - time.Millisecond); !waits() {
		t.Error("the wait ended before its bound")
	}
	r.clk.Advance(time.Millisecond)
	r.b.AwaitDeadLetters(t.Context(), "t") // returns without a step of the clock
}
