package router

import (
	"context"
	"errors"
	"sync"

	"github.com/narad-mq/narad/internal/broker"
	"github.com/narad-mq/narad/internal/model"
	"github.com/narad-mq/narad/internal/peer"
)

// errNoOwner: a partition is not placed yet.
var errNoOwner = errors.New("the partition has no owner")

// consumePinned has the owner of one partition serve a consume. Where another node becomes the owner
// meanwhile, that one gets what is left of the wait: the first may be dead, and has nothing more to give (C-28).
func (r *Router) consumePinned(ctx context.Context, req broker.ConsumeRequest) (got []model.Delivery, owned bool, err error) {
	until := r.Clock.Now().Add(req.Wait)
	err = r.atOwner(ctx, req.Topic, req.Partition, func(view *model.TopicView) (err error) {
		owner, stay := view.OwnerOf(req.Partition), ctx
		if owner == "" {
			return errNoOwner
		}
		if req.Wait = max(until.Sub(r.Clock.Now()), 0); req.Wait > 0 {
			var leave func()
			stay, leave = r.whileOwner(ctx, view, req.Partition)
			defer leave()
		}
		if owner == r.Table.node {
			got, err = r.Local.Consume(stay, req)
		} else {
			got, err = r.forward(stay, view, req)
		}
		if err != nil && ctx.Err() == nil && r.Table.moved(view, req.Partition) {
			return model.ErrNotOwner
		}
		return err
	})
	if errors.Is(err, errNoOwner) {
		return nil, false, nil
	}
	return got, true, err
}

// forward has another node serve a pinned consume with its whole wait.
func (r *Router) forward(ctx context.Context, view *model.TopicView, req broker.ConsumeRequest) ([]model.Delivery, error) {
	owner, err := r.other(view, req.Partition)
	if err != nil {
		return nil, err
	}
	limit, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.stopping, cancel)()
	got, err := r.Peers.Consume(limit, owner.Addr, peer.ConsumeRequest{Topic: req.Topic, Partition: req.Partition, Max: req.Max, Wait: req.Wait})
	switch {
	case err == nil:
		return got, nil
	case ctx.Err() == nil && r.stopping.Err() != nil:
		return nil, nil
	}
	return nil, r.ownerError(ctx, view, req.Partition, owner, model.ErrOwnerUnreachable, err)
}

// pins are the long polls that wait at the owner of one partition.
type pins struct {
	mu      sync.Mutex // guards byTopic
	byTopic map[string]map[*pin]struct{}
}

type pin struct {
	view      *model.TopicView // that names the owner
	partition int
	cancel    context.CancelFunc
}

// whileOwner is a context that ends when a partition has another owner than in view. The caller calls leave.
func (r *Router) whileOwner(ctx context.Context, view *model.TopicView, partition int) (_ context.Context, leave func()) {
	ctx, cancel := context.WithCancel(ctx)
	p, all := &pin{view, partition, cancel}, &r.pins
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byTopic[view.Name] == nil {
		all.byTopic[view.Name] = map[*pin]struct{}{}
	}
	all.byTopic[view.Name][p] = struct{}{}
	if r.Table.moved(view, partition) { // TopicChanged has passed
		cancel()
	}
	return ctx, func() {
		cancel()
		all.mu.Lock()
		defer all.mu.Unlock()
		if delete(all.byTopic[view.Name], p); len(all.byTopic[view.Name]) == 0 {
			delete(all.byTopic, view.Name)
		}
	}
}

// TopicChanged is told of every change of a topic in the local replica.
func (r *Router) TopicChanged(name string, _ *model.TopicView) {
	r.pins.mu.Lock()
	defer r.pins.mu.Unlock()
	for p := range r.pins.byTopic[name] {
		if r.Table.moved(p.view, p.partition) {
			p.cancel()
		}
	}
}
