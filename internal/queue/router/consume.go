package router

import (
	"context"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
)

const (
	// skipUnreachableFor is how long consumes skip a leader that did not respond.
	skipUnreachableFor = time.Second
	// askWarnEvery limits how often a leader's failed consumes are logged.
	askWarnEvery = time.Minute
)

// Consume takes messages from a topic's queue. Partition -1 means any partition. An empty result without
// an error means that nothing arrived within the wait. If none of the requested partitions has a live
// leader, Consume holds the request for its wait instead of returning at once, so that a poll loop does
// not spin (C-19). A pinned consume at another node may fail with ErrOwnerDown, ErrOwnerUnreachable or the
// leader's own error.
func (r *Router) Consume(ctx context.Context, req model.ConsumeRequest) ([]model.Delivery, error) {
	began := r.Clock.Now()
	got, owned, err := r.consume(ctx, req)
	if !owned && err == nil && req.Wait > 0 {
		got, err = r.awaitOwner(ctx, req, began.Add(req.Wait))
	}
	r.Local.CountConsume(req.Topic, r.Clock.Now().Sub(began), len(got), req.Wait, err)
	return got, err
}

// consume serves req. owned is false if none of the requested partitions has a live leader.
func (r *Router) consume(ctx context.Context, req model.ConsumeRequest) (got []model.Delivery, owned bool, err error) {
	view, err := r.Table.topic(req.Topic)
	if err != nil {
		return nil, true, err
	}
	if req.Partition >= view.Partitions || req.Partition < -1 {
		return nil, true, errPartitionRange
	}
	if req.Partition >= 0 {
		return r.consumePinned(ctx, req)
	}
	to := r.Table.route(view)
	if !to.local && !to.alive() {
		return nil, false, nil
	}
	if req.Terms.Marks&model.DiesLate != 0 && view.DeadLetterTopic != "" {
		got, err = r.consumeAndAwaitDeadLetters(ctx, to, req)
	} else {
		got, err = r.consumeAny(ctx, to, req)
	}
	return got, true, err
}

// consumeAny takes the messages that the topic's leaders have now. If there are none, it waits for the
// first leader that gets some.
func (r *Router) consumeAny(ctx context.Context, to *route, req model.ConsumeRequest) ([]model.Delivery, error) {
	c := r.Local.Consumer(req)
	waiting := false
	defer func() {
		if waiting {
			r.tokens.leave(req.Topic)
		}
	}()
	for {
		var got []model.Delivery
		var err error
		if waiting || len(to.others) == 0 {
			got, err = c.Take(ctx)
		} else {
			got, err = r.gather(ctx, to, req, &c)
		}
		if err != nil {
			return got, err
		}
		if len(got) > 0 {
			return got, nil // never with an error, or nobody would release them
		}
		if req.Wait <= 0 {
			return nil, ctx.Err()
		}
		c.Park()
		if !waiting { // park first, so that a leader's notification finds the consumer
			waiting = true
			r.tokens.join(req.Topic, c.Until)
		} else {
			r.tokens.rejoin(req.Topic)
		}
		got, again, err := c.Wait(ctx)
		if !again {
			return got, err
		}
		if to := c.Referral(); to != nil {
			if got := r.followReferral(ctx, req, to.Owner); len(got) == 1 && req.Max > 1 {
				return c.TopUp(got), nil
			} else if len(got) > 0 {
				return got, nil
			}
		}
	}
}

// followReferral asks the leader that announced a record, or all other leaders if owner is "". If that
// yields messages there may be more, so other parked consumers get their turn at once.
func (r *Router) followReferral(ctx context.Context, req model.ConsumeRequest, owner string) (got []model.Delivery) {
	if owner == "" {
		if got = r.askOthers(ctx, req); len(got) > 0 {
			r.Local.Refer(req.Topic, "")
		}
	} else if o := r.Table.member(owner); o.Addr != "" {
		if got, _, _ = r.ask(ctx, o, peer.ConsumeRequest{ConsumeRequest: req, Claim: true}); len(got) > 0 {
			r.tokens.renew(req.Topic)
		}
	}
	return got
}

