package controller

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// stuckCopies holds what partition leaders reported about replicas that make no progress (RS-13a). The metadata alone
// cannot tell a stuck replica from a large one that is still being copied.
type stuckCopies struct {
	of   map[string]map[model.PartitionKey]bool // by member id, as of the last tick; replaced, never modified
	last map[string]time.Duration               // when each member last had a stuck replica
	away map[string]time.Duration               // when each member was last unreachable
	next int                                    // index of the waiting partition to query next
}

// recentlyStuck reports whether a member had a stuck replica within the last stuckCooldown.
func (s *stuckCopies) recentlyStuck(id string, now time.Duration) bool {
	at, ok := s.last[id]
	return ok && now-at < stuckCooldown
}

// waiting is a partition that can commit but still waits for members that have been reachable for a while, either to
// get in sync or to take over the leadership.
type waiting struct {
	key    model.PartitionKey
	leader string
	lacks  []string
}

// findStuck asks the leaders of up to stuckQueriesMax waiting partitions, round-robin, which replicas are stuck. The
// responses take effect at the next tick.
func (c *Controller) findStuck(ctx context.Context) {
	r := c.term
	s := &r.stuck
	for _, m := range c.store.Members() {
		if _, ok := r.failover.reachable[m.ID]; !ok {
			s.away[m.ID] = r.elapsed
		}
	}
	s.of = nil
	said := c.stuckQueries.take()
	if r.failover.moving == 0 {
		return
	}
	all := c.waitingForCopies()
	for range min(len(all), stuckQueriesMax) {
		i := s.next % len(all)
		s.next = i + 1
		c.stuckQueries.ask(ctx, all[i].key, all[i].leader)
	}
	s.of = map[string]map[model.PartitionKey]bool{}
	for _, w := range all {
		for _, id := range w.lacks {
			if !slices.Contains(said[w.key], id) {
				continue
			}
			if !s.recentlyStuck(id, r.elapsed) {
				c.log.Warn("controller: replica on a member is not catching up; placing it on another member if possible", "member", id, "topic", w.key.Topic, "partition", w.key.Partition)
			}
			if s.of[id] == nil {
				s.of[id] = map[model.PartitionKey]bool{}
			}
			s.of[id][w.key], s.last[id] = true, r.elapsed
		}
	}
}

// waitingForCopies returns the waiting partitions in a stable order. noteStalled handles those that cannot commit.
func (c *Controller) waitingForCopies() (all []waiting) {
	r := c.term
	c.store.Range(func(v *model.TopicView) bool {
		for p, s := range v.Sets {
			if s == nil || s.Settled() || len(s.InSync) < v.MinCopiesOf(s) || !r.failover.reachable.leads(s.Leader, s) {
				continue
			}
			lacks := slices.DeleteFunc(slices.Clone(s.Replicas), func(id string) bool {
				_, has := model.VolumeOf(s.InSync, id)
				has = has && (id != s.Replicas[0] || id == s.Leader)
				return has || r.elapsed-r.stuck.away[id] < stalledAfter // a member that was just unreachable gets time to catch up
			})
			if len(lacks) > 0 {
				all = append(all, waiting{model.PartitionKey{Topic: v.Name, Partition: p}, s.Leader, lacks})
			}
		}
		return true
	})
	slices.SortStableFunc(all, func(a, b waiting) int { return cmp.Compare(a.key.Topic, b.key.Topic) })
	return all
}

// isStuck reports whether a partition can commit while its replica on host h is stuck: the replica does not get in
// sync, or does not take over as the preferred leader.
func (p *planner) isStuck(c *part, h int) bool {
	host := &p.hosts[h]
	return host.stuck[model.PartitionKey{Topic: c.view.Name, Partition: c.index}] && (c.lacks(host.id) || h == c.target[0] && h != c.leader) && !c.belowMinInSync()
}

// unstick moves stuck replicas to members that already have the messages or had no stuck replica recently. A stuck
// preferred leader keeps its replica if another member of the set can lead.
func (p *planner) unstick(c *part, on, holders []int) (changed bool) {
	for i, h := range on {
		if !p.isStuck(c, h) {
			continue
		}
		if !c.lacks(p.hosts[h].id) {
			if to := p.bestLeader(c, on); p.receives(to) && !p.hosts[to].recentlyStuck {
				preferred(on, to)
				return true
			}
			// Having the messages is not enough: leadership would bounce between two members that both fail to take
			// it.
			holders = slices.DeleteFunc(slices.Clone(holders), func(h int) bool { return p.hosts[h].recentlyStuck && h != c.leader })
		}
		if to := p.best(c, on, holders); to >= 0 && (!p.hosts[to].recentlyStuck || slices.Contains(holders, to)) {
			on[i], changed = to, true
		}
	}
	return changed
}
