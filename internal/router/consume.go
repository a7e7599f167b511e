package router

import (
	"context"
	"time"

	"github.com/narad-mq/narad/internal/broker"
	"github.com/narad-mq/narad/internal/model"
	"github.com/narad-mq/narad/internal/peer"
)

const (
	// othersEvery is how long messages at other owners may wait for their turn while this
	// node has enough of its own for everybody who asks it.
	othersEvery = time.Second
	// silentFor is how long consumes pass by an owner that stalled or failed.
	silentFor = time.Second
	// askWarnEvery limits the lines about an owner that fails consumes.
	askWarnEvery = time.Minute
)

// Consume takes messages from the queue of a topic. Partition -1 takes from any.
// An empty result without an error means nothing came within the wait. A topic
// none of whose wanted partitions has an owner that lives holds the request for its wait
// instead of answering at once, so that a poll loop does not spin (C-19). Errors of a
// pinned consume at another node: ErrOwnerDown, ErrOwnerUnreachable, and what the owner
// answers.
func (r *Router) Consume(ctx context.Context, req broker.ConsumeRequest) ([]model.Delivery, error) {
	began := r.Clock.Now()
	got, owned, err := r.consume(ctx, req)
	if !owned && err == nil && req.Wait > 0 {
		got, err = r.awaitOwner(ctx, req, began.Add(req.Wait))
	}
	r.Local.CountConsume(req.Topic, r.Clock.Now().Sub(began), len(got), req.Wait, err)
	return got, err
}

// consume serves req; owned is false when none of the partitions it wants has an owner that
// lives.
func (r *Router) consume(ctx context.Context, req broker.ConsumeRequest) (got []model.Delivery, owned bool, err error) {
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
	got, err = r.consumeAny(ctx, to, req)
	return got, true, err
}

// consumeAny takes from this node's partitions, then from the other owners, else from whoever
// has something first.
func (r *Router) consumeAny(ctx context.Context, to *route, req broker.ConsumeRequest) ([]model.Delivery, error) {
	c := r.Local.Consumer(req)
	asked, waiting := r.othersFirst(to), false
	defer func() {
		if waiting {
			r.tokens.leave(req.Topic)
		}
	}()
	if asked {
		if got := r.askOthers(ctx, req, nil); len(got) > 0 {
			return r.fillHere(ctx, req, got), nil
		}
	}
	for {
		got, err := c.Take(ctx)
		if err != nil {
			return got, err
		}
		if !asked && len(got) < req.Max {
			asked, got = true, r.askOthers(ctx, req, got)
		}
		if len(got) > 0 {
			return got, nil // never beside an error: nobody would give them back
		}
		if req.Wait <= 0 {
			return nil, ctx.Err()
		}
		c.Park()
		if !waiting { // in the queue first, so that an owner's notice finds it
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
			if got := r.follow(ctx, req, to.Owner); len(got) == 1 && req.Max > 1 {
				return c.TopUp(got), nil
			} else if len(got) > 0 {
				return got, nil
			}
		}
	}
}

// follow asks the owner that announced a record, or all of them when owner is "". What it
// yields shows that there is more to wait for: others that are parked get their turn at once.
func (r *Router) follow(ctx context.Context, req broker.ConsumeRequest, owner string) (got []model.Delivery) {
	if owner == "" {
		if got = r.askOthers(ctx, req, nil); len(got) > 0 {
			r.Local.Refer(req.Topic, "")
		}
	} else if o := r.Table.member(owner); o.Addr != "" {
		if got = r.ask(ctx, o, peer.ConsumeRequest{Topic: req.Topic, Partition: -1, Max: req.Max, Claim: true}); len(got) > 0 {
			r.tokens.renew(req.Topic)
		}
	}
	return got
}

// othersFirst reports whether the other owners are to be asked before this node. That is
// one consume's task at a time: once in othersEvery while they have nothing, and about
// half of the time while they have.
func (r *Router) othersFirst(to *route) bool {
	if len(to.others) == 0 {
		return false
	}
	now, due := r.now(), to.othersDue.Load()
	return now >= due && to.othersDue.CompareAndSwap(due, now+int64(othersEvery)) && due > 0
}

// askOthers asks the other owners of a topic one after the other, starting at another one each
// time, until the batch that begins with got is full (CB-6). All of it is given back if the client
// leaves meanwhile.
func (r *Router) askOthers(ctx context.Context, req broker.ConsumeRequest, got []model.Delivery) []model.Delivery {
	view, err := r.Table.topic(req.Topic)
	if err != nil {
		return got
	}
	to, had := r.Table.route(view), len(got)
	fills := view.VisibilityTimeoutMS >= fillLeaseMin.Milliseconds() && r.now() >= to.fillDue.Load()
	if len(to.others) == 0 || had > 0 && (!fills || room(got, req.Max) == 0) {
		return got // the others keep their turn
	}
	began, start := r.now(), int(r.next.Add(1)%uint32(len(to.others)))
	for i := range to.others {
		want := room(got, req.Max)
		if want == 0 || ctx.Err() != nil || len(got) > 0 && (!fills || r.now()-began >= int64(fillFor)) {
			break
		}
		if o := to.others[(start+i)%len(to.others)]; o.Alive && !r.isSilent(o) {
			got = r.join(ctx, req.Topic, got, r.ask(ctx, o, peer.ConsumeRequest{Topic: req.Topic, Partition: -1, Max: want}))
		}
	}
	now := r.now()
	if fills && len(got) > 0 && room(got, req.Max) > 0 {
		to.fillDue.Store(now + int64(fillPause))
	}
	switch {
	case ctx.Err() != nil:
		r.Release(ctx, req.Topic, got)
		return nil
	case len(got) > had:
		to.othersDue.Store(now + (now - began))
	default:
		to.othersDue.Store(now + int64(othersEvery))
	}
	return got
}

// ask sends one consume that does not wait. An owner that gives no answer, or fails, is
// passed by for a while. Records for a client that left meanwhile are given back.
func (r *Router) ask(ctx context.Context, o Target, q peer.ConsumeRequest) []model.Delivery {
	got, err := r.Peers.Consume(ctx, o.Addr, q)
	if ctx.Err() != nil {
		r.Release(ctx, q.Topic, got)
		return nil
	}
	if err != nil {
		if !refused(err) {
			r.silent.Store(o.ID, r.Clock.Now().Add(silentFor))
		}
		r.warn.Warn(r.Logger, o.ID, "owner did not serve a consume", "owner", o.ID, "topic", q.Topic, "err", err)
		return nil
	}
	return got
}

func (r *Router) isSilent(o Target) bool {
	until, ok := r.silent.Load(o.ID)
	return ok && r.Clock.Now().Before(until.(time.Time))
}
