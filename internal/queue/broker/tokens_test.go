package broker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// teller is the other nodes as the broker tells them of records.
type teller struct {
	mu    sync.Mutex
	told  []string // address/topic, in order
	claim map[string]bool
	err   error
	gate  chan struct{} // announcements wait for it; nil = they do not
	hangs string        // the address that never answers
}

func (n *teller) NotifyToken(ctx context.Context, addr, topic string) (bool, error) {
	n.mu.Lock()
	n.told = append(n.told, addr+"/"+topic)
	claim, err, gate := n.claim[addr], n.err, n.gate
	n.mu.Unlock()
	if gate != nil || addr == n.hangs {
		select {
		case <-gate:
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	return claim, err
}

func (n *teller) all() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.told)
}

// newTokenRig is a rig whose broker tells a, b and c, which all mean to claim.
func newTokenRig(t *testing.T) (*rig, *teller) {
	n := &teller{claim: map[string]bool{"a": true, "b": true, "c": true}}
	return newRig(t, func(o *Options) { o.Notifier = n }), n
}

func (r *rig) token(node, topic string, ttl time.Duration) {
	r.b.RegisterToken(node, node, topic, ttl)
}

func (r *rig) awaitTold(n *teller, want ...string) {
	r.t.Helper()
	testutil.Eventually(r.t, 10*time.Second, func() bool { return len(n.all()) >= len(want) }, fmt.Sprintf("announcements %v", want))
	if got := n.all(); !slices.Equal(got, want) {
		r.t.Fatalf("announced %v, want %v", got, want)
	}
}

func (r *rig) claim(node, topic string, limit int) []model.Delivery {
	r.t.Helper()
	defer r.b.EndClaim(topic, node)
	return r.consume(topic, limit)
}

// settled waits until the pump has seen all that happened before: the visit for the second
// kick begins when the one for the first is over.
func (r *rig) settled(topic string) {
	r.t.Helper()
	e := r.b.entry(topic)
	for range 2 {
		r.b.pump.kick(e)
		testutil.Eventually(r.t, 10*time.Second, func() bool { return !e.queued.Load() }, "the pump to be idle")
	}
}

func (r *rig) holds(topic string) int {
	q := &r.b.entry(topic).waiters
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.announced)
}

func (r *rig) awaitHolds(topic string, n int) {
	r.t.Helper()
	testutil.Eventually(r.t, 10*time.Second, func() bool { return r.holds(topic) == n }, fmt.Sprintf("%d holds", n))
}

// TestTokensOneRecordOneNode: a record is announced to one node at a time, in the order in
// which the nodes came, and a token is spent by one announcement.
func TestTokensOneRecordOneNode(t *testing.T) {
	r, n := newTokenRig(t)
	r.create(view("orders", 3))
	for _, node := range []string{"a", "b", "c", "a"} { // renewing keeps the place
		r.token(node, "orders", time.Minute)
	}
	r.commit("orders", 1, "m0")
	r.awaitTold(n, "a/orders")
	r.awaitHolds("orders", 1)
	r.settled("orders")
	if got := n.all(); len(got) != 1 {
		t.Fatalf("one record was announced to %v", got)
	}
	if ds := r.claim("a", "orders", 10); len(ds) != 1 {
		t.Fatalf("claim: %d records", len(ds))
	}
	r.awaitHolds("orders", 0)
	r.settled("orders")
	r.commit("orders", 2, "m1", "m2")
	testutil.Eventually(t, 10*time.Second, func() bool { return len(n.all()) == 3 }, "two more announcements") // a's token is spent
	q := &r.b.entry("orders").waiters
	q.mu.Lock()
	if len(q.announced) != 2 || q.announced[0].node != "b" || q.announced[1].node != "c" {
		t.Errorf("announced %v, want b, then c", q.announced)
	}
	q.mu.Unlock()
	r.commit("orders", 0, "m3")
	r.settled("orders")
	if got := n.all(); len(got) != 3 {
		t.Fatalf("announced %v without a token", got)
	}
}

// TestTokensRegisteringFindsABacklog: also one that lies in closed logs, after a restart.
func TestTokensRegisteringFindsABacklog(t *testing.T) {
	r, n := newTokenRig(t)
	r.create(view("orders", 3))
	r.commit("orders", 2, "m0")
	if err := r.b.Close(); err != nil {
		t.Fatal(err)
	}
	r.open(func(o *Options) { o.Notifier = n })
	if open := r.b.openLogs.Load(); open != 0 {
		t.Fatalf("%d logs are open", open)
	}
	r.token("a", "orders", time.Minute)
	r.awaitTold(n, "a/orders")
}

