package queue

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/service/request"
)

// TestIdentityCap: weights are clamped to the cap, rejected at once when they do
// not fit, and returned exactly once.
func TestIdentityCap(t *testing.T) {
	k := &identityCap{max: 10, what: "consume", held: map[string]int{}}
	take := func(k *identityCap, id string, weight int) (capShare, error) {
		h := capShare{cap: k, id: id}
		err := h.raise(weight)
		return h, err
	}
	a, err := take(k, "a", 6)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := take(k, "a", 5); err == nil || err.Error() != "too many in-flight consume requests for this identity (limit 10 per node)" {
		t.Fatalf("11 of 10: %v", err)
	}
	b, err := take(k, "b", 100)
	if err != nil || b.weight != 10 {
		t.Fatalf("another identity, clamped: %+v %v", b, err)
	}
	if err := a.raise(4); err != nil || a.weight != 6 {
		t.Fatalf("raise below what is held: %+v %v", a, err)
	}
	if err := a.raise(10); err != nil || k.held["a"] != 10 {
		t.Fatalf("raise to the cap: %+v %v", a, err)
	}
	a.release()
	a.release()
	b.release()
	if len(k.held) != 0 {
		t.Fatalf("held %v after all releases", k.held)
	}
	if h, err := take(&identityCap{}, "a", 1<<30); err != nil || h.weight != 0 {
		t.Fatalf("no cap: %+v %v", h, err)
	}
}

func TestLIM16BodiesOfUnknownLengthOverdrawThePoolByHalf(t *testing.T) {
	pool := memory.NewPool("requests", 4<<20)
	s := New(Options{Memory: pool})
	first, second := BodyMemory{s: s}, BodyMemory{s: s}
	if err := errors.Join(first.Grow(2<<20), second.Grow(1<<20)); err != nil {
		t.Fatalf("at the bound: %v", err)
	}
	if err := second.Grow(1<<20 + 1); !errors.Is(err, model.ErrOverloaded) {
		t.Fatalf("past the bound: %v", err)
	}
	if err := first.Grow(BatchBytesMax); err != nil {
		t.Fatalf("a body larger than the pool, alone: %v", err)
	}
	if first.Release(); pool.Used() != 0 {
		t.Errorf("%d bytes still held", pool.Used())
	}
}

func TestLIM16AClosedProduceLeavesItsTopicsPool(t *testing.T) {
	pool := memory.NewPool("requests", 4<<20)
	s := New(Options{Memory: pool})
	p, _ := s.AdmitProduce(holder(model.ActionProduce), "t", false)
	if _, err := p.Body.Reserve(t.Context(), 1<<20); err != nil || len(s.topicBodies.byName) != 1 || pool.Used() != bodyCopies<<20 {
		t.Fatalf("%v; %d topics, %d bytes", err, len(s.topicBodies.byName), pool.Used())
	}
	if p.Close(); len(s.topicBodies.byName) != 0 || pool.Used() != 0 {
		t.Errorf("%d topics and %d bytes are left", len(s.topicBodies.byName), pool.Used())
	}
}

// holder is a user with one grant on the topic t.
func holder(action model.Action) request.Caller {
	return request.Caller{Caller: access.NewCaller(model.User{Username: "u", Grants: []model.Grant{{Action: action, Patterns: []string{"t"}}}})}
}

// lastConsume is a router that has no messages and keeps the request.
type lastConsume struct {
	Router
	req model.ConsumeRequest
}

func (r *lastConsume) Consume(_ context.Context, req model.ConsumeRequest) ([]model.Delivery, error) {
	r.req = req
	return nil, nil
}

// The native API checks most limits while it decodes, so only this test shows that the service has them.
func TestPolicyHoldsForAFrontEndThatChecksNothing(t *testing.T) {
	rt := &lastConsume{}
	s, ctx := New(Options{Router: rt, Config: config.HTTP{MaxConsumeWait: time.Second}}), t.Context()
	expect := func(_ any, got error) func(error) {
		return func(want error) {
			t.Helper()
			if !errors.Is(got, want) {
				t.Errorf("%v, want %v", got, want)
			}
		}
	}
	sized := func(payload, key int) ingress.Message {
		return ingress.Message{Content: model.Content{Payload: make([]byte, payload)}, IdempotencyKey: strings.Repeat("k", key)}
	}
	p, _ := s.AdmitProduce(holder(model.ActionProduce), "t", true)
	for want, m := range map[error]ingress.Message{
		ErrNoPayload: sized(0, 0), ErrPayloadTooLarge: sized(model.PayloadBytesMax+1, 0), ErrIdempotencyKey: sized(1, idempotencyKeyMax+1),
	} {
		expect(p.One(ctx, m, false))(want)
		expect(p.Many(ctx, Batch{Messages: []ingress.Message{sized(model.PayloadBytesMax, idempotencyKeyMax), m}}))(want)
	}
	expect(p.Many(ctx, Batch{}))(ErrNoMessages)
	expect(p.Many(ctx, Batch{Messages: make([]ingress.Message, model.BatchMessagesMax+1)}))(ErrTooManyMessages)

	settler, _ := s.AdmitSettle(holder(model.ActionConsume), "t")
	expect(settler.Many(ctx, nil))(ErrNoHandle)
	expect(settler.Many(ctx, make([]model.Settlement, model.ScanMessagesMax+1)))(ErrTooManyHandles)

	reader, err := s.AdmitConsume(holder(model.ActionRead), "t", true)
	expect(nil, err)(nil)
	expect(reader.Take(ctx, model.ConsumeRequest{Max: 1}))(access.DeniedConsume)

	consumer, _ := s.AdmitConsume(holder(model.ActionConsume), "t", false)
	expect(consumer.Take(ctx, model.ConsumeRequest{Topic: "other", Max: 1, Wait: time.Hour}))(nil)
	if rt.req.Topic != "t" || rt.req.Wait != time.Second {
		t.Errorf("the router got %+v", rt.req)
	}
}
