package controller

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
)

// reachable maps the id of each reachable member to its volume.
type reachable map[string]model.ID

func (p reachable) answers(v model.Volume) bool {
	volume, ok := p[v.Node]
	return ok && volume == v.Instance
}

// leads reports whether a partition's leader is reachable and has the recorded volume.
func (p reachable) leads(owner string, s *model.ReplicaSet) bool {
	if s == nil {
		_, ok := p[owner]
		return ok
	}
	volume, _ := model.VolumeOf(s.InSync, owner)
	return p.answers(volume)
}

// replaced reports whether a volume is permanently gone, because its member is reachable with a different one.
func (p reachable) replaced(v model.Volume) bool {
	volume, ok := p[v.Node]
	return ok && volume != v.Instance
}

// count returns how many of the given members are reachable.
func (p reachable) count(ids []string) (n int) {
	for _, id := range ids {
		if _, ok := p[id]; ok {
			n++
		}
	}
	return n
}

// noneLeft reports whether a partition's only volume is permanently gone. With several replicas, some may have been
// restored from backups or have fallen behind, so an operator must choose which to continue from (RS-15).
func (p reachable) noneLeft(s *model.ReplicaSet) bool {
	return len(s.Replicas) == 1 && s.Settled() && p.replaced(s.InSync[0])
}

// empty returns a replica set that restarts on the leader's current volume, with whatever data is there.
func (p reachable) empty(s model.ReplicaSet) model.ReplicaSet {
	s.InSync, s.Eligible, s.Recovered, s.Used = []model.Volume{{Node: s.Leader, Instance: p[s.Leader]}}, nil, s.Epoch+1, false
	return s
}

// failoverState is what the controller knows about partition leaders in one term. While reachability and the records
// are unchanged, a poll does no work per partition (RS-16).
type failoverState struct {
	heard     map[string]lastResponse // by member id
	reachable reachable               // as of the last scan
	version   uint64                  // version of the records that were scanned
	moving    int                     // how many of those replica sets had not converged
	again     bool                    // the last scan left work undone
	due       time.Duration           // when the next shortage or stall timer expires; 0 if none runs
	short     map[model.PartitionKey]shortage
	stalls    map[model.PartitionKey]stall
	stalled   map[model.PartitionKey]bool // stalls whose timer expired; true until the planner has handled them
	logged    map[string]bool             // unreachable members whose failover has been logged
}

// shortage tracks a reachable leader that has too few in-sync replicas while another replica that may lead is also
// reachable. Each successor gets twice as much time. Otherwise replicas that cannot reach each other would pass the
// leadership around faster than any of them could bring followers in sync.
type shortage struct {
	leader  string
	until   time.Duration
	backoff clock.Backoff
}

// failover is a change that gives a partition a new leader.
type failover struct {
	change catalog.ReplicaChange
	from   string // the previous leader
	silent bool   // the previous leader is unreachable or has a different volume
	stays  bool   // the leader stays; only followers whose volumes are gone are dropped, which it may not know of
	empty  bool   // every replica was lost with its volume
}

