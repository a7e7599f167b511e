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

// takeoverWait is how long a tour waits for partitions to change their leaders: longer than an
// election and a takeover, shorter than a client waits for the answer.
const takeoverWait = 8 * time.Second

// tour takes one request to the owners of the partitions of a topic. It stays with the life of the
// topic that the caller's rights were checked against, and waits once for an owner that is silent.
type tour struct {
	r      *Router
	view   *model.TopicView
	until  time.Time // the end of takeoverWait
	silent sync.Map  // owner id -> its error
}

func (r *Router) newTour(view *model.TopicView) *tour {
	return &tour{r: r, view: view, until: r.Clock.Now().Add(takeoverWait)}
}

// visitor is what a tour does at one partition.
type visitor func(context.Context, peer.QueueManager, model.PartitionID) error

// visit follows a partition with copies to its next leader.
func (t *tour) visit(ctx context.Context, p int, do visitor) error {
	return t.r.atOwner(ctx, t.view.Name, p, patience{takeoverBy: t.until}, func(view *model.TopicView) error {
		return t.ask(ctx, view, p, do)
	})
}

// ask is one try, at the owner that view names.
func (t *tour) ask(ctx context.Context, view *model.TopicView, p int, do visitor) error {
	r, id := t.r, model.PartitionID{Topic: t.view.Name, Incarnation: t.view.ID, Partition: p}
	if err := ctx.Err(); err != nil {
		return err
	}
	if view.OwnerOf(p) == r.Table.node {
		return do(ctx, r.Local, id)
	}
	owner, err := r.other(view, p)
	if err != nil {
		return err
	}
	call, giveUp := context.WithCancel(ctx)
	defer giveUp()
	switch before, silent := t.silent.Load(owner.ID); {
	case r.awaitsTakeover(view, p, t.until): // a silent one may be back before anybody takes over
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
		t.silent.Store(owner.ID, err)
	}
	return err
}

// watch returns when a call to an owner is over or no longer worth its time: another node leads
// the partition, or the owner was silent before and the tour waits no more.
func (t *tour) watch(call context.Context, p int, owner string, silent bool) {
	for clock.Sleep(call, t.r.Clock, placementPoll) {
		view, err := t.r.Table.topic(t.view.Name)
		if err != nil || view.OwnerOf(p) != owner || silent && !t.r.awaitsTakeover(view, p, t.until) {
			return
		}
	}
}
