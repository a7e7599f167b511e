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

// planned is the input of the planner's last pass. While the input is unchanged, another pass would give the same
// result.
type planned struct {
	done    bool
	at      time.Duration
	version uint64 // of the topics
	hosts   []host
}

// replan runs the planner if the topics or members have changed, at most once per planEvery.
func (c *Controller) replan(ctx context.Context) {
	r := c.term
	if r.planned.done && r.elapsed-r.planned.at < planEvery || !c.arrivalsOver() || c.store.Applies(catalog.ChangeReplicas{}) != nil {
		return
	}
	version, hosts := c.store.Version(catalog.DomainTopics), c.hosts()
	if r.planned.done && version == r.planned.version && reflect.DeepEqual(hosts, r.planned.hosts) {
		return
	}
	r.planned = planned{done: true, at: r.elapsed, version: version, hosts: hosts}
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	if _, err := c.proposeMoves(ctx, hosts, !c.manual); err != nil {
		r.planned.hosts = nil // makes the next pass plan again
		c.log.Debug("controller: planning ended early", "err", err)
	}
}

// hosts returns the members as the planner sees them.
func (c *Controller) hosts() []host {
	r := c.term
	members := c.store.Members()
	hosts := make([]host, 0, len(members))
	for _, m := range members {
		h := host{id: m.ID, zone: m.Zone, volume: m.Instance, draining: m.Draining, stuck: r.stuck.of[m.ID], recentlyStuck: r.stuck.recentlyStuck(m.ID, r.elapsed)}
		_, answers := r.failover.reachable[m.ID]
		if m.ID != c.self && r.failover.heard[m.ID].at.IsZero() {
			answers = false // no response in this term, although it has not timed out yet
		}
		var away time.Duration
		if m.Status != model.MemberAlive {
			away = r.elapsed - r.heartbeats[m.ID].since
		} else if heard := r.failover.heard[m.ID]; heard.stalled { // a member with a stalled replica still sends heartbeats
			away = r.elapsed - heard.moved
		}
		switch {
		case m.Status == model.MemberAlive && answers:
		case m.Status == model.MemberAlive && away < deadAfter:
			h.condition = unreachable
		case away < replaceAfter:
			h.condition = dead
		default:
			h.condition = lost
		}
		hosts = append(hosts, h)
	}
	return hosts
}

// topics returns the views of all topics, in no particular order.
func (c *Controller) topics() (views []*model.TopicView) {
	c.store.Range(func(v *model.TopicView) bool {
		views = append(views, v)
		return true
	})
	return views
}

// proposeMoves runs the planner, commits its target changes, and returns the moves that they start.
func (c *Controller) proposeMoves(ctx context.Context, hosts []host, balance bool) ([]Move, error) {
	p := planRepairs(hosts, c.topics(), c.term.failover.stalled, movesMax)
	if balance {
		p.balance()
	}
	wishes := p.out
	if len(wishes) == 0 {
		return nil, nil
	}
	wishes = wishes[:min(len(wishes), catalog.ReplicaChangesMax)] // this entry changes the records, so the next pass continues
	moves, entry := c.movesOf(wishes), catalog.ChangeReplicas{}
	for i := range wishes {
		w := &wishes[i]
		entry.Changes = append(entry.Changes, catalog.ReplicaChange{
			Topic: w.view.Name, ID: w.view.ID, Partition: w.index, Epoch: epochOf(w.view, w.index), Set: c.withTarget(w),
		})
	}
	if err := c.store.Propose(ctx, entry); err != nil {
		return nil, fmt.Errorf("start moves of %d partitions: %w", len(wishes), err)
	}
	c.term.failover.restartStallTimers(wishes, c.term.elapsed)
	for _, m := range moves {
		c.log.Info("controller: partition move started", "topic", m.Topic, "partition", m.Partition, "from", m.From, "to", m.To, "reason", m.Reason)
	}
	return moves, nil
}

func epochOf(v *model.TopicView, p int) uint64 {
	if s := v.SetOf(p); s != nil {
		return s.Epoch
	}
	return 0
}

// setOf returns a partition's replica set. A partition without such a record has a single replica, on its leader.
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

// withTarget returns a partition's replica set with the new target applied.
func (c *Controller) withTarget(w *targetChange) model.ReplicaSet {
	set := c.setOf(w.view, w.index)
	if had := w.view.MinCopiesOf(w.view.SetOf(w.index)); had < w.view.MinCopies() {
		set.MinInSync = had
	}
	set.Replicas, set.Reason, set.Since, set.Pinned = w.replicas, w.reason, c.clock.Now().UnixMilli(), false
	return set
}

// Rebalance runs the planner now, on the Raft leader, and returns the moves that it started, which are subject to the
// limit on concurrent moves. A dry run changes nothing and returns every move that would eventually happen, for up to
// dryRunMax partitions.
func (c *Controller) Rebalance(ctx context.Context, dryRun bool) ([]Move, error) {
	release, err := c.lockTerm(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	if dryRun {
		hosts, topics, sick := c.hosts(), c.topics(), maps.Clone(c.term.failover.stalled)
		release() // planning very many partitions takes a second, and must not delay failovers
		return c.movesOf(plan(hosts, topics, sick, dryRunMax)), nil
	}
	if err := c.store.Applies(catalog.ChangeReplicas{}); err != nil {
		return nil, fmt.Errorf("%w: %w", model.ErrConflict, err)
	}
	moves, err := c.proposeMoves(ctx, c.hosts(), true)
	if errors.Is(err, model.ErrConflict) { // the records changed meanwhile; the loop handles that
		return nil, fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	}
	return moves, err
}

// lockTerm gives a caller outside the loop exclusive use of the term, after a barrier. release is idempotent.
func (c *Controller) lockTerm(ctx context.Context) (release func(), err error) {
	if err := c.termLock.Acquire(ctx, 1); err != nil {
		return nil, fmt.Errorf("%w: waiting for the controller: %w", model.ErrUnavailable, err)
	}
	release = sync.OnceFunc(func() { c.termLock.Release(1) })
	if c.term == nil || c.store.LeaderTerm() != c.term.term {
		err = fmt.Errorf("%w: the controller has not started", model.ErrNotLeader)
	} else {
		err = c.store.Barrier(ctx)
	}
	if err != nil {
		release()
	}
	return release, err
}