// failOver gives new leaders to the partitions whose leader is unreachable (RS-7).
func (c *Controller) failOver(ctx context.Context) {
	w := &c.term.failover
	version := c.store.Version(catalog.DomainTopics) // not only the assignments: min_in_sync is a topic setting
	now := c.reachableMembers()
	if !w.again && version == w.version && maps.Equal(now, w.reachable) && (w.due == 0 || c.term.elapsed < w.due) {
		return
	}
	w.version, w.reachable = version, now
	for id := range w.logged {
		if _, ok := now[id]; ok {
			delete(w.logged, id)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	found, waiting, sure := c.findConfirmedFailovers(ctx)
	w.again = len(found) == failoversMax || !sure
	if len(found) == 0 {
		return
	}
	var done []failover
	for batch := range slices.Chunk(found, catalog.ReplicaChangesMax) {
		entry := catalog.ChangeReplicas{}
		for _, t := range batch {
			entry.Changes = append(entry.Changes, t.change)
		}
		if err := c.store.Propose(ctx, entry); err != nil {
			w.again = true // also after a conflict, so that the records are read again
			c.log.Debug("controller: failovers were rejected", "partitions", len(batch), "err", err)
			if errors.Is(err, model.ErrUnavailable) {
				break
			}
			continue
		}
		done = append(done, slices.DeleteFunc(batch, func(t failover) bool { return t.stays || !c.tookEffect(&t.change) })...)
	}
	c.metrics.failovers.Add(float64(len(done)))
	c.reportFailovers(done, waiting)
}

// reachableMembers returns the members that respond to this leader's Raft heartbeats. As with member heartbeats, the
// time without a response is measured in loop time, from the start of the term at the earliest (but see
// silentBefore). If no majority of the voters responds, this node is the one that is cut off, and the previous result
// is returned.
func (c *Controller) reachableMembers() reachable {
	r := c.term
	members := c.store.Members()
	now := make(reachable, len(members))
	heard := make(map[string]lastResponse, len(members))
	for i := range members {
		m := &members[i]
		at := c.store.LastResponse(m.ID)
		h, ok := r.failover.heard[m.ID]
		if !ok {
			h = lastResponse{at: at, since: r.elapsed, moved: r.elapsed}
		} else if !h.at.Equal(at) {
			h.at, h.since = at, r.elapsed-min(max(r.lastPoll.Sub(at), 0), watchEvery)
		}
		if !ok && at.IsZero() {
			h.since -= c.silentBefore(m.ID)
		}
		if h.stalled = c.store.ReportsStalled(m.ID); !h.stalled {
			h.moved = r.elapsed
		}
		heard[m.ID] = h
		// A member that is marked dead may respond to Raft, but not to the requests that messages need.
		if m.ID == c.self || r.elapsed-h.since < failoverAfter && m.Status == model.MemberAlive {
			now[m.ID] = m.Instance
		}
	}
	r.failover.heard = heard
	voters, answering := 0, 0
	for _, s := range c.store.Servers() {
		if s.Voter {
			voters++
			if _, ok := now[s.ID]; ok {
				answering++
			}
		}
	}
	if answering <= voters/2 {
		return r.failover.reachable
	}
	maps.DeleteFunc(now, func(id string, _ model.ID) bool { return heard[id].stalled }) // they respond, but serve nothing
	return now
}

// silentBefore returns how long a member had been unreachable before the loop's first poll. This is known only for
// the previous Raft leader, whose partitions would otherwise wait for the election plus failoverAfter. Other nodes
// may have heard from it later than this node did, so the result is capped: it must not be replaced before it has
// stopped serving (RS-8).
func (c *Controller) silentBefore(id string) time.Duration {
	former, unheard, unheardByAll := c.store.Predecessor()
	if id != former {
		return 0
	}
	return min(unheard, unheardByAll+failoverAfter-replicaset.LeadMax)
}

// findFailovers returns up to failoversMax partitions whose leader must and can be replaced. It also counts, per
// unreachable member, the partitions that wait for it because no other replica may lead.
func (c *Controller) findFailovers(mayLead func(model.Volume) bool) (found []failover, waiting map[string]int) {
	r := c.term
	w := &r.failover
	before, lacked := w.short, w.stalls
	w.short, w.stalls, w.due = map[model.PartitionKey]shortage{}, map[model.PartitionKey]stall{}, 0
	waiting = map[string]int{}
	var n tally
	c.store.Range(func(v *model.TopicView) bool {
		for p, owner := range v.Owners {
			s := v.SetOf(p)
			silent := !w.reachable.leads(owner, s)
			n.add(v, s, owner != "" && silent)
			if s == nil {
				continue
			}
			if !silent && slices.ContainsFunc(s.InSync, w.reachable.replaced) {
				set := s.WithInSync(slices.DeleteFunc(slices.Clone(s.InSync), w.reachable.replaced), v.MinCopiesOf(s))
				change := catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: s.Epoch, Set: set}
				found = append(found, failover{change: change, from: s.Leader, stays: true})
				continue
			}
			if !silent && (len(s.InSync) >= v.MinCopiesOf(s) || w.reachable.count(s.Replicas) < v.MinCopiesOf(s)) {
				continue // the leader is healthy, or another could do no better
			}
			if !silent {
				c.noteStalled(model.PartitionKey{Topic: v.Name, Partition: p}, lacked)
			}
			next, ok := replicaset.FailOver(*s, v.MinCopiesOf(s), mayLead)
			switch key := (model.PartitionKey{Topic: v.Name, Partition: p}); {
			case !ok && silent && w.reachable.noneLeft(s) && mayLead(model.Volume{Node: s.Leader, Instance: w.reachable[s.Leader]}):
				change := catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: s.Epoch, Set: w.reachable.empty(*s)}
				found = append(found, failover{change: change, from: s.Leader, empty: true})
			case !ok && silent:
				waiting[s.Leader]++
			case ok && (silent || w.shortageExpired(before, key, s.Leader, r.elapsed)):
				change := catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: s.Epoch, Set: next}
				found = append(found, failover{change: change, from: s.Leader, silent: silent})
			}
		}
		return len(found) < failoversMax
	})
	maps.DeleteFunc(w.stalled, func(key model.PartitionKey, _ bool) bool { _, lasts := w.stalls[key]; return !lasts })
	c.metrics.set(n)
	w.moving = n.moving
	return found[:min(len(found), failoversMax)], waiting
}

