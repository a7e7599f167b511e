package router

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// failoverWait is how long a topicRequest waits for partitions to get new leaders. It is longer than an
// election plus a failover, and shorter than a client's timeout.
const failoverWait = 8 * time.Second

// topicRequest carries one request to the leaders of a topic's partitions. It sticks to the topic
// incarnation against which the caller's rights were checked, and waits only once for an unreachable
// leader.
type topicRequest struct {
	r           *Router
	view        *model.TopicView
	until       time.Time // the end of failoverWait
	unreachable sync.Map  // owner id -> its error
}

func (r *Router) newTopicRequest(view *model.TopicView) *topicRequest {
	return &topicRequest{r: r, view: view, until: r.Clock.Now().Add(failoverWait)}
}

// visitor is what a topicRequest does at one partition.
type visitor func(context.Context, peer.QueueManager, model.PartitionID) error

// visit runs do at the leader of partition p. It follows a replicated partition to its next leader.
func (t *topicRequest) visit(ctx context.Context, p int, do visitor) error {
	return t.r.atOwner(ctx, t.view.Name, p, leaderWait{failoverBy: t.until, shared: true}, func(view *model.TopicView) error {
		return t.ask(ctx, view, p, do)
	})
}

// ask makes one attempt, at the leader that view names.
func (t *topicRequest) ask(ctx context.Context, view *model.TopicView, p int, do visitor) error {
	r, id := t.r, model.PartitionID{Topic: t.view.Name, Incarnation: t.view.ID, Partition: p}
	if err := ctx.Err(); err != nil {
		return err
	}
	if view.OwnerOf(p) == r.Table.node {
		return do(ctx, r.Local, id)
	}
	owner, err := r.remoteOwner(view, p)
	if err != nil {
		return err
	}
	call, giveUp := context.WithCancel(ctx)
	defer giveUp()
	switch before, silent := t.unreachable.Load(owner.ID); {
	case r.awaitsFailover(view, p, t.until): // an unreachable leader may return before a failover
		go func() {
			defer giveUp()
			t.watch(call, p, owner.ID, silent)
		}()
	case silent:
		return before.(error)
	}
	if err = do(call, r.Peers.QueueManager(owner.Addr), id); err != nil {
		err = r.ownerError(ctx, view, p, owner, model.ErrOwnerUnreachable, err)
	}
	if errors.Is(err, model.ErrOwnerUnreachable) {
		t.unreachable.Store(owner.ID, err)
	}
	return err
}

// watch returns when a call to a leader has ended or should be cancelled: another node leads the
// partition, or the leader was unreachable before and the wait for a failover is over.
func (t *topicRequest) watch(call context.Context, p int, owner string, silent bool) {
	for clock.Sleep(call, t.r.Clock, placementPoll) {
		view, err := t.r.Table.topic(t.view.Name)
		if err != nil || view.OwnerOf(p) != owner || silent && !t.r.awaitsFailover(view, p, t.until) {
			return
		}
	}
}
