package router

import (
	"context"
	"errors"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
)

// Settle acks, extends or nacks one delivery at its partition's leader. A handle for a partition that the
// topic does not have has no live lease; the broker reports and counts that. For a remote partition,
// ErrOwnerDown and ErrAckNotDelivered mean that nothing was applied, and ErrAckUnanswered that the outcome
// is unknown. The leader's own errors are passed on.
func (r *Router) Settle(ctx context.Context, topic string, s model.Settlement) error {
	h := s.Handle
	return r.atOwner(ctx, topic, h.Partition, leaderWait{transfer: followMax}, func(view *model.TopicView) error {
		if r.isLocal(view, h) {
			return r.Local.Settle(ctx, view.Name, s)
		}
		owner, err := r.remoteOwner(view, h.Partition)
		if err == nil {
			err = r.settleError(ctx, view, h, owner, r.Peers.Settle(ctx, owner.Addr, topic, s))
		}
		r.countRefusal(err)
		return err
	})
}

// SettleMany applies a batch; errs[i] is what Settle would have returned for list[i]. The
// handles of one leader are settled in order, so a handle listed twice is acked or nacked once and then
// has no lease. Different leaders are called concurrently. err is set only if the topic cannot be
// resolved.
func (r *Router) SettleMany(ctx context.Context, topic string, list []model.Settlement) (errs []error, err error) {
	view, err := r.Table.topic(topic)
	if err != nil {
		return nil, err
	}
	errs = make([]error, len(list))
	var groups map[string]*group // by owner
	for i, s := range list {
		if r.isLocal(view, s.Handle) {
			continue
		}
		owner, err := r.remoteOwner(view, s.Handle.Partition)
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
		g.list, g.indexes = append(g.list, s), append(g.indexes, i)
	}
	var wg sync.WaitGroup
	for _, g := range groups {
		wg.Go(func() { r.settleGroup(ctx, view, g, errs) })
	}
	for i, s := range list {
		if r.isLocal(view, s.Handle) {
			errs[i] = r.Local.Settle(ctx, view.Name, s)
		}
	}
	wg.Wait()
	for i, s := range list {
		if errors.Is(errs[i], model.ErrNotOwner) && view.SetOf(s.Handle.Partition) != nil {
			errs[i] = r.Settle(ctx, topic, s) // the partition's leader changed meanwhile
		}
	}
	return errs, nil
}

// group is the part of a batch that goes to one leader.
type group struct {
	owner   Target
	list    []model.Settlement
	indexes []int // indexes of list in the batch
}

// settleGroup settles one group. It writes only that group's elements of errs.
func (r *Router) settleGroup(ctx context.Context, view *model.TopicView, g *group, errs []error) {
	got, failed := r.Peers.SettleMany(ctx, g.owner.Addr, view.Name, g.list)
	for j, i := range g.indexes {
		err := failed
		if err == nil {
			err = got[j]
		}
		errs[i] = r.settleError(ctx, view, g.list[j].Handle, g.owner, err)
		r.countRefusal(errs[i])
	}
}

// isLocal reports whether the local broker handles h. That includes a partition that the topic does not
// have, which the broker rejects.
func (r *Router) isLocal(view *model.TopicView, h model.Handle) bool {
	return h.Partition >= view.Partitions || view.OwnerOf(h.Partition) == r.Table.node
}

// settleError classifies the result of a remote settlement. Clients need to know whether it may have been
// applied.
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

// countRefusal counts the failed settlements that no leader has counted.
func (r *Router) countRefusal(err error) {
	switch {
	case errors.Is(err, model.ErrOwnerDown), errors.Is(err, model.ErrAckNotDelivered):
		r.Local.CountRejected(broker.RejectOwnerDown)
	case errors.Is(err, model.ErrAckUnanswered):
		r.Local.CountRejected(broker.RejectNoAnswer)
	}
}

// CountRejected counts a settlement that was rejected before it reached the router.
func (r *Router) CountRejected(reason string) { r.Local.CountRejected(reason) }

// Release returns deliveries that were cut from a response or never written, so that they are delivered
// again as if nobody had taken them. It calls remote leaders even if ctx has ended. A delivery that cannot
// be released is redelivered when its lease expires.
func (r *Router) Release(ctx context.Context, topic string, ds []model.Delivery) {
	if len(ds) == 0 {
		return
	}
	view, err := r.Table.topic(topic)
	if err != nil {
		return // the leases were deleted with the topic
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
		owner, err := r.remoteOwner(view, handles[0].Partition)
		if err == nil {
			err = r.Peers.Release(context.WithoutCancel(ctx), owner.Addr, topic, handles)
		}
		if err != nil {
			r.warn.Warn(r.Logger, "release "+owner.ID, "messages not given back; they are delivered again when their leases are over",
				"topic", topic, "owner", owner.ID, "messages", len(handles), "err", err)
		}
	}
}