// stall is the timer of a partition that cannot commit although enough of its target members are reachable.
type stall struct {
	until   time.Duration
	backoff clock.Backoff
}

// noteStalled records a stalled partition; a follower's disk may be failing or full. When the timer expires, the
// planner picks other members. Each new attempt gets twice as long, because there may be much data to copy.
func (c *Controller) noteStalled(key model.PartitionKey, before map[model.PartitionKey]stall) {
	w := &c.term.failover
	l, ok := before[key]
	expired := ok && c.term.elapsed >= l.until
	if !ok || expired {
		l.until = c.term.elapsed + l.backoff.Next(stalledAfter, math.MaxInt64)
	}
	if expired {
		w.stalled[key], c.term.planned.done = true, false
	}
	w.stalls[key] = l
	w.dueAt(l.until)
}

// restartStallTimers gives the newly chosen members of stalled partitions their full time to get in sync.
func (w *failoverState) restartStallTimers(wishes []targetChange, now time.Duration) {
	for i := range wishes {
		key := model.PartitionKey{Topic: wishes[i].view.Name, Partition: wishes[i].index}
		if l, ok := w.stalls[key]; ok && w.stalled[key] {
			l.until = now + l.backoff.Delay
			w.stalls[key], w.stalled[key] = l, false
		}
	}
}

// dueAt schedules another scan of the partitions no later than at.
func (w *failoverState) dueAt(at time.Duration) {
	if w.due == 0 || at < w.due {
		w.due = at
	}
}

// shortageExpired records a shortage and reports whether it has lasted long enough to replace the leader.
func (w *failoverState) shortageExpired(before map[model.PartitionKey]shortage, key model.PartitionKey, leader string, now time.Duration) bool {
	s, ok := before[key]
	if !ok || s.leader != leader {
		s.leader, s.until = leader, now+s.backoff.Next(failoverAfter, shortageMax)
	}
	w.short[key] = s
	if now >= s.until {
		return true
	}
	w.dueAt(s.until)
	return false
}

// tookEffect reports whether a proposed change was applied. One change can be out of date and skipped while others in
// the same entry are applied.
func (c *Controller) tookEffect(change *catalog.ReplicaChange) bool {
	v, ok := c.store.Topic(change.Topic)
	if !ok {
		return false
	}
	s := v.SetOf(change.Partition)
	return s != nil && s.Epoch > change.Epoch && s.Leader == change.Set.Leader
}

// reportFailovers logs one line per member that lost leaderships. An unreachable member is logged once per outage.
func (c *Controller) reportFailovers(done []failover, waiting map[string]int) {
	silent, short := map[string]int{}, map[string]int{}
	for _, t := range done {
		if t.empty {
			continue // logged below
		}
		if t.silent {
			silent[t.from]++
		} else {
			short[t.from]++
		}
	}
	for _, t := range done {
		if t.empty {
			c.log.Error("controller: every replica of a partition was lost with its data directory; continuing with the data that its leader has now",
				"component", "audit", "topic", t.change.Topic, "partition", t.change.Partition, "member", t.change.Set.Leader)
		}
	}
	told := c.term.failover.logged
	for _, id := range slices.Sorted(maps.Keys(silent)) {
		if !told[id] {
			c.log.Warn("controller: member is unreachable; its partitions failed over", "member", id, "partitions", silent[id], "waiting", waiting[id],
				"metadata_stands_still", c.term.failover.heard[id].stalled)
		}
		told[id] = true
	}
	for _, id := range slices.Sorted(maps.Keys(short)) {
		c.log.Warn("controller: member had too few in-sync replicas; its partitions failed over", "member", id, "partitions", short[id])
	}
}
