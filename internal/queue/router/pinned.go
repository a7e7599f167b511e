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

// movedGrace is how long a forwarded long poll stays at a node that no longer leads its partition. A live
// node ends the poll itself, and a response already in flight carries leases that moved with the
// partition.
const movedGrace = 500 * time.Millisecond

// errNoOwner means that a partition has not been assigned a leader yet.
var errNoOwner = errors.New("the partition has no owner")

// consumePinned serves a consume of one partition at its leader. If the leader changes meanwhile, the new
// leader gets the rest of the wait. While a failover is possible, a failure is returned only at the end of
// the wait (C-28).
func (r *Router) consumePinned(ctx context.Context, req model.ConsumeRequest) (got []model.Delivery, owned bool, err error) {
	until := r.Clock.Now().Add(req.Wait)
	err = r.atOwner(ctx, req.Topic, req.Partition, leaderWait{failoverBy: until}, func(view *model.TopicView) (err error) {
		req.Wait = max(until.Sub(r.Clock.Now()), 0)
		switch view.OwnerOf(req.Partition) {
		case "":
			err = errNoOwner
		case r.Table.node:
			got, err = r.whileOwner(ctx, view, req, 0, r.Local.Consume)
		default:
			got, err = r.whileOwner(ctx, view, req, movedGrace, func(ctx context.Context, req model.ConsumeRequest) ([]model.Delivery, error) {
				return r.forward(ctx, view, req)
			})
		}
		return err
	})
	if errors.Is(err, errNoOwner) {
		return nil, false, nil
	}
	return got, true, err
}

// whileOwner calls consume with req. If the partition's leader changes from the one in view, it cancels
// the call after grace and returns ErrNotOwner.
func (r *Router) whileOwner(ctx context.Context, view *model.TopicView, req model.ConsumeRequest, grace time.Duration,
	consume func(context.Context, model.ConsumeRequest) ([]model.Delivery, error)) ([]model.Delivery, error) {
	if req.Wait <= 0 {
		return consume(ctx, req)
	}
	stay, leave := context.WithCancel(ctx)
	defer leave()
	p := &pin{view: view, partition: req.Partition, end: func() {
		clock.Sleep(stay, r.Clock, grace)
		leave()
	}}
	r.pins.add(p, r.Table)
	defer r.pins.remove(p)
	got, err := consume(stay, req)
	if err != nil && ctx.Err() == nil && r.Table.moved(view, req.Partition) {
		err = model.ErrNotOwner
	}
	return got, err
}

// forward sends a pinned consume, with its whole wait, to the remote leader.
func (r *Router) forward(ctx context.Context, view *model.TopicView, req model.ConsumeRequest) ([]model.Delivery, error) {
	owner, err := r.remoteOwner(view, req.Partition)
	if err != nil {
		return nil, err
	}
	limit, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.stopping, cancel)()
	got, err := r.Peers.Consume(limit, owner.Addr, peer.ConsumeRequest{ConsumeRequest: req})
	switch {
	case err == nil:
		return got, nil
	case ctx.Err() == nil && r.stopping.Err() != nil:
		return nil, nil
	}
	return nil, r.ownerError(ctx, view, req.Partition, owner, model.ErrOwnerUnreachable, err)
}

// pins holds the long polls that wait at the leader of one specific partition.
type pins struct {
	mu      sync.Mutex // guards byTopic
	byTopic map[string]map[*pin]struct{}
}

type pin struct {
	view      *model.TopicView // names the leader at which the poll waits
	partition int
	end       func() // cancels the poll and may block; nil once called
}

func (all *pins) add(p *pin, t *Table) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byTopic[p.view.Name] == nil {
		all.byTopic[p.view.Name] = map[*pin]struct{}{}
	}
	all.byTopic[p.view.Name][p] = struct{}{}
	p.endIfMoved(t) // TopicChanged may have run before the pin was added
}

func (all *pins) remove(p *pin) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if delete(all.byTopic[p.view.Name], p); len(all.byTopic[p.view.Name]) == 0 {
		delete(all.byTopic, p.view.Name)
	}
}

// endIfMoved ends the poll if its partition has a new leader. Caller holds pins.mu.
func (p *pin) endIfMoved(t *Table) {
	if p.end != nil && t.moved(p.view, p.partition) {
		go p.end()
		p.end = nil
	}
}

// TopicChanged must be called for every change of a topic in the local metadata. It ends the pinned long
// polls whose partition has moved.
func (r *Router) TopicChanged(name string, _ *model.TopicView) {
	r.pins.mu.Lock()
	defer r.pins.mu.Unlock()
	for p := range r.pins.byTopic[name] {
		p.endIfMoved(r.Table)
	}
}
