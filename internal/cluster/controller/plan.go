package controller

import (
	"cmp"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// targetChange is a partition's new target replica set (ReplicaSet.Replicas) and the reason for it.
type targetChange struct {
	view     *model.TopicView
	index    int
	replicas []string
	reason   model.MoveReason
}

// part is the planner's view of an assigned partition, with its target replica set as planned so far.
type part struct {
	view    *model.TopicView
	topic   int // index of the topic, in order of names
	index   int
	set     *model.ReplicaSet // nil for a single replica without a replica set record
	led     bool              // the leader is reachable and has the recorded volume
	leader  int
	target  []int // target replica set, preferred leader first
	planned bool  // target differs from the recorded one

	relatives []*part // the partitions with the same index in the parent and child topics
}

// planner decides which target replica sets to change. It is pure: the same hosts and topics give the same plan, and
// the next plan does not change one that is in progress. Members are identified by their index in hosts.
type planner struct {
	hosts []host // the members, followed by non-members that still have replicas
	parts []part // by topic and partition

	stalled map[model.PartitionKey]bool
	held    []int // per host: replicas that it is meant to hold
	led     []int // per host: partitions of which it is the preferred leader
	share   []int // held, by topic; see topicShare

	left    int  // moves that may still start
	crowded bool // more moves are in progress than allowed, as when a member that led many returns
	out     []targetChange
}

// plan returns the target changes that put every partition's replicas on members that accept replicas, and that
// balance replicas and leaders across those members. At most underWay partitions move at a time, and those that
// cannot commit go first. sick lists the stalled partitions, in which reachable members should have a replica but do
// not get in sync; the value true means that those members are to be replaced.
func plan(hosts []host, topics []*model.TopicView, sick map[model.PartitionKey]bool, underWay int) []targetChange {
	p := planRepairs(hosts, topics, sick, underWay)
	p.balance()
	return p.out
}

// planRepairs is the first half of plan: it repairs each partition's replica set.
func planRepairs(hosts []host, topics []*model.TopicView, sick map[model.PartitionKey]bool, underWay int) *planner {
	p := newPlanner(hosts, topics)
	p.stalled = sick
	for i := range p.parts {
		if p.moving(&p.parts[i]) {
			underWay--
		}
	}
	p.left, p.crowded = max(underWay, 0), underWay < 0
	p.repair(true)
	p.repair(false)
	return p
}

// balance is the second half of plan: it evens out the load of the members.
func (p *planner) balance() {
	if p.left > 0 && !slices.ContainsFunc(p.hosts, func(h host) bool { return h.condition == unreachable }) {
		p.spreadZones()
		p.balanceCopies()
		p.balanceLeaders()
	}
}

func newPlanner(hosts []host, topics []*model.TopicView) *planner {
	p := &planner{hosts: slices.Clone(hosts)}
	places := make(map[string]int, len(hosts))
	for h := range hosts {
		places[hosts[h].id] = h
	}
	place := func(id string) int {
		h, ok := places[id]
		if !ok {
			h = len(p.hosts)
			p.hosts, places[id] = append(p.hosts, host{id: id, condition: lost}), h
		}
		return h
	}
	topics = slices.SortedFunc(slices.Values(topics), func(a, b *model.TopicView) int { return cmp.Compare(a.Name, b.Name) })
	partitions, copies := 0, 0
	for _, v := range topics {
		partitions, copies = partitions+len(v.Owners), copies+len(v.Owners)*v.Copies()
	}
	p.parts = make([]part, 0, partitions)
	on := make([]int, 0, copies) // backing array for the targets of all parts, while it has room
	for t, v := range topics {
		for i, owner := range v.Owners {
			if owner == "" {
				continue
			}
			c, first := part{view: v, topic: t, index: i, set: v.SetOf(i), leader: place(owner)}, len(on)
			c.led = p.answers(c.leader)
			if c.set == nil {
				on = append(on, c.leader)
			} else {
				c.led = c.led && c.set.LedBy(model.Volume{Node: owner, Instance: p.hosts[c.leader].volume})
				for _, id := range c.set.Replicas {
					on = append(on, place(id))
				}
			}
			c.target = on[first:len(on):len(on)]
			p.parts = append(p.parts, c)
		}
	}
	p.held, p.led, p.share = make([]int, len(p.hosts)), make([]int, len(p.hosts)), make([]int, len(p.hosts)*len(topics))
	for i := range p.parts {
		p.count(&p.parts[i], 1)
	}
	p.linkRelatives()
	return p
}

// count adds a partition's target to the per-host counts (by = 1) or removes it (by = -1).
func (p *planner) count(c *part, by int) {
	for _, h := range c.target {
		p.held[h] += by
		*p.topicShare(c, h) += by
	}
	p.led[c.target[0]] += by
}

// topicShare points to the number of replicas of a partition's topic that a host is meant to hold.
func (p *planner) topicShare(c *part, h int) *int { return &p.share[c.topic*len(p.hosts)+h] }

func (p *planner) answers(h int) bool  { return p.hosts[h].condition == healthy }
func (p *planner) receives(h int) bool { return p.hosts[h].receives() }

func (p *planner) answering(hosts []int) (n int) {
	for _, h := range hosts {
		n += one(p.answers(h))
	}
	return n
}

// moving reports whether a partition has a move in progress. A move does not count if every member that it waits for
// is unreachable, is draining, or recently failed to take a replica or the leadership.
func (p *planner) moving(c *part) bool {
	if c.set == nil || c.set.Settled() || !c.led {
		return false
	}
	missing := 0
	for _, h := range c.target {
		if _, ok := model.VolumeOf(c.set.InSync, p.hosts[h].id); !ok {
			if p.receives(h) && !p.hosts[h].recentlyStuck {
				return true
			}
			missing++
		}
	}
	return missing == 0 && (c.target[0] == c.leader || !p.hosts[c.target[0]].recentlyStuck)
}

// movable reports whether a partition may be moved for rebalancing.
func (p *planner) movable(c *part) bool {
	return !c.planned && c.led && p.answering(c.target) == len(c.target) && (c.set == nil || c.set.Settled() && !c.set.Pinned)
}

// belowMinInSync reports whether the partition has too few in-sync replicas to commit.
func (c *part) belowMinInSync() bool {
	return c.set != nil && len(c.set.InSync) < c.view.MinCopiesOf(c.set)
}

// lacks reports whether a member has no in-sync replica of the partition.
func (c *part) lacks(id string) bool {
	if c.set == nil {
		return false
	}
	_, ok := model.VolumeOf(c.set.InSync, id)
	return !ok
}

// setTarget records a partition's new target replica set.
func (p *planner) setTarget(c *part, on []int, reason model.MoveReason) {
	p.count(c, -1)
	c.target, c.planned = on, true
	p.count(c, 1)
	replicas := make([]string, len(on))
	for i, h := range on {
		replicas[i] = p.hosts[h].id
	}
	p.out = append(p.out, targetChange{c.view, c.index, replicas, reason})
}

// repair fixes the targets of the partitions that cannot commit (short is true) or of the others. It skips a
// partition without a reachable leader: either its messages are on that member's disk, or a failover comes first.
func (p *planner) repair(short bool) {
	for i := range p.parts {
		c := &p.parts[i]
		if c.belowMinInSync() != short || !short && p.asWanted(c) || !c.led {
			continue
		}
		on, reason := p.repairedTarget(c)
		switch {
		case slices.Equal(on, c.target):
			continue
		case p.moving(c) && !p.crowded: // already counted as moving
		case short: // moves that never finish must not block a partition that cannot commit
			p.left = max(p.left-1, 0)
		case p.left == 0:
			continue
		default:
			p.left--
		}
		p.setTarget(c, on, reason)
	}
}

// asWanted reports whether a partition's target needs no repair, which is the common case.
func (p *planner) asWanted(c *part) bool {
	unfit := func(h int) bool { return !p.receives(h) || p.isStuck(c, h) }
	return len(c.target) == c.view.Copies() && !slices.ContainsFunc(c.target, unfit)
}

// repairedTarget returns the closest target that has as many replicas as the topic wants, each on a member that may
// keep it. A member that cannot be replaced stays, because fewer replicas would be no improvement.
func (p *planner) repairedTarget(c *part) (on []int, reason model.MoveReason) {
	on = slices.Clone(c.target)
	holders := p.holders(c)
	want := c.view.Copies()
	for len(on) > want {
		on = p.without(c, on, holders)
		reason = model.MoveReplicas
	}
	leaderGoes := c.led && (!slices.Contains(on, c.leader) || p.hosts[c.leader].draining)
	copyGoes := slices.ContainsFunc(p.hosts, func(h host) bool { return h.draining && c.set != nil && !c.lacks(h.id) })
	urgent := c.belowMinInSync() || leaderGoes || copyGoes || slices.ContainsFunc(holders, func(h int) bool { return !slices.Contains(on, h) })
	replace, sick := p.stalled[model.PartitionKey{Topic: c.view.Name, Partition: c.index}]
	for i, h := range on {
		if p.stays(h, urgent) && !p.blocksCommits(c, on, h) && !(replace && c.lacks(p.hosts[h].id)) {
			continue
		}
		if to := p.best(c, on, holders); to >= 0 {
			on[i], reason = to, model.MoveRepair
			if p.hosts[h].draining {
				reason = model.MoveDrain
			}
		}
	}
	if p.unstick(c, on, holders) {
		reason = cmp.Or(reason, model.MoveRepair)
	}
	for len(on) < want {
		to := p.best(c, on, holders)
		if to < 0 {
			break
		}
		on, reason = append(on, to), cmp.Or(reason, model.MoveReplicas)
	}
	if c.belowMinInSync() && !sick { // a member that already has the messages gets in sync soonest
		for _, h := range holders {
			i := slices.IndexFunc(on, func(other int) bool { return !slices.Contains(holders, other) })
			if i >= 0 && !slices.Contains(on, h) {
				on[i], reason = h, model.MoveRepair
			}
		}
	}
	if on[0] != c.target[0] {
		preferred(on, p.bestLeader(c, on))
	}
	return on, reason
}

// blocksCommits reports whether commits wait for an unreachable member, which is then replaced at once (RS-13). This
// applies only to an eligible member, which stays on record and keeps its replica until the set has recovered.
func (p *planner) blocksCommits(c *part, on []int, h int) bool {
	if !c.belowMinInSync() || p.answers(h) {
		return false
	}
	_, eligible := model.VolumeOf(c.set.Eligible, p.hosts[h].id)
	return eligible && p.answering(on) < c.view.MinCopiesOf(c.set)
}

// holders returns the members that accept replicas and have every committed message of a partition.
func (p *planner) holders(c *part) (hosts []int) {
	if c.set == nil {
		return c.target
	}
	for _, v := range slices.Concat(c.set.InSync, c.set.Eligible) {
		h := slices.IndexFunc(p.hosts, func(h host) bool { return h.id == v.Node && h.volume == v.Instance })
		if h >= 0 && p.receives(h) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// stays reports whether a member may keep its replica. A dead member may return with its data, so the planner waits
// for it unless the repair is urgent: the partition cannot commit, the member was the destination of a move whose
// source is still there, or a draining member must keep its replica until all others are in sync.
func (p *planner) stays(h int, urgent bool) bool {
	is := p.hosts[h].condition
	return !p.hosts[h].draining && (is < dead || is == dead && !urgent)
}

// best returns the member that should get the next replica, or -1 if there is none. In order, it prefers a member
// that already has the data, had no stuck replica recently, leads no relative (for a single replica), is in a zone of
// its own, has the fewest replicas, has the fewest replicas of this topic, and leads no relative.
func (p *planner) best(c *part, on, holders []int) (best int) {
	var least [7]int
	best = -1
	for h := range p.hosts {
		if !p.receives(h) || slices.Contains(on, h) {
			continue
		}
		near := c.nearRelatives(h)
		cost := [...]int{one(!slices.Contains(holders, h)), one(p.hosts[h].recentlyStuck), near * one(c.view.Copies() == 1), p.clashes(on, h), p.held[h], *p.topicShare(c, h), near}
		if best < 0 || slices.Compare(cost[:], least[:]) < 0 {
			best, least = h, cost
		}
	}
	return best
}

// clashes counts the other members of on that are in the same zone as member with.
func (p *planner) clashes(on []int, with int) (n int) {
	zone := p.hosts[with].zone
	for _, h := range on {
		n += one(zone != "" && h != with && p.hosts[h].zone == zone)
	}
	return n
}

// without removes the least useful member from a target. In order, it prefers a member that may not keep its replica,
// has no messages yet, leads a relative, and holds the most replicas. Ties go to the last member.
func (p *planner) without(c *part, on, holders []int) []int {
	out, most := 0, [4]int{}
	for i, h := range on {
		gain := [...]int{one(!p.stays(h, true)), one(!slices.Contains(holders, h) && h != c.leader), c.nearRelatives(h), p.held[h]}
		if i == 0 || slices.Compare(gain[:], most[:]) >= 0 {
			out, most = i, gain
		}
	}
	return slices.Delete(on, out, out+1)
}

// bestLeader picks a partition's preferred leader from on. In order, it prefers a member that accepts replicas, had
// no stuck replica recently, leads no relative, and is to lead the fewest partitions.
func (p *planner) bestLeader(c *part, on []int) int {
	return slices.MinFunc(on, func(a, b int) int {
		return cmp.Or(one(!p.receives(a))-one(!p.receives(b)), one(p.hosts[a].recentlyStuck)-one(p.hosts[b].recentlyStuck),
			c.nearRelatives(a)-c.nearRelatives(b), p.led[a]-p.led[b])
	})
}

// preferred moves a member to the front of a target and keeps the order of the others.
func preferred(on []int, first int) {
	i := slices.Index(on, first)
	copy(on[1:i+1], on[:i])
	on[0] = first
}

func one(yes bool) int {
	if yes {
		return 1
	}
	return 0
}
