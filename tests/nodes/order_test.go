package nodes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/testing/testutil"
	"github.com/narad-mq/narad/tests/ledger"
)

const (
	orderLease    = 2 * time.Second
	orderKeys     = 6
	orderMessages = 60 // of each key
	// failoverTakes bounds the time from the end of a fault until every partition has its final leader.
	failoverTakes = time.Second
)

// orderedRun has producers and careless consumers use an ordered topic, and records what they are told.
type orderedRun struct {
	w        *world
	history  *ledger.OrderHistory
	to, from string // the topics that are produced to and consumed from
	acked    sync.Map
	late     atomic.Int64 // settlements that came after their lease had ended
}

// The checker finds nothing in runs with late acks, expired leases, nacks, kills, transfers and failovers.
func TestQ21Q22OrderHoldsUnderFaults(t *testing.T) {
	for seed := range testutil.Rounds(2) {
		for _, kind := range []string{"unreplicated", "replicated", "child"} {
			t.Run(fmt.Sprint(kind, " ", seed), func(t *testing.T) {
				bubble(t, 3, func(t *testing.T, w *world) { orderUnderFaults(w, uint64(seed), kind) })
			})
		}
	}
}

func orderUnderFaults(w *world, seed uint64, kind string) {
	w.late = rand.New(rand.NewPCG(seed, 1))
	o := &orderedRun{w: w, history: ledger.NewOrderHistory(1500 * time.Millisecond), to: "t", from: "t"}
	if kind == "replicated" {
		w.createCopied("t", 3)
	} else {
		w.create("t", "n0", "n1", "n2")
	}
	w.change(func(views map[string]*model.TopicView) {
		v := *views["t"]
		v.Ordering, v.VisibilityTimeoutMS = model.OrderingKey, orderLease.Milliseconds()
		views["t"] = &v
	})
	if kind == "child" {
		o.to = w.create("parent", "n1", "n2", "n0", "n1").Name
		w.attach(o.to, "t", 0)
	}
	for _, n := range w.nodes {
		n.hear()
	}
	ctx, stop := context.WithCancel(w.t.Context())
	defer stop()
	var producers, others sync.WaitGroup
	others.Go(func() { w.watch(ctx, func(n *node) bool { return n.running() == nil || w.isDead(n.id) }) })
	for i := range orderKeys {
		producers.Go(func() { o.produce(ctx, rand.New(rand.NewPCG(seed, uint64(10+i))), fmt.Sprint("k", i)) })
		others.Go(func() { o.consume(ctx, rand.New(rand.NewPCG(seed, uint64(100+i))), fmt.Sprint("consumer ", i)) })
	}
	r := rand.New(rand.NewPCG(seed, 2))
	for round := range 6 {
		pass(time.Duration(2000+r.IntN(4000)) * time.Millisecond)
		o.harm(r, round, kind == "replicated")
	}
	producers.Wait()
	for until := time.Now().Add(10 * time.Minute); !o.drained() && time.Now().Before(until); {
		pass(time.Second)
	}
	stop()
	others.Wait()
	if !o.drained() || o.late.Load() == 0 {
		w.t.Errorf("every key's last message was acked: %v; %d late settlements", o.drained(), o.late.Load())
	}
	if problems := o.history.Check(); len(problems) > 0 {
		w.t.Error(strings.Join(problems, "\n"))
	}
}