// TestTokensShareTheQueueWithConsumers: tokens and local consumers are served in order of
// arrival, and what was announced is not handed to a consumer that came later.
func TestTokensShareTheQueueWithConsumers(t *testing.T) {
	r, n := newTokenRig(t)
	r.create(view("orders", 1))
	ctx := context.Background()
	wait := model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 10, Wait: time.Hour}
	first := r.poll(ctx, wait)
	r.awaitParked("orders", 1)
	r.token("a", "orders", time.Minute)
	wait.Max = 1 // a batch would be topped up by a scan, which minds no holds
	second := r.poll(ctx, wait)
	r.awaitParked("orders", 3)
	r.commit("orders", 0, "m0")
	if p := receive(t, first); len(p.ds) != 1 {
		t.Fatalf("first consumer: %+v", p)
	}
	r.settled("orders")
	if got := n.all(); len(got) != 0 {
		t.Fatalf("announced %v before its turn", got)
	}
	r.commit("orders", 0, "m1")
	r.awaitTold(n, "a/orders")
	r.settled("orders")
	select {
	case p := <-second:
		t.Fatalf("the consumer behind the token took what was announced: %+v", p)
	default:
	}
	r.commit("orders", 0, "m2") // beyond the hold: exactly one record
	if p := receive(t, second); len(p.ds) != 1 {
		t.Fatalf("second consumer: %v", payloads(p.ds))
	}
	if ds := r.claim("a", "orders", 10); len(ds) != 1 {
		t.Fatalf("claim: %v", payloads(ds))
	}
}

// TestTokensHoldsEnd: by a pass, by a failed announcement, by the claim, by a claim of a
// release that does not name itself, and after a second; a probe ends none. What is free
// then goes to whoever waits.
func TestTokensHoldsEnd(t *testing.T) {
	for _, tc := range []struct {
		name string
		prep func(*teller)
		end  func(*rig, *teller)
	}{
		{"pass", func(n *teller) { n.claim["a"] = false }, func(*rig, *teller) {}},
		{"failed", func(n *teller) { n.err = errors.New("connection reset") }, func(*rig, *teller) {}},
		{"deadline", nil, func(r *rig, n *teller) {
			r.awaitTold(n, "a/orders")
			testutil.Eventually(r.t, 10*time.Second, func() bool { return r.clk.Timers() > 0 }, "the hold's timer")
			r.clk.Advance(announcementTime - 1)
			r.settled("orders")
			if r.holds("orders") != 1 {
				r.t.Fatal("the hold ended early")
			}
			r.clk.Advance(1)
		}},
		{"late answer", func(n *teller) { n.gate = make(chan struct{}) }, func(r *rig, n *teller) {
			r.awaitTold(n, "a/orders")
			testutil.Eventually(r.t, 10*time.Second, func() bool { return r.clk.Timers() > 0 }, "the hold's timer")
			r.clk.Advance(announcementTime)
			close(n.gate)
		}},
		{"claim that takes nothing", nil, func(r *rig, n *teller) {
			r.awaitTold(n, "a/orders")
			r.b.EndClaim("orders", "a")
		}},
		{"anonymous claim", nil, func(r *rig, n *teller) {
			r.awaitTold(n, "a/orders")
			r.b.EndClaim("orders", "")
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r, n := newTokenRig(t)
			if tc.prep != nil {
				tc.prep(n)
			}
			r.create(view("orders", 1))
			r.token("a", "orders", time.Minute)
			ch := r.poll(context.Background(), model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 1, Wait: time.Hour})
			r.awaitParked("orders", 2)
			r.commit("orders", 0, "m0")
			tc.end(r, n)
			if p := receive(t, ch); len(p.ds) != 1 {
				t.Fatalf("after the hold: %+v", p)
			}
			r.awaitHolds("orders", 0)
		})
	}
	t.Run("not by a probe or another's claim", func(t *testing.T) {
		r, n := newTokenRig(t)
		r.create(view("orders", 1))
		r.token("a", "orders", time.Minute)
		r.commit("orders", 0, "m0", "m1")
		r.awaitTold(n, "a/orders")
		r.awaitHolds("orders", 1)
		// Probes and direct scans ignore holds.
		r.one("orders")
		r.claim("b", "orders", 1)
		if r.holds("orders") != 1 {
			t.Fatal("the hold of a is gone")
		}
	})
}

