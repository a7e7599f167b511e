package controller

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// stuckCopies is what the leaders of partitions said of copies that do not come about (RS-13a). The records do
// not tell those from large ones.
type stuckCopies struct {
	of   map[string]map[model.PartitionKey]bool // by member id, as of the last tick; replaced, never changed
	last map[string]time.Duration               // when a member last had one
	away map[string]time.Duration               // when it last did not answer
	next int                                    // which of the partitions that wait is asked about first
}

// refuses reports whether a member has had such a copy lately.
func (s *stuckCopies) refuses(id string, now time.Duration) bool {
	at, ok := s.last[id]
	return ok && now-at < refusesFor
}

// waiting is a partition that commits, and lacks the copies of members that have been answering for a while,
// or the lead of one.
type waiting struct {
	key    model.PartitionKey
	leader string
	lacks  []string
}

// findStuck asks the leaders of up to stuckAsked such partitions, in turn, which copies get nowhere. What they
// say counts at the next tick.
func (c *Controller) findStuck(ctx context.Context) {
	r := c.term
	s := &r.stuck
	for _, m := range c.store.Members() {
		if _, ok := r.watched.present[m.ID]; !ok {
			s.away[m.ID] = r.ran
		}
	}
	s.of = nil
	said := c.askers.take()
	if r.watched.moving == 0 {
		return
	}
	all := c.waitingForCopies()
	for range min(len(all), stuckAsked) {
		i := s.next % len(all)
		s.next = i + 1
		c.askers.ask(ctx, all[i].key, all[i].leader)
	}
	s.of = map[string]map[model.PartitionKey]bool{}
	for _, w := range all {
		for _, id := range w.lacks {
			if !slices.Contains(said[w.key], id) {
				continue
			}
			if !s.refuses(id, r.ran) {
				c.log.Warn("controller: a member takes no copy; others get it, if there are any", "member", id, "topic", w.key.Topic, "partition", w.key.Partition)
			}
			if s.of[id] == nil {
				s.of[id] = map[model.PartitionKey]bool{}
			}
			s.of[id][w.key], s.last[id] = true, r.ran
		}
	}
}

// waitingForCopies are in the same order each time. For what commits nothing see noteSick.
func (c *Controller) waitingForCopies() (all []waiting) {
	r := c.term
	c.store.Range(func(v *model.TopicView) bool {
		for p, s := range v.Sets {
			if s == nil || s.Settled() || len(s.InSync) < v.MinCopiesOf(s) || !r.watched.present.leads(s.Leader, s) {
				continue
			}
			lacks := slices.DeleteFunc(slices.Clone(s.Replicas), func(id string) bool {
				_, has := model.VolumeOf(s.InSync, id)
				has = has && (id != s.Replicas[0] || id == s.Leader)
				return has || r.ran-r.stuck.away[id] < sickAfter // what it missed while it was away is not held against it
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

// isStuck reports whether a partition commits, and its copy on a host does not come about, or does not
// take the lead that it is meant to.
func (p *planner) isStuck(c *part, h int) bool {
	host := &p.hosts[h]
	return host.stuck[model.PartitionKey{Topic: c.view.Name, Partition: c.index}] && (c.lacks(host.id) || h == c.on[0] && h != c.leader) && !c.short()
}

// unstick gives such copies to other members: to one that has the messages, or of which nothing bad is known.
// A successor keeps its copy where another of the set can lead.
func (p *planner) unstick(c *part, on, holders []int) (changed bool) {
	for i, h := range on {
		if !p.isStuck(c, h) {
			continue
		}
		if !c.lacks(p.hosts[h].id) {
			if to := p.bestLeader(c, on); p.receives(to) && !p.hosts[to].refuses {
				preferred(on, to)
				return true
			}
			// To have the messages is not enough: the lead would go back and forth between two that refuse it.
			holders = slices.DeleteFunc(slices.Clone(holders), func(h int) bool { return p.hosts[h].refuses && h != c.leader })
		}
		if to := p.best(c, on, holders); to >= 0 && (!p.hosts[to].refuses || slices.Contains(holders, to)) {
			on[i], changed = to, true
		}
	}
	return changed
}