// harm kills a node, cuts it off, or has a partition move. A move is no excuse for the checker.
func (o *orderedRun) harm(r *rand.Rand, round int, replicated bool) {
	w, n, began := o.w, o.w.nodes[r.IntN(3)], time.Now()
	lasts := time.Duration(3500+r.IntN(3000)) * time.Millisecond
	switch {
	case round%3 == 0:
		n.kill(int64(r.Uint64()))
		pass(lasts)
		n.start()
		n.hear()
		w.settled(time.Minute)
		o.history.Failed(began, time.Now().Add(failoverTakes))
	case round%3 == 1 && replicated:
		ids := []string{"n0", "n1", "n2"}
		r.Shuffle(3, func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
		for p := range 3 {
			w.wish(p, slices.Clone(ids)...)
		}
		w.settled(time.Minute)
	default: // commits are carried out, and their responses lost
		w.link(n.id, w.nodes[r.IntN(3)].id, fault{lose: !replicated, jitter: 50 * time.Millisecond})
		pass(lasts)
		w.cut(n, fault{})
	}
}

func (o *orderedRun) drained() bool {
	for i := range orderKeys {
		if _, ok := o.acked.Load(fmt.Sprint("k", i, "/", orderMessages-1)); !ok {
			return false
		}
	}
	return true
}

// produce sends the messages of one key one after the other, each through a random node, and the last one
// until it is confirmed.
func (o *orderedRun) produce(ctx context.Context, r *rand.Rand, key string) {
	for i := 0; i < orderMessages && clock.Sleep(ctx, clock.Real(), time.Duration(1+r.IntN(1500))*time.Millisecond); i++ {
		m := ingress.Message{Content: model.Content{Key: []byte(key), Payload: fmt.Append(nil, key, "/", i)}, Partition: ingress.AnyPartition}
		if i == orderMessages-1 {
			m.IdempotencyKey = key
		}
		o.w.mu.Lock()
		in := o.w.nodes[r.IntN(3)].in
		o.w.mu.Unlock()
		began, outcome := time.Now(), ledger.Unknown
		if in != nil && in.Accept(ctx, o.to, m) == nil {
			outcome = ledger.Applied
		}
		o.history.Produced(ledger.Call{Sent: began, Answered: time.Now()}, key, string(m.Payload), outcome)
		if i == orderMessages-1 && outcome != ledger.Applied {
			i--
		}
	}
}

// leader returns the broker that leads a partition now, or nil.
func (o *orderedRun) leader(p int) *broker.Broker {
	v, _ := o.w.Topic(o.from)
	return o.w.node(v.OwnerOf(p)).running()
}

func (o *orderedRun) consume(ctx context.Context, r *rand.Rand, name string) {
	pause := func(most int) bool {
		return clock.Sleep(ctx, clock.Real(), time.Duration(1+r.IntN(most))*time.Millisecond)
	}
	for pause(100) {
		b, began := o.w.nodes[r.IntN(3)].running(), time.Now()
		if b == nil {
			continue
		}
		ds, _ := b.Consume(ctx, model.ConsumeRequest{Topic: o.from, Partition: -1, Max: 1 + r.IntN(5), Wait: time.Duration(r.IntN(2)) * 100 * time.Millisecond})
		leases := make([]*ledger.OrderLease, len(ds))
		for i, d := range ds {
			leases[i] = &ledger.OrderLease{Key: string(d.Key), ID: string(d.Payload), Partition: d.Partition, Offset: d.Offset}
		}
		o.history.Delivered(ledger.Call{Sent: began, Answered: time.Now()}, name, orderLease, leases)
		turns := r.Perm(len(ds))
		if r.IntN(4) > 0 {
			slices.Sort(turns)
		}
		for _, i := range turns {
			pause(100)
			switch r.IntN(20) {
			case 0: // forgotten
			case 1:
				pause(2 * int(orderLease.Milliseconds()))
				o.settle(ctx, ds[i], leases[i], ledger.OrderAck, model.Settlement{Op: model.Ack})
			case 2, 3:
				o.settle(ctx, ds[i], leases[i], ledger.OrderNack, model.Settlement{Op: model.Nack, Timed: true, After: time.Duration(r.IntN(2)) * time.Second})
			case 4:
				o.settle(ctx, ds[i], leases[i], ledger.OrderExtend, model.Settlement{Op: model.Extend})
				pause(int(orderLease.Milliseconds()))
				fallthrough
			default:
				o.settle(ctx, ds[i], leases[i], ledger.OrderAck, model.Settlement{Op: model.Ack})
			}
		}
	}
}

func (o *orderedRun) settle(ctx context.Context, d model.Delivery, l *ledger.OrderLease, op ledger.OrderOp, s model.Settlement) {
	b, began, outcome := o.leader(d.Partition), time.Now(), ledger.Unknown
	if b == nil {
		return
	}
	s.Handle = d.Handle
	switch err := b.Settle(ctx, o.from, s); {
	case err == nil:
		if outcome = ledger.Applied; op == ledger.OrderAck {
			o.acked.Store(l.ID, true)
		}
	case errors.Is(err, model.ErrNoLease):
		outcome = ledger.Rejected
		o.late.Add(1)
	}
	o.history.Settled(ledger.Call{Sent: began, Answered: time.Now()}, l, op, outcome)
}
