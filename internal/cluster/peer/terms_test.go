package peer

import (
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