// TestTokensLapse: a token is worth nothing after its time, also when it waits behind a
// consumer; one that is renewed in time is.
func TestTokensLapse(t *testing.T) {
	r, n := newTokenRig(t)
	r.create(view("orders", 1))
	r.token("a", "orders", time.Second)
	r.token("b", "orders", time.Second)
	r.token("c", "orders", time.Hour) // cut to a minute
	r.clk.Advance(900 * time.Millisecond)
	r.token("b", "orders", time.Second)
	r.clk.Advance(100 * time.Millisecond)
	r.settled("orders") // or a visit that has read the clock before would see the record
	r.commit("orders", 0, "m0")
	r.awaitTold(n, "b/orders")
	r.clk.Advance(tokenTTLMax)
	r.settled("orders")
	r.commit("orders", 0, "m1")
	r.awaitParked("orders", 0)
	r.settled("orders")
	if got := n.all(); len(got) != 1 {
		t.Fatalf("announced %v after the tokens lapsed", got)
	}
}

// TestTokensDropped: by their node, with the topic, and when the node stops.
func TestTokensDropped(t *testing.T) {
	r, n := newTokenRig(t)
	v := r.create(view("orders", 1))
	r.token("a", "orders", time.Minute)
	r.token("b", "orders", time.Minute)
	r.token("a", "orders", 0)
	r.awaitParked("orders", 1)
	old := r.b.entry("orders")
	again := *v
	again.ID = model.NewIncarnation()
	r.create(&again)
	if old.waiters.parked.Load() != 0 || len(old.waiters.tokens) != 0 {
		t.Fatal("tokens outlive their topic")
	}
	r.commit("orders", 0, "m0")
	r.settled("orders")
	if got := n.all(); len(got) != 0 {
		t.Fatalf("announced %v to tokens of a topic that is gone", got)
	}
	r.token("a", "nope", time.Minute) // no such topic
	r.create(view("theirs", 1, func(v *model.TopicView) { v.Owners[0] = "n2" }))
	r.token("a", "theirs", time.Minute)
	if e := r.b.entry("theirs"); e != nil && e.waiters.parked.Load() != 0 {
		t.Fatal("a token is kept for partitions of another node")
	}
	r.b.ReleaseWaiters()
	r.token("a", "orders", time.Minute)
	if r.b.entry("orders").waiters.parked.Load() != 0 {
		t.Fatal("a token is kept by a node that stops")
	}
}

// TestTokensBounds: nodes per topic, and announcements to a node under way and waiting.
func TestTokensBounds(t *testing.T) {
	r, n := newTokenRig(t)
	n.gate = make(chan struct{})
	r.create(view("orders", 1))
	for i := range tokenNodeMax + 10 {
		r.token(fmt.Sprint("n", i), "orders", time.Minute)
	}
	r.awaitParked("orders", tokenNodeMax)
	nt, x := r.b.notifier, &token{node: "x", addr: "x", until: 1 << 62}
	for range announceMax {
		nt.announce(r.b.entry("orders"), x)
	}
	testutil.Eventually(t, 10*time.Second, func() bool { return len(n.all()) == announceMax }, "all workers to be busy")
	for range announceQueueMax {
		if nt.announce(r.b.entry("orders"), x) == nil {
			t.Fatalf("fewer than %d announcements may wait", announceQueueMax)
		}
	}
	if nt.announce(r.b.entry("orders"), x) != nil || len(n.all()) != announceMax {
		t.Fatalf("more than %d announcements wait, or %d are under way", announceQueueMax, len(n.all()))
	}
	r.b.Close() // ends what hangs
	if nt.announce(r.b.entry("orders"), &token{node: "y"}) != nil {
		t.Fatal("announced after the end")
	}
}

// A node that hangs delays the news to no other.
func TestANodeThatHangsDelaysNoOther(t *testing.T) {
	r, n := newTokenRig(t)
	n.hangs = "a"
	const topics = 100 // that consumers of the hung node wait for
	for i := range topics {
		name := fmt.Sprint("t", i)
		r.create(view(name, 1))
		r.token("a", name, time.Minute)
		r.commit(name, 0, "m")
	}
	r.create(view("orders", 1))
	r.token("b", "orders", time.Minute)
	r.commit("orders", 0, "m0")
	testutil.Eventually(t, 10*time.Second, func() bool { return slices.Contains(n.all(), "b/orders") }, "b to be told, on a clock that stands")
}

