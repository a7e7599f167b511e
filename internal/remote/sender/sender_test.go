package sender

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/clocktest"
)

func TestRC25OneProbeForEachBackoff(t *testing.T) {
	clk := clocktest.NewFake(time.Unix(1e9, 0))
	g := &gate{opts: &Options{Clock: clk}, probe: semaphore.NewWeighted(1)}
	probes := func(asked bool, answer error) int32 { // of ten links at once
		var n atomic.Int32
		var links sync.WaitGroup
		g.ping = func(context.Context) error {
			if stateOf(answer).ofRemote() || remote.ClassOf(answer) == remote.Unavailable {
				n.Add(1)
				return answer
			}
			return nil
		}
		for range 10 {
			links.Go(func() { _ = g.try(t.Context(), asked, func() error { n.Add(1); return answer }) })
		}
		links.Wait()
		return n.Load()
	}
	for i := range 70 {
		n, want := probes(false, &remote.Failure{Class: remote.Unavailable}), min(backoffFirst<<min(i, 8), gateBackoffMax)
		left, _ := g.closedFor()
		if n != 1 || left < want/2 || left > want {
			t.Fatalf("failure %d: %d probes and then closed for %v, want 1 and up to %v", i, n, left, want)
		}
		clk.Advance(left)
	}
	probes(false, &remote.Failure{Class: remote.Throttled, RetryAfter: time.Minute})
	if clk.Advance(time.Minute - 1); probes(false, nil) != 0 {
		t.Error("a probe before Retry-After")
	}
	if n := probes(true, &remote.Failure{Class: remote.TargetMissing}); n != 10 || !g.isOpen() {
		t.Errorf("%d checks that a person asked for, open %t; want 10, and one topic's failure to hold up no other", n, g.isOpen())
	}
	if probes(false, &remote.Failure{Class: remote.Edge}); !g.isOpen() {
		t.Error("a proxy that refuses one topic holds up the others")
	}
}

func TestBatchGolden(t *testing.T) {
	recs := []*commitlog.Stored{
		{Offset: 7, CommittedAt: 100, Content: model.Content{Key: []byte("k"), Payload: []byte(`{"a": 1}`)}},
		{Offset: 9, CommittedAt: 101, Content: model.Content{Key: []byte(`"`), Payload: []byte("1 ")}},
	}
	b := batch{origin: "o", topicID: "0123456789abcdef"}
	const want = `{"origin":"o","topic_id":"0123456789abcdef","messages":[{"source_offset":7,"source_time_ms":100,"key":"k","payload":{"a": 1}},` +
		`{"source_offset":9,"source_time_ms":101,"key_encoding":"base64","key":"Ig==","payload_encoding":"base64","payload":"MSA="}]}`
	if n := b.encode(recs, len(want)); n != 2 || string(b.body) != want {
		t.Errorf("%d records in\n%s, want\n%s", n, b.body, want)
	}
	for _, limit := range []int{len(want) - 1, 1} {
		if n := b.encode(recs, limit); n != 1 || !bytes.HasSuffix(b.body, []byte(`1}}]}`)) {
			t.Errorf("within %d bytes: %d records in %s, want the first alone", limit, n, b.body)
		}
	}
}

// A release that put a record into another lane would lose it, or store it twice.
func TestLanesGolden(t *testing.T) {
	var got []int
	for i := range 10 {
		got = append(got, laneOf(&commitlog.Stored{Content: model.Content{Key: fmt.Append(nil, "key-", i)}}, 8))
	}
	for _, offset := range []int64{127, 128, 1023, 1024} {
		got = append(got, laneOf(&commitlog.Stored{Offset: offset}, 8))
	}
	if want := []int{7, 1, 3, 5, 7, 1, 3, 5, 7, 1, 0, 1, 7, 0}; !slices.Equal(got, want) {
		t.Errorf("lanes %v, want %v", got, want)
	}
}

func TestRC22BatchSizeStaysWithinItsBounds(t *testing.T) {
	s := batchSize{bytes: batchBytesMax}
	for _, step := range []struct {
		do          func()
		times, want int
	}{{s.halve, 9, batchBytesMin}, {s.accepted, growAfter - 1, batchBytesMin}, {s.accepted, 1, 2 * batchBytesMin}, {s.accepted, 9 * growAfter, batchBytesMax}} {
		for range step.times {
			step.do()
		}
		if s.bytes != step.want {
			t.Fatalf("%d bytes, want %d", s.bytes, step.want)
		}
	}
}

func TestRC8TheWorstStateIsShown(t *testing.T) {
	order := []State{Running, "throttled", "unavailable", Unknown, Paused, "rejected_record", "auth_failed"}
	for i, worse := range order[1:] {
		if Worse(order[i], worse) != worse || Worse(worse, order[i]) != worse {
			t.Errorf("%s hides %s", order[i], worse)
		}
	}
}

