package router

import (
	"context"
	"errors"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
)

// Settle acks, extends or nacks one delivery, wherever its partition lives. A handle that
// names a partition the topic lacks names no live lease, which the broker says and
// counts. Errors of another node's partition: ErrOwnerDown and ErrAckNotDelivered when
// nothing was applied, ErrAckUnanswered when that is not known, and what the owner answers.
func (r *Router) Settle(ctx context.Context, topic string, h model.Handle, op model.SettleOp) error {
	return r.atOwner(ctx, topic, h.Partition, patience{handOver: followMax}, func(view *model.TopicView) error {
		if r.isLocal(view, h) {
			return r.Local.Settle(ctx, view.Name, h, op)
		}
		owner, err := r.other(view, h.Partition)
		if err == nil {
			err = r.settleError(ctx, view, h, owner, r.Peers.Settle(ctx, owner.Addr, topic, h, op))
		}
		r.countRefusal(err)
		return err
	})
}

// SettleMany settles handles; errs[i] is what Settle would have said of handles[i]. Those
// of one owner are settled in order, so a handle listed twice is settled once and then has
// no lease; different owners are asked at the same time. The second result is for a topic
// that cannot be resolved at all.
func (r *Router) SettleMany(ctx context.Context, topic string, handles []model.Handle, op model.SettleOp) (errs []error, err error) {
	view, err := r.Table.topic(topic)
	if err != nil {
		return nil, err
	}
	errs = make([]error, len(handles))
	var groups map[string]*group // by owner
	for i, h := range handles {
		if r.isLocal(view, h) {
			continue
		}
		owner, err := r.other(view, h.Partition)
		if err != nil {
			errs[i] = err
			r.countRefusal(err)
			continue
		}
		g := groups[owner.ID]
		if g == nil {
			if groups == nil {
				groups = make(map[string]*group)
			}
			g = &group{owner: owner}
			groups[owner.ID] = g
		}
		g.handles, g.places = append(g.handles, h), append(g.places, i)
	}
	var wg sync.WaitGroup
	for _, g := range groups {
		wg.Go(func() { r.settleGroup(ctx, view, g, op, errs) })
	}
	for i, h := range handles {
		if !r.isLocal(view, h) {
			continue
		}
		if errs[i] = ctx.Err(); errs[i] == nil {
			errs[i] = r.Local.Settle(ctx, view.Name, h, op)
		}
	}
	wg.Wait()
	for i, h := range handles {
		if errors.Is(errs[i], model.ErrNotOwner) && view.SetOf(h.Partition) != nil {
			errs[i] = r.Settle(ctx, topic, h, op) // the partition went to another node meanwhile
		}
	}
	return errs, nil
}

// group is one owner's part of a batch.
type group struct {
	owner   Target
	handles []model.Handle
	places  []int // of handles in the batch
}

// settleGroup writes only its own places of errs.
func (r *Router) settleGroup(ctx context.Context, view *model.TopicView, g *group, op model.SettleOp, errs []error) {
	got, failed := r.Peers.SettleMany(ctx, g.owner.Addr, view.Name, g.handles, op)
	for j, i := range g.places {
		err := failed
		if err == nil {
			err = got[j]
		}
		errs[i] = r.settleError(ctx, view, g.handles[j], g.owner, err)
		r.countRefusal(errs[i])
	}
}

// isLocal: a partition the topic lacks is for the broker to refuse.
func (r *Router) isLocal(view *model.TopicView, h model.Handle) bool {
	return h.Partition >= view.Partitions || view.OwnerOf(h.Partition) == r.Table.node
}

// settleError is what became of a settlement sent to its owner. Whether it may have been
// applied is what clients go by.
func (r *Router) settleError(ctx context.Context, view *model.TopicView, h model.Handle, owner Target, err error) error {
	if err == nil {
		return nil
	}
	as := model.ErrAckUnanswered
	if errors.Is(err, peer.ErrUnreached) {
		as = model.ErrAckNotDelivered
	}
	return r.ownerError(ctx, view, h.Partition, owner, as, err)
}

// countRefusal counts the refusals that no owner has counted.
func (r *Router) countRefusal(err error) {
	switch {
	case errors.Is(err, model.ErrOwnerDown), errors.Is(err, model.ErrAckNotDelivered):
		r.Local.CountRejected(broker.RejectOwnerDown)
	case errors.Is(err, model.ErrAckUnanswered):
		r.Local.CountRejected(broker.RejectNoAnswer)
	}
}

// CountRejected counts a settlement refused before it reached the router.
func (r *Router) CountRejected(reason string) { r.Local.CountRejected(reason) }

// Release gives back deliveries that were cut from an answer or never written, so that they
// are handed out again as if nobody had taken them. ctx may have ended: another owner is
// asked all the same. What cannot be given back comes back when its lease is over.
func (r *Router) Release(ctx context.Context, topic string, ds []model.Delivery) {
	if len(ds) == 0 {
		return
	}
	view, err := r.Table.topic(topic)
	if err != nil {
		return // the leases went with the topic
	}
	own := make([]model.Handle, 0, len(ds))
	var others map[string][]model.Handle // by owner
	for i := range ds {
		h := ds[i].Handle
		if r.isLocal(view, h) {
			own = append(own, h)
			continue
		}
		if others == nil {
			others = make(map[string][]model.Handle)
		}
		owner := view.OwnerOf(h.Partition)
		others[owner] = append(others[owner], h)
	}
	r.Local.Release(topic, own)
	for _, handles := range others {
		owner, err := r.other(view, handles[0].Partition)
		if err == nil {
			err = r.Peers.Release(context.WithoutCancel(ctx), owner.Addr, topic, handles)
		}
		if err != nil {
			r.warn.Warn(r.Logger, "release "+owner.ID, "messages not given back; they are delivered again when their leases are over",
				"topic", topic, "owner", owner.ID, "messages", len(handles), "err", err)
		}
	}
}
