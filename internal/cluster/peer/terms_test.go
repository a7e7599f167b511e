package peer

import (
	"context"
	"encoding/hex"
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

func TestQ2DetailsOnTheWire(t *testing.T) {
	s := settlement{model.Settlement{Handle: model.Handle{Nonce: 1}, Op: model.Nack, Timed: true, After: time.Second, Reason: "why"}, "t"}
	var e noderpc.Encoder
	appendSettlements(&e, []settlement{s})
	if got, want := hex.EncodeToString(e), "00000001"+"03"+str("t")+str("0:0:1")+"01"+"000003e8"+str("why"); got != want {
		t.Errorf("encoded %s, want %s", got, want)
	}
	if list, err := decodeSettlements(noderpc.NewDecoder(e), model.LevelNewest); err != nil || list[0] != (entry{settlement: s}) {
		t.Errorf("decoded %+v, %v", list, err)
	}
}

func TestQ3TermsOnTheWire(t *testing.T) {
	terms := model.LeaseTerms{Chosen: true, Length: time.Second, Marks: model.DiesLate}
	m := consumeMessage{ConsumeRequest{ConsumeRequest: model.ConsumeRequest{Topic: "t", Max: 1, Terms: terms}}, queueOffset}
	var e noderpc.Encoder
	if shapes, err := m.encode(&e); err != nil || len(shapes) != 1 {
		t.Fatalf("shapes %v, %v: want none without the terms", shapes, err)
	}
	if got, want := hex.EncodeToString(e[len(e)-6:]), "01"+"000003e8"+"01"; got != want {
		t.Errorf("encoded %s, want %s", got, want)
	}
	if got, err := decodeConsume(noderpc.NewDecoder(e), model.LevelNewest); err != nil || got != m {
		t.Errorf("decoded %+v, %v", got, err)
	}
}

func TestFMT26AnOlderLeaderAppliesNothingWithoutItsDetails(t *testing.T) {
	n, c := newNode(t), newCaller(t, model.LevelNewest)
	applied := make(chan model.SettleOp, 9)
	Server{RPC: n, Level: model.Level32}.ServeQueue(&queue{settle: func(_ string, _ model.Handle, op model.SettleOp) error {
		applied <- op
		return nil
	}})
	errs, err := c.SettleMany(t.Context(), n.Addr(), "t", []model.Settlement{{Handle: handleOf(0), Op: model.Nack, Reason: "why"}, {Handle: handleOf(1)}})
	if err != nil || !errors.Is(errs[0], model.ErrHeldBack) || errs[1] != nil || len(applied) != 1 || <-applied != model.Ack {
		t.Errorf("%v, %v", errs, err)
	}
}

func TestSQS108TargetOfASettlementOnTheWire(t *testing.T) {
	h := model.Handle{Partition: 1, Offset: 2, Nonce: 3}
	for want, s := range map[string]model.Settlement{
		"08" + "00000000" + "00000000":                      {Handle: h, Op: model.Ack, Idempotent: true},
		"24" + "00000000" + "00000000" + "0000000000000009": {Handle: h, Op: model.Ack, ByOffset: true, SentAt: 9},
		"15" + "000003e8" + "00000000" + "000000026162" + "00000007": {
			Handle: h, Op: model.Extend, ByOffset: true, Timed: true, After: time.Second, Renews: 7, TopicID: "ab",
		},
	} {
		var e noderpc.Encoder
		appendSettlements(&e, []settlement{{s, "t"}})
		if got := hex.EncodeToString(e[len(e)-len(want)/2:]); got != want {
			t.Errorf("encoded %s, want %s", got, want)
		}
		if list, err := decodeSettlements(noderpc.NewDecoder(e), model.LevelNewest); err != nil || list[0] != (entry{settlement: settlement{s, "t"}}) {
			t.Errorf("decoded %+v, %v", list, err)
		}
	}
}

func TestSQS77LeaderReportsDeathsAndAwaitsTheLetters(t *testing.T) {
	q := new(queue)
	q.consume = func(_ context.Context, r ConsumeRequest) ([]model.Delivery, error) {
		q.deaths.Add(uint64(r.Max % 2))
		return leased("t", r.Max/2, 1), nil
	}
	n, c := newNode(t), newCaller(t, model.LevelNewest)
	Server{RPC: n}.ServeQueue(q)
	for _, marks := range []model.LeaseMarks{model.DiesLate, model.Independent} {
		for most := 1; most <= 3; most++ {
			r := model.ConsumeRequest{Topic: "t", Partition: AnyPartition, Max: most, Terms: model.LeaseTerms{Marks: marks}}
			got, err := c.Take(t.Context(), n.Addr(), ConsumeRequest{ConsumeRequest: r})
			if err != nil || len(got.Deliveries) != most/2 || got.Deaths != (marks == model.DiesLate && most%2 == 1) {
				t.Errorf("marks %d, max %d: %+v, %v", marks, most, got, err)
			}
		}
	}
	before := q.deaths.Load()
	if err := c.AwaitDeadLetters(t.Context(), n.Addr(), "t", time.Second); err != nil || q.awaits.Load() != 1 || q.deaths.Load() != before {
		t.Errorf("%d waits and %d consumes, want 1 and 0: %v", q.awaits.Load(), q.deaths.Load()-before, err)
	}
}
