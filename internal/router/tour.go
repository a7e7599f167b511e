package router

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/model"
	"github.com/narad-mq/narad/internal/peer"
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
	for {
		view, err := t.r.Table.topic(t.view.Name)
		if err != nil {
			return err
		}
		err = t.ask(ctx, view, p, do)
		if !passing(err) || !t.waitsFor(view, p) || !clock.Sleep(ctx, t.r.Clock, placementPoll) {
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

// waitsFor reports whether there is time left for a partition, and a copy to wait for.
func (t *tour) waitsFor(view *model.TopicView, p int) bool {
	return hasSuccessor(view, p) && t.r.Clock.Now().Before(t.until) && t.r.stopping.Err() == nil
}

// hasSuccessor reports whether another copy of a partition can take it over.
func hasSuccessor(view *model.TopicView, p int) bool {
	set := view.SetOf(p)
	return set != nil && len(set.InSync)+len(set.Eligible) > 1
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
	case t.waitsFor(view, p): // a silent one may be back before anybody takes over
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
		if err != nil || view.OwnerOf(p) != owner || silent && !t.waitsFor(view, p) {
			return
		}
	}
}
