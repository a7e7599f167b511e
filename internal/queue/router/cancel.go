package router

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Cancel cancels a message by its idempotency key. It asks the partition that a produce would choose, and
// then all others: the message may have named its partition, or the topic may have grown since.
func (r *Router) Cancel(ctx context.Context, view *model.TopicView, q model.CancelRequest) error {
	hashed := q.Key
	if len(hashed) == 0 {
		hashed = q.IdempotencyKey
	}
	var cancelled, delivered atomic.Bool
	ask := func(ctx context.Context, b peer.QueueManager, id model.PartitionID) error {
		found, err := b.Cancel(ctx, id, q)
		if errors.Is(err, model.ErrDelivered) {
			delivered.Store(true)
			return nil
		}
		cancelled.CompareAndSwap(false, found && err == nil)
		return err
	}
	home := model.KeyPartition(hashed, view.Partitions)
	_, err := r.visitAll(ctx, view, home, home+1, ask)
	if err == nil && !cancelled.Load() && !delivered.Load() {
		_, err = r.visitAll(ctx, view, 0, view.Partitions, ask)
	}
	switch {
	case cancelled.Load():
		return nil
	case delivered.Load():
		return model.ErrDelivered
	}
	return cmp.Or(err, model.ErrMessageNotFound)
}
