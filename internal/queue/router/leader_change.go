package router

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// Limits for following a partition to its next leader.
const (
	followMax  = 2 * time.Second
	followPoll = 5 * time.Millisecond // the first pause, short like a leadership transfer; pauses grow to placementPoll
)

// errStopping accompanies ErrOwnerDown when the leader itself reported that it is stopping.
var errStopping = errors.New("it says that it is stopping")

// leaderWait is how long a request waits to learn of its partition's next leader.
type leaderWait struct {
	transfer   time.Duration // after a node reported that it does not lead or is stopping, and so did nothing
	failoverBy time.Time     // deadline after other failures too, for requests that are safe to retry; zero = no wait
}

// atOwner calls do, which acts at the partition's leader. If do fails because the leader is changing,
// atOwner retries within the limits of waits, since this node may learn of the new leader late.
func (r *Router) atOwner(ctx context.Context, topic string, partition int, waits leaderWait, do func(*model.TopicView) error) error {
	var since time.Time // of the first failure at this leader
	for {
		view, err := r.Table.topic(topic)
		if err != nil {
			return err
		}
		if err = do(view); err == nil || !isLeaderChangeError(err) {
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
		handedOver := waited < waits.transfer && (disowns && view.SetOf(partition) != nil || stops && hasSuccessor(view, partition))
		if !handedOver && !r.awaitsFailover(view, partition, waits.failoverBy) ||
			!clock.Sleep(ctx, r.Clock, min(max(waited/8, followPoll), placementPoll)) {
			return err
		}
	}
}

// isLeaderChangeError reports whether a change of leader can cause err.
func isLeaderChangeError(err error) bool {
	return slices.ContainsFunc([]error{
		model.ErrNotOwner, model.ErrOwnerDown, model.ErrOwnerUnreachable, model.ErrUnavailable, model.ErrNotEnoughReplicas,
	}, func(is error) bool { return errors.Is(err, is) })
}

// awaitsFailover reports whether a partition has a replica to fail over to, and there is time left to wait
// for it.
func (r *Router) awaitsFailover(view *model.TopicView, p int, until time.Time) bool {
	return hasSuccessor(view, p) && r.Clock.Now().Before(until) && r.stopping.Err() == nil
}

// hasSuccessor reports whether another replica could become the partition's leader.
func hasSuccessor(view *model.TopicView, p int) bool {
	set := view.SetOf(p)
	return set != nil && len(set.InSync)+len(set.Eligible) > 1
}