// parked is a consumer in the queue of orders.
func (r *rig) parked(limit int) *Consumer {
	r.t.Helper()
	c := r.b.Consumer(model.ConsumeRequest{Topic: "orders", Partition: -1, Max: limit, Wait: time.Hour})
	if ds, err := c.Take(context.Background()); err != nil || len(ds) > 0 {
		r.t.Fatalf("%v %v, want nothing", payloads(ds), err)
	}
	c.Park()
	return &c
}

func (r *rig) wantReferral(c *Consumer, owner string) {
	r.t.Helper()
	ds, again, err := c.Wait(context.Background())
	if to := c.Referral(); err != nil || len(ds) > 0 || !again || to == nil || to.Owner != owner {
		r.t.Fatalf("%v, again %v, %v, referred to %v, want %q", payloads(ds), again, err, to, owner)
	}
}

// A consumer that found nothing where it was referred to goes back to its place, and misses
// nothing that came here meanwhile.
func TestReferralKeepsThePlaceInTheQueue(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1))
	first, second := r.parked(1), r.parked(1)
	if !r.b.Refer("orders", "n2") {
		t.Fatal("nobody was referred")
	}
	r.wantReferral(first, "n2")
	if ds, err := first.Take(t.Context()); err != nil || len(ds) > 0 {
		t.Fatal(ds, err)
	}
	first.Park()
	r.commit("orders", 0, "m0")
	if ds, _, err := first.Wait(t.Context()); err != nil || len(ds) != 1 {
		t.Fatalf("first in the queue: %v %v", payloads(ds), err)
	}
	r.b.Refer("orders", "")
	r.wantReferral(second, "")
	r.commit("orders", 0, "m1") // while it is away
	if ds, err := second.Take(t.Context()); err != nil || len(ds) != 1 {
		t.Fatalf("back again: %v %v", payloads(ds), err)
	}
	if r.b.Refer("orders", "n2") {
		t.Fatal("referred with nobody parked")
	}
}

// Who cannot follow a referral any more leaves it to the next: its client left, or its wait is
// over.
func TestReferralIsPassedOn(t *testing.T) {
	for _, over := range []bool{false, true} {
		r := newRig(t)
		r.create(view("orders", 1))
		first := r.parked(1)
		if over {
			r.clk.Advance(time.Hour)
		}
		second := r.parked(1)
		r.b.Refer("orders", "n2")
		ctx, leave := context.WithCancel(t.Context())
		if !over {
			leave()
		}
		if _, again, err := first.Wait(ctx); again || (err == nil) != over {
			t.Fatalf("again %v, %v", again, err)
		}
		leave()
		r.wantReferral(second, "n2")
	}
}

// One record of another owner is topped up from here (CB-6).
func TestTopUp(t *testing.T) {
	r := newRig(t)
	r.create(view("orders", 1))
	c := r.parked(3)
	r.b.Refer("orders", "n2")
	r.wantReferral(c, "n2")
	r.commit("orders", 0, "near", "nearer", "too many")
	far := []model.Delivery{{Message: model.Message{Topic: "orders", Partition: 9, Content: model.Content{Payload: []byte("far")}}, Count: 1}}
	if got := payloads(c.TopUp(far)); !slices.Equal(got, []string{"far", "near", "nearer"}) {
		t.Fatal(got)
	}
}

// Messages that came for a parked consumer keep their log open until the pump has seen them, and
// one that had not parked yet looks again: the pump sees nothing of a closed log.
func TestNoConsumerMissesALogThatCloses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, parked := range []bool{true, false} {
			r := newRig(t)
			r.create(view("orders", 1))
			r.commit("orders", 0, "a")
			r.ack(r.one("orders"))
			r.settleDown()
			e := r.b.entry("orders")
			c := r.b.Consumer(model.ConsumeRequest{Topic: "orders", Partition: -1, Max: 1, Wait: time.Hour})
			if _, err := c.Take(t.Context()); err != nil {
				t.Fatal(err)
			}
			if parked {
				c.Park()
			}
			e.waiters.mu.Lock() // the pump is about to look
			r.commit("orders", 0, "b")
			closed, err := r.b.closeIdle(e, e.slot(0), r.b.now())
			e.waiters.mu.Unlock()
			if err != nil || closed == parked {
				t.Fatalf("parked %v: closed %v, %v", parked, closed, err)
			}
			if !parked {
				r.settled("orders")
				c.Park()
			}
			ds, again, err := c.Wait(t.Context())
			if again {
				ds, err = c.Take(t.Context())
			}
			if err != nil || len(ds) != 1 {
				t.Errorf("parked %v: %v %v", parked, payloads(ds), err)
			}
		}
	})
}
