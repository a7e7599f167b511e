package router

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of following a partition that goes to another node.
const (
	followMax  = 2 * time.Second
	followPoll = 5 * time.Millisecond // at first: a hand-over is short. The pauses grow to placementPoll
)

// errStopping comes with ErrOwnerDown where the owner said so itself.
var errStopping = errors.New("it says that it is stopping")

// patience is how long a request waits to hear of the next owner of its partition.
type patience struct {
	handOver   time.Duration // after an owner said that it is none, or stops: it has done nothing
	takeoverBy time.Time     // after other failures too, for a request that may be repeated; zero = not at all
}

// atOwner does something at the owner of a partition, and follows the partition to the next one, of whom this node may
// learn later.
func (r *Router) atOwner(ctx context.Context, topic string, partition int, waits patience, do func(*model.TopicView) error) error {
	var since time.Time // the first failure at this owner
	for {
		view, err := r.Table.topic(topic)
		if err != nil {
			return err
		}
		if err = do(view); err == nil || !passing(err) {
			return err
		}
		disowns, stops := errors.Is(err, model.ErrNotOwner), errors.Is(err, errStopping)
		if (disowns || stops) && r.Table.moved(view, partition) {
			since = time.Time{}
			continue
		}
		now := r.Clock.Now()
		if since.IsZero() {
			since = now
		}
		waited := now.Sub(since)
		handedOver := waited < waits.handOver && (disowns && view.SetOf(partition) != nil || stops && hasSuccessor(view, partition))
		if !handedOver && !r.awaitsTakeover(view, partition, waits.takeoverBy) ||
			!clock.Sleep(ctx, r.Clock, min(max(waited/8, followPoll), placementPoll)) {
			return err
		}
	}
}

// passing reports whether an error is one of those that a change of leaders brings.
func passing(err error) bool {
	return slices.ContainsFunc([]error{
		model.ErrNotOwner, model.ErrOwnerDown, model.ErrOwnerUnreachable, model.ErrUnavailable, model.ErrNotEnoughReplicas,
	}, func(is error) bool { return errors.Is(err, is) })
}

// awaitsTakeover reports whether there is time left for a partition, and a copy to wait for.
func (r *Router) awaitsTakeover(view *model.TopicView, p int, until time.Time) bool {
	return hasSuccessor(view, p) && r.Clock.Now().Before(until) && r.stopping.Err() == nil
}

// hasSuccessor reports whether another copy of a partition can take it over.
func hasSuccessor(view *model.TopicView, p int) bool {
	set := view.SetOf(p)
	return set != nil && len(set.InSync)+len(set.Eligible) > 1
}
