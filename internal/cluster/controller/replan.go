package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// planned is what the last pass of the planner saw. While that stands, another one would find
// the same.
type planned struct {
	done    bool
	at      time.Duration
	version uint64 // of the topics
	hosts   []host
}

// replan has copies move to where they should be. It looks at the topics when they or the
// members changed, at most once in planEvery.
func (c *Controller) replan(ctx context.Context) {
	r := c.term
	if r.planned.done && r.ran-r.planned.at < planEvery || !c.arrivalsOver() || c.store.Applies(catalog.ChangeReplicas{}) != nil {
		return
	}
	version, hosts := c.store.Version(catalog.DomainTopics), c.hosts()
	if r.planned.done && version == r.planned.version && reflect.DeepEqual(hosts, r.planned.hosts) {
		return
	}
	r.planned = planned{done: true, at: r.ran, version: version, hosts: hosts}
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	if _, err := c.setOut(ctx, hosts, !c.manual); err != nil {
		r.planned.hosts = nil // the next pass looks again
		c.log.Debug("controller: planning ended early", "err", err)
	}
}

// hosts are the members as the planner sees them.
func (c *Controller) hosts() []host {
	r := c.term
	members := c.store.Members()
	hosts := make([]host, 0, len(members))
	for _, m := range members {
		h := host{id: m.ID, zone: m.Zone, volume: m.Instance, draining: m.Draining, stuck: r.stuck.of[m.ID], refuses: r.stuck.refuses(m.ID, r.ran)}
		_, answers := r.watched.present[m.ID]
		if m.ID != c.self && r.watched.heard[m.ID].at.IsZero() {
			answers = false // it has not in this term, and has not had the time to be silent
		}
		var away time.Duration
		if m.Status != model.MemberAlive {
			away = r.ran - r.heartbeats[m.ID].since
		} else if heard := r.watched.heard[m.ID]; heard.stands { // it goes on saying that it lives
			away = r.ran - heard.moved
		}
		switch {
		case m.Status == model.MemberAlive && answers:
		case m.Status == model.MemberAlive && away < deadAfter:
			h.condition = silent
		case away < replaceAfter:
			h.condition = dead
		default:
			h.condition = lost
		}
		hosts = append(hosts, h)
	}
	return hosts
}

// topics are the views of all topics, in no order.
func (c *Controller) topics() (views []*model.TopicView) {
	c.store.Range(func(v *model.TopicView) bool {
		views = append(views, v)
		return true
	})
	return views
}

// setOut changes the wishes that the planner wants changed now, and returns what moves by that.
func (c *Controller) setOut(ctx context.Context, hosts []host, balance bool) ([]Move, error) {
	p := planMending(hosts, c.topics(), c.term.watched.sick, movesMax)
	if balance {
		p.balance()
	}
	wishes := p.out
	if len(wishes) == 0 {
		return nil, nil
	}
	wishes = wishes[:min(len(wishes), catalog.ReplicaChangesMax)] // the records change with these, and the next pass goes on
	moves, entry := c.movesOf(wishes), catalog.ChangeReplicas{}
	for i := range wishes {
		w := &wishes[i]
		entry.Changes = append(entry.Changes, catalog.ReplicaChange{
			Topic: w.view.Name, ID: w.view.ID, Partition: w.index, Epoch: epochOf(w.view, w.index), Set: c.wished(w),
		})
	}
	if err := c.store.Propose(ctx, entry); err != nil {
		return nil, fmt.Errorf("%d partitions on their way: %w", len(wishes), err)
	}
	c.term.watched.seenTo(wishes, c.term.ran)
	for _, m := range moves {
		c.log.Info("controller: a partition sets out", "topic", m.Topic, "partition", m.Partition, "from", m.From, "to", m.To, "reason", m.Reason)
	}
	return moves, nil
}

func epochOf(v *model.TopicView, p int) uint64 {
	if s := v.SetOf(p); s != nil {
		return s.Epoch
	}
	return 0
}

// setOf is a partition's set. One without a record has its owner's copy.
func (c *Controller) setOf(v *model.TopicView, p int) model.ReplicaSet {
	if s := v.SetOf(p); s != nil {
		return *s
	}
	owner := model.Volume{Node: v.Owners[p]}
	for _, m := range c.store.Members() {
		if m.ID == owner.Node {
			owner.Instance = m.Instance
		}
	}
	return model.ReplicaSet{Leader: owner.Node, Replicas: []string{owner.Node}, InSync: []model.Volume{owner}}
}

// wished is a partition's set with its new wish.
func (c *Controller) wished(w *wish) model.ReplicaSet {
	set := c.setOf(w.view, w.index)
	if had := w.view.MinCopiesOf(w.view.SetOf(w.index)); had < w.view.MinCopies() {
		set.MinInSync = had
	}
	set.Replicas, set.Reason, set.Since, set.Pinned = w.replicas, w.reason, c.clock.Now().UnixMilli(), false
	return set
}

// Rebalance has the planner pass now, on the leader, and returns what sets out by that: at most
// as much as may be on its way at once. Without changing anything, as a dry run, it returns all
// that is to move in the end, up to dryRunMax partitions.
func (c *Controller) Rebalance(ctx context.Context, dryRun bool) ([]Move, error) {
	release, err := c.takeTurn(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	if dryRun {
		hosts, topics, sick := c.hosts(), c.topics(), maps.Clone(c.term.watched.sick)
		release() // of very many partitions the plan takes a second, and takeovers do not wait
		return c.movesOf(plan(hosts, topics, sick, dryRunMax)), nil
	}
	if err := c.store.Applies(catalog.ChangeReplicas{}); err != nil {
		return nil, fmt.Errorf("%w: %w", model.ErrConflict, err)
	}
	moves, err := c.setOut(ctx, c.hosts(), true)
	if errors.Is(err, model.ErrConflict) { // the records changed meanwhile, which the loop sees to
		return nil, fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	}
	return moves, err
}

// takeTurn gives the term to a caller other than the loop, behind a barrier. release may be called twice.
func (c *Controller) takeTurn(ctx context.Context) (release func(), err error) {
	if err := c.turn.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("%w: waiting for the leader's duties: %w", model.ErrUnavailable, err)
	}
	release = sync.OnceFunc(func() { c.turn.Release(1) })
	if c.term == nil || c.store.LeaderTerm() != c.term.term {
		err = fmt.Errorf("%w: it has not begun its duties", model.ErrNotLeader)
	} else {
		err = c.store.Barrier(ctx)
	}
	if err != nil {
		release()
	}
	return release, err
}
