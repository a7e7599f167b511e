package router

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
)

// Limits for following a partition to its next leader.
const (
	followMax = 2 * time.Second
	// redialMax is how long a settlement that could not be sent is retried. It outlasts the dial backoff,
	// during which a leader that has just restarted still counts as unreachable.
	redialMax  = noderpc.DialBackoffMax + 250*time.Millisecond
	followPoll = 5 * time.Millisecond // the first pause, short like a leadership transfer; pauses grow to placementPoll
)

// errStopping accompanies ErrOwnerDown when the leader itself reported that it is stopping.
var errStopping = errors.New("the leader is stopping")

// leaderWait is one request's wait to learn of its partition's next leader.
type leaderWait struct {
	failoverBy time.Time // deadline after any failure, for requests that are safe to retry; zero = none
	shared     bool      // failoverBy covers several partitions in turn, so no other wait is added to it
	since      time.Time // of the first failure at the current leader
}

// atOwner calls do, which acts at the partition's leader. If do fails because the leader is changing,
// atOwner retries for a while, since this node may learn of the new leader late.
func (r *Router) atOwner(ctx context.Context, topic string, partition int, wait leaderWait, do func(*model.TopicView) error) error {
	for {
		view, err := r.Table.topic(topic)
		if err != nil {
			return err
		}
		if err = do(view); !r.mayRetry(&wait, view, partition, err) || !r.pause(ctx, &wait) {
			return err
		}
	}
}

// mayRetry reports whether a request that ended with err at the leader in view is to be sent again. A node
// that does not lead, is stopping or was not reached has done nothing, so that is always safe.
func (r *Router) mayRetry(w *leaderWait, view *model.TopicView, p int, err error) bool {
	if err == nil || !isLeaderChangeError(err) {
		return false
	}
	disowns, stops, unsent := errors.Is(err, model.ErrNotOwner), errors.Is(err, errStopping), errors.Is(err, model.ErrAckNotDelivered)
	if (disowns || stops || unsent) && r.Table.moved(view, p) {
		w.since = time.Time{}
		return true
	}
	now := r.Clock.Now()
	if w.since.IsZero() {
		w.since = now
	}
	waited := now.Sub(w.since)
	follows := disowns && view.SetOf(p) != nil && waited < followMax ||
		hasSuccessor(view, p) && (stops && waited < followMax || unsent && waited < redialMax)
	return follows && !w.shared || r.awaitsFailover(view, p, w.failoverBy)
}

// pause sleeps before a retry, unless the next leader is known. It returns false if ctx ends.
func (r *Router) pause(ctx context.Context, w *leaderWait) bool {
	return w.since.IsZero() || clock.Sleep(ctx, r.Clock, min(max(r.Clock.Now().Sub(w.since)/8, followPoll), placementPoll))
}

// isLeaderChangeError reports whether a change of leader can cause err.
func isLeaderChangeError(err error) bool {
	return slices.ContainsFunc([]error{
		model.ErrNotOwner, model.ErrOwnerDown, model.ErrOwnerUnreachable, model.ErrUnavailable, model.ErrNotEnoughReplicas,
		model.ErrAckNotDelivered,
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