func TestRC25OnlyAProbeThatTheRemoteAnswersOpensTheGate(t *testing.T) {
	clk := clocktest.NewFake(time.Unix(1e9, 0))
	g := &gate{opts: &Options{Clock: clk}, probe: semaphore.NewWeighted(1), open: true}
	g.ping = func(context.Context) error { return &remote.Failure{Class: remote.Edge} }
	throttled := &remote.Failure{Class: remote.Throttled, RetryAfter: time.Minute}
	_ = g.try(t.Context(), false, func() error { g.close(throttled); return nil })
	if g.isOpen() {
		t.Error("a check that was under way undid the Retry-After of a batch")
	}
	g.close(throttled)
	clk.Advance(time.Minute)
	if _ = g.try(t.Context(), false, func() error { return &remote.Failure{Class: remote.Edge} }); g.isOpen() {
		t.Error("the page of a proxy let all links at the remote at once")
	}
	if err := g.try(t.Context(), false, func() error { return nil }); err != nil || !g.isOpen() {
		t.Errorf("the next link's probe: %v, open %t; want it made at once", err, g.isOpen())
	}
}

func TestRC25AProbeTellsWhoseFailureACheckIs(t *testing.T) {
	down := &remote.Failure{Class: remote.Unavailable}
	for _, answer := range []error{nil, &remote.Failure{Class: remote.Edge}, down} {
		g := &gate{opts: &Options{Clock: clocktest.NewFake(time.Unix(1e9, 0))}, probe: semaphore.NewWeighted(1), open: true}
		g.ping = func(context.Context) error { return answer }
		if _ = g.try(t.Context(), false, func() error { return down }); g.isOpen() == (answer == down) {
			t.Errorf("open %t after a probe that ended with %v", g.isOpen(), answer)
		}
	}
}

func TestRC25AProbeUndoesNoNewerRetryAfter(t *testing.T) {
	g := &gate{opts: &Options{Clock: clocktest.NewFake(time.Unix(1e9, 0))}, probe: semaphore.NewWeighted(1)}
	g.ping = func(context.Context) error {
		g.close(&remote.Failure{Class: remote.Throttled, RetryAfter: time.Minute})
		return nil
	}
	if _ = g.try(t.Context(), false, func() error { return nil }); g.isOpen() {
		t.Error("the gate is open")
	}
}

func TestRC25OneCheckStandsInForEachBackoff(t *testing.T) {
	down := &remote.Failure{Class: remote.Unavailable}
	for _, class := range []remote.Class{remote.Unavailable, remote.AuthFailed} {
		g := &gate{opts: &Options{Clock: clocktest.NewFake(time.Unix(1e9, 0))}, probe: semaphore.NewWeighted(1)}
		g.ping = func(context.Context) error { return &remote.Failure{Class: class, ByProxy: true} }
		for _, g.open = range []bool{false, true} {
			g.until = time.Time{}
			checks := 0
			for range 10 {
				_ = g.try(t.Context(), false, func() error { checks++; return down })
			}
			if _, cause := g.closedFor(); checks != 1 || cause != down {
				t.Errorf("behind a proxy that says %s: %d checks, closed by %v; want 1, and by that", class, checks, cause)
			}
		}
	}
}

func TestRC25AProxys401ForOneTopicLeavesTheGateOpen(t *testing.T) {
	foreign, narads := &remote.Failure{Class: remote.AuthFailed, ByProxy: true}, &remote.Failure{Class: remote.AuthFailed}
	for i, c := range []struct {
		check, probe error
		closes       bool
	}{{foreign, nil, false}, {foreign, &remote.Failure{Class: remote.Edge, ByProxy: true}, false}, {foreign, foreign, true}, {narads, nil, true}} {
		for _, open := range []bool{true, false} {
			g := &gate{opts: &Options{Clock: clocktest.NewFake(time.Unix(1e9, 0)), Replica: noMembers{}}, probe: semaphore.NewWeighted(1), open: open}
			g.ping = func(context.Context) error { return c.probe }
			_ = g.try(t.Context(), false, func() error { return c.check })
			if _, cause := g.closedFor(); (cause != nil) != c.closes {
				t.Errorf("case %d, open %t: closed by %v", i, open, cause)
			}
		}
	}
}

type noMembers struct{ Replica }

func (noMembers) Members() []model.Member { return nil }

func TestRC25AProxyThatListsPathsHoldsUpOnlyTheUnlistedLink(t *testing.T) {
	foreign := &remote.Failure{Class: remote.AuthFailed, ByProxy: true}
	clk := clocktest.NewFake(time.Unix(1e9, 0))
	g := &gate{opts: &Options{Clock: clk, Replica: noMembers{}}, probe: semaphore.NewWeighted(1)}
	for i, step := range []struct {
		probe, check error
		open         bool
	}{
		{foreign, foreign, false}, {foreign, nil, true}, {foreign, foreign, true},
		{foreign, &remote.Failure{Class: remote.AuthFailed}, false}, // Narad's own
		{nil, nil, true}, {foreign, foreign, false}, // the probe got through, so its 401 counts again
	} {
		clk.Advance(stallRetry)
		g.ping = func(context.Context) error { return step.probe }
		if _ = g.try(t.Context(), false, func() error { return step.check }); g.isOpen() != step.open {
			t.Fatalf("step %d: open %t", i, g.isOpen())
		}
	}
}
