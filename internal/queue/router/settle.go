package router

import (
	"context"
	"errors"
	"slices"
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
	err := r.atOwner(ctx, topic, s.Handle.Partition, leaderWait{}, func(view *model.TopicView) error {
		if r.isLocal(view, s.Handle) {
			return r.Local.Settle(ctx, topic, s)
		}
		owner, err := r.remoteOwner(view, s.Handle.Partition)
		if err != nil {
			return err
		}
		return r.settleError(ctx, view, s.Handle, owner, r.Peers.Settle(ctx, owner.Addr, topic, s))
	})
	r.countFailure(err)
	return err
}

// SettleMany applies a batch; errs[i] is what Settle would have returned for list[i]. The settlements for
// one leader are applied in order, so a handle listed twice is acked or nacked once and then has no lease.
// Those that Settle would retry are retried together. err is set only if the topic cannot be resolved.
func (r *Router) SettleMany(ctx context.Context, topic string, list []model.Settlement) (errs []error, err error) {
	view, err := r.Table.topic(topic)
	if err != nil {
		return nil, err
	}
	errs = make([]error, len(list))
	open := make([]int, 0, model.ScanMessagesMax) // indexes of the settlements to send
	for i := range list {
		open = append(open, i)
	}
	var wait leaderWait
	for err == nil {
		r.settleOnce(ctx, view, list, open, errs)
		open = slices.DeleteFunc(open, func(i int) bool { return !r.mayRetry(&wait, view, list[i].Handle.Partition, errs[i]) })
		if len(open) == 0 || !r.pause(ctx, &wait) {
			break
		}
		if view, err = r.Table.topic(topic); err != nil {
			for _, i := range open {
				errs[i] = err
			}
		}
	}
	for _, err := range errs {
		r.countFailure(err)
	}
	return errs, nil
}

// settleOnce sends the settlements at the indexes open, with one concurrent request to each leader, and
// writes their elements of errs.
func (r *Router) settleOnce(ctx context.Context, view *model.TopicView, list []model.Settlement, open []int, errs []error) {
	remote := map[Target][]int{}
	for _, i := range open {
		if h := list[i].Handle; !r.isLocal(view, h) {
			var owner Target
			if owner, errs[i] = r.remoteOwner(view, h.Partition); errs[i] == nil {
				remote[owner] = append(remote[owner], i)
			}
		}
	}
	var wg sync.WaitGroup
	for owner, indexes := range remote {
		wg.Go(func() {
			group := make([]model.Settlement, len(indexes))
			for j, i := range indexes {
				group[j] = list[i]
			}
			got, failed := r.Peers.SettleMany(ctx, owner.Addr, view.Name, group)
			for j, i := range indexes {
				if errs[i] = failed; failed == nil {
					errs[i] = got[j]
				}
				errs[i] = r.settleError(ctx, view, list[i].Handle, owner, errs[i])
			}
		})
	}
	for _, i := range open {
		if r.isLocal(view, list[i].Handle) {
			errs[i] = r.Local.Settle(ctx, view.Name, list[i])
		}
	}
	wg.Wait()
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

// countFailure counts the failed settlements that no leader has counted.
func (r *Router) countFailure(err error) {
	switch {
	case err == nil:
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
			r.warn.Warn(r.Logger, "release "+owner.ID, "cannot release undelivered messages; they are redelivered when their leases expire",
				"topic", topic, "owner", owner.ID, "messages", len(handles), "err", err)
		}
	}
}