// askOthers is gather without this node.
func (r *Router) askOthers(ctx context.Context, req model.ConsumeRequest) []model.Delivery {
	view, err := r.Table.topic(req.Topic)
	if err != nil {
		return nil
	}
	to := r.Table.route(view)
	if len(to.others) == 0 {
		return nil
	}
	got, _ := r.gather(ctx, to, req, nil) // fails only when ctx is done, which the caller sees itself
	return got
}

// gather asks a topic's leaders in rotation order, each at most once, until the batch is full (RT-2,
// CB-6). local takes messages from this node; nil leaves this node out. After an empty result local has
// been tried, so it may park. If the client leaves meanwhile, all messages are released.
func (r *Router) gather(ctx context.Context, to *route, req model.ConsumeRequest, local *broker.Consumer) (got []model.Delivery, err error) {
	if err := req.Check(); err != nil {
		return nil, err
	}
	now := r.now()
	fills := req.Terms.Or(time.Duration(to.view.VisibilityTimeoutMS)*time.Millisecond) >= shortestLeaseToFill(&req) && now >= to.fillDue.Load()
	skip := make([]bool, 1+len(to.others))
	if skip[self] = local == nil; local != nil { // a probe does not trust tokens: it is their fallback
		r.tokens.skipEmpty(&req, to, skip[self+1:])
	}
	var leasedAt int64 // no lease of the batch is older
	for ; room(got, req.Max) > 0 && ctx.Err() == nil; now = r.now() {
		if len(got) == 0 {
			leasedAt = now
		}
		localOnly := len(got) > 0 && (!fills || now-leasedAt >= int64(fillFor))
		for i, o := range to.others {
			skip[i+1] = skip[i+1] || localOnly || !o.Alive || !req.Patient && r.isUnreachable(o)
		}
		want := room(got, req.Max)
		i, ok := to.turns.next(now, want, skip)
		if !ok {
			if fills && len(got) > 0 {
				to.fillDue.Store(now + int64(fillPause))
			}
			break
		}
		skip[i] = true
		switch {
		case i != self:
			got = r.join(ctx, req.Topic, got, r.askInTurn(ctx, to, i, req, want))
			continue
		case len(got) > 0:
			got = r.fillLocally(ctx, req, got)
		default:
			if got, err = local.Take(ctx); err != nil {
				return got, err
			}
		}
		to.turns.served(self, r.Local.Backlogged(req.Topic))
	}
	if err := ctx.Err(); err != nil {
		r.Release(ctx, req.Topic, got)
		return nil, err
	}
	return got, nil
}

// askInTurn asks the leader with index i in the topic's rotation, and records the outcome there.
func (r *Router) askInTurn(ctx context.Context, to *route, i int, req model.ConsumeRequest, want int) []model.Delivery {
	req.Max = want
	got, backlogged, failed := r.ask(ctx, to.others[i-1], peer.ConsumeRequest{ConsumeRequest: req})
	if len(got) > 0 {
		to.turns.served(i, backlogged)
	} else if ctx.Err() == nil {
		to.turns.missed(i, r.now(), failed)
	}
	return got
}

// ask sends one consume that does not wait; see peer.Taken for backlogged. A leader that does not
// respond counts as failed and is skipped for a while. If the client left meanwhile, the records are
// released.
func (r *Router) ask(ctx context.Context, o Target, q peer.ConsumeRequest) (got []model.Delivery, backlogged int, failed bool) {
	q.Wait = 0
	taken, err := r.Peers.Take(ctx, o.Addr, q)
	if ctx.Err() != nil {
		r.Release(ctx, q.Topic, taken.Deliveries)
		return nil, 0, false
	}
	if err != nil {
		if failed = !isErrorResponse(err); failed {
			r.unreachable.Store(o.ID, r.Clock.Now().Add(skipUnreachableFor))
		}
		r.warn.Warn(r.Logger, o.ID, "consume failed at the partition leader", "owner", o.ID, "topic", q.Topic, "err", err)
		return nil, 0, failed
	}
	if taken.Deaths {
		r.noteDeaths(q.Topic, o)
	}
	return taken.Deliveries, taken.Backlogged, false
}

func (r *Router) isUnreachable(o Target) bool {
	until, ok := r.unreachable.Load(o.ID)
	return ok && r.Clock.Now().Before(until.(time.Time))
}
