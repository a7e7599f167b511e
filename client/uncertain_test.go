package client

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// net/http sends a request with an Idempotency-Key again by itself when a reused connection
// breaks. The client must still know about the first one.
func TestAKeyedProduceWhoseResponseIsLostIsUncertain(t *testing.T) {
	for _, attempts := range []int{1, 3} {
		s := newScript(t, answers(202, ""), resets, refuses(503, "shutting_down"))
		c := quick(t, s.URL, WithRetries(attempts))
		m := Message{Payload: []byte("x"), IdempotencyKey: "k"}
		if err := c.Produce(t.Context(), "t", m); err != nil { // leaves a connection to reuse
			t.Fatal(err)
		}
		err := c.Produce(t.Context(), "t", m)
		if sent := s.calls.Load() - 1; !Uncertain(err) || sent != int64(attempts) {
			t.Errorf("%d attempts allowed, %d sent; uncertain %v: %v", attempts, sent, Uncertain(err), err)
		}
	}
}

func TestP28AnUnsettledKeyIsUncertainAndSafeToRetry(t *testing.T) {
	s := newScript(t, refuses(503, "idempotency_key_unsettled"))
	c := quick(t, s.URL, WithRetries(2), WithCautiousRetries())
	err := c.ProduceBatch(t.Context(), "t", []Message{{Payload: []byte("x"), IdempotencyKey: "k"}, {Payload: []byte("y")}})
	if !Uncertain(err) || s.calls.Load() != 2 {
		t.Errorf("%d attempts, uncertain %v: %v", s.calls.Load(), Uncertain(err), err)
	}
}

func TestClosingBetweenAttemptsKeepsTheOutcomeUncertain(t *testing.T) {
	clients := make(chan *Client, 1)
	s := newScript(t, func(w http.ResponseWriter, r *http.Request) {
		(<-clients).Close()
		resets(w, r)
	})
	c := quick(t, s.URL)
	clients <- c
	if err := kinds["produce"](c); !errors.Is(err, ErrClosed) || !Uncertain(err) {
		t.Errorf("uncertain %v: %v", Uncertain(err), err)
	}
}

func TestEnsureTopicStaysUncertainWhenItCannotReadBack(t *testing.T) {
	if _, err := quick(t, newScript(t, resets).URL).EnsureTopic(t.Context(), CreateTopic{Name: "t"}); !Uncertain(err) {
		t.Errorf("not uncertain: %v", err)
	}
}

func TestASuccessThatCannotBeReadIsUncertain(t *testing.T) {
	ms := []Message{{Payload: []byte("x")}}
	for _, body := range []string{"<html>", `{"partition":"0","positions":[],"results":[]}`} {
		c := quick(t, newScript(t, answers(200, body)).URL)
		_, committed := c.ProduceCommitted(t.Context(), "t", ms[0])
		_, batch := c.ProduceBatchCommitted(t.Context(), "t", ms)
		_, acks := c.AckBatch(t.Context(), "t", []string{"0:1:2"})
		for call, err := range map[string]error{"Produce": kinds["produce"](c), "ProduceCommitted": committed, "ProduceBatchCommitted": batch, "AckBatch": acks} {
			if !Uncertain(err) || Retryable(err) {
				t.Errorf("%s after %s: uncertain %v, retryable %v: %v", call, body, Uncertain(err), Retryable(err), err)
			}
		}
		if err := kinds["read"](c); Uncertain(err) {
			t.Errorf("a read is uncertain: %v", err)
		}
	}
}

// Overload is back pressure. The client waits as told although it has another node, and does not
// count the node as failing.
func TestOverloadIsCertainAndWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		busy := refuses(503, "overloaded", "1")
		c := over(t, []*script{newPipedScript(t, busy), newPipedScript(t, busy)}, WithRetries(3), WithBreaker(1, time.Hour), WithCautiousRetries())
		start := time.Now()
		err := kinds["produce"](c)
		if !errors.Is(err, ErrOverloaded) || !errors.Is(err, ErrUnavailable) || Uncertain(err) || !Retryable(err) {
			t.Errorf("uncertain %v, retryable %v: %v", Uncertain(err), Retryable(err), err)
		}
		if took := time.Since(start); took != 2*time.Second {
			t.Errorf("three attempts took %v, want two pauses of 1s", took)
		}
		for _, n := range c.nodes.all {
			if n.open {
				t.Errorf("%s is left out", n.base)
			}
		}
	})
	if errors.Is(&Error{Status: 503, Code: "disk_reserve"}, ErrOverloaded) {
		t.Error("any 503 is ErrOverloaded")
	}
}

func TestARejectedDecommissionHasItsReasons(t *testing.T) {
	s := newScript(t, answers(409, `{"error":"no","code":"conflict","reasons":[{"code":"no_receivers","message":"m"}]}`), refuses(409, "conflict"))
	c := quick(t, s.URL)
	for _, want := range []string{"no_receivers m", ""} {
		e, ok := errors.AsType[*Error](c.Decommission(t.Context(), "n2", false))
		if !ok {
			t.Fatal("no *Error")
		}
		var got []string
		for _, r := range e.Reasons() {
			got = append(got, r.Code, r.Message)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("reasons %q, want %q", got, want)
		}
	}
}
