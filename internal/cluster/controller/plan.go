package controller

import (
	"cmp"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// wish is a partition's new Replicas, and why.
type wish struct {
	view     *model.TopicView
	index    int
	replicas []string
	reason   model.MoveReason
}

// part is a partition that has a leader, with its wish as far as it is planned.
type part struct {
	view    *model.TopicView
	topic   int // its place among the topics
	index   int
	set     *model.ReplicaSet // nil: one copy
	led     bool              // its leader answers, with the volume that the record has
	leader  int
	on      []int // the wish, who is to lead first
	planned bool  // that is not the one on record

	relatives []*part // the same partition of its parent and of its children
}

// planner finds out which wishes to change. It is pure: the same hosts and topics make the same
// plan, and a plan that is under way is not changed by the next. Members are numbers here, by
// their place among the hosts.
type planner struct {
	hosts []host // and after them who has copies and is no member
	parts []part // by topic and partition

	sick  map[model.PartitionKey]bool
	held  []int // copies that each host is meant to have
	led   []int // and those of them that are meant to lead
	share []int // held by topic: see of

	left    int  // partitions that may still set out
	crowded bool // more are on their way than may be, as when a member comes back that led many
	out     []wish
}

// plan is which wishes to change so that every partition has its copies on members that
// receive, and these have about as many copies each, and about as many to lead. At most
// underWay partitions are on their way at a time, those that cannot commit first. Of a partition that is
// sick members answer that should have a copy, and do not get one: true has them replaced.
func plan(hosts []host, topics []*model.TopicView, sick map[model.PartitionKey]bool, underWay int) []wish {
	p := planMending(hosts, topics, sick, underWay)
	p.balance()
	return p.out
}

// planMending is the first half of plan: what partitions need.
func planMending(hosts []host, topics []*model.TopicView, sick map[model.PartitionKey]bool, underWay int) *planner {
	p := newPlanner(hosts, topics)
	p.sick = sick
	for i := range p.parts {
		if p.moves(&p.parts[i]) {
			underWay--
		}
	}
	p.left, p.crowded = max(underWay, 0), underWay < 0
	p.mend(true)
	p.mend(false)
	return p
}

// balance is the second half: what members need.
func (p *planner) balance() {
	if p.left > 0 && !slices.ContainsFunc(p.hosts, func(h host) bool { return h.condition == silent }) {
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
	on := make([]int, 0, copies) // of all parts, while there is room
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
			c.on = on[first:len(on):len(on)]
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

// count counts a partition's wish in or out.
func (p *planner) count(c *part, by int) {
	for _, h := range c.on {
		p.held[h] += by
		*p.of(c, h) += by
	}
	p.led[c.on[0]] += by
}

// of is how many copies of a partition's topic a host is meant to have.
func (p *planner) of(c *part, h int) *int { return &p.share[c.topic*len(p.hosts)+h] }

func (p *planner) answers(h int) bool  { return p.hosts[h].condition == well }
func (p *planner) receives(h int) bool { return p.hosts[h].receives() }

func (p *planner) answering(hosts []int) (n int) {
	for _, h := range hosts {
		n += one(p.answers(h))
	}
	return n
}

// moves reports whether a partition is on its way: not when all that is missing is dead, leaves, or refuses copies or the lead.
func (p *planner) moves(c *part) bool {
	if c.set == nil || c.set.Settled() || !c.led {
		return false
	}
	missing := 0
	for _, h := range c.on {
		if _, ok := model.VolumeOf(c.set.InSync, p.hosts[h].id); !ok {
			if p.receives(h) && !p.hosts[h].refuses {
				return true
			}
			missing++
		}
	}
	return missing == 0 && (c.on[0] == c.leader || !p.hosts[c.on[0]].refuses)
}

// free reports whether a partition may move for the sake of balance.
func (p *planner) free(c *part) bool {
	return !c.planned && c.led && p.answering(c.on) == len(c.on) && (c.set == nil || c.set.Settled() && !c.set.Pinned)
}

// short reports whether the partition can commit nothing.
func (c *part) short() bool { return c.set != nil && len(c.set.InSync) < c.view.MinCopiesOf(c.set) }

// lacks reports whether a member has no copy in sync.
func (c *part) lacks(id string) bool {
	if c.set == nil {
		return false
	}
	_, ok := model.VolumeOf(c.set.InSync, id)
	return !ok
}

// wish is a partition's new wish.
func (p *planner) wish(c *part, on []int, reason model.MoveReason) {
	p.count(c, -1)
	c.on, c.planned = on, true
	p.count(c, 1)
	replicas := make([]string, len(on))
	for i, h := range on {
		replicas[i] = p.hosts[h].id
	}
	p.out = append(p.out, wish{c.view, c.index, replicas, reason})
}

// mend has partitions get the copies they are meant to have: those that can commit nothing, or
// the others. What nobody leads now is left alone: its messages are on the silent member's disk,
// or another copy takes over first.
func (p *planner) mend(short bool) {
	for i := range p.parts {
		c := &p.parts[i]
		if c.short() != short || !short && p.asWanted(c) || !c.led {
			continue
		}
		on, reason := p.mended(c)
		switch {
		case slices.Equal(on, c.on):
			continue
		case p.moves(c) && !p.crowded: // it is counted already
		case short: // others that never arrive must not hold up what commits nothing
			p.left = max(p.left-1, 0)
		case p.left == 0:
			continue
		default:
			p.left--
		}
		p.wish(c, on, reason)
	}
}

// asWanted reports whether nothing can be wrong with a partition's wish, which is so of nearly
// all at nearly all times.
func (p *planner) asWanted(c *part) bool {
	for _, h := range c.on {
		if !p.receives(h) || p.isStuck(c, h) {
			return false
		}
	}
	return len(c.on) == c.view.Copies()
}

// mended is the nearest wish that has as many copies as the topic wants, each on a member that
// may keep it. Whoever cannot be replaced stays: fewer copies than before are no improvement.
func (p *planner) mended(c *part) (on []int, reason model.MoveReason) {
	on = slices.Clone(c.on)
	holders := p.holders(c)
	want := c.view.Copies()
	for len(on) > want {
		on = p.without(c, on, holders)
		reason = model.MoveReplicas
	}
	leaderGoes := c.led && (!slices.Contains(on, c.leader) || p.hosts[c.leader].draining)
	copyGoes := slices.ContainsFunc(p.hosts, func(h host) bool { return h.draining && c.set != nil && !c.lacks(h.id) })
	urgent := c.short() || leaderGoes || copyGoes || slices.ContainsFunc(holders, func(h int) bool { return !slices.Contains(on, h) })
	replace, sick := p.sick[model.PartitionKey{Topic: c.view.Name, Partition: c.index}]
	for i, h := range on {
		if p.stays(h, urgent) && !p.holdsUp(c, on, h) && !(replace && c.lacks(p.hosts[h].id)) {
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
	if c.short() && !sick { // who has the messages already is there soonest
		for _, h := range holders {
			i := slices.IndexFunc(on, func(other int) bool { return !slices.Contains(holders, other) })
			if i >= 0 && !slices.Contains(on, h) {
				on[i], reason = h, model.MoveRepair
			}
		}
	}
	if on[0] != c.on[0] {
		preferred(on, p.bestLeader(c, on))
	}
	return on, reason
}

// holdsUp reports whether commits wait for a silent member, which is replaced at once then (RS-13).
// Only an eligible one is: it stays on record, and keeps its copy, until the set is back.
func (p *planner) holdsUp(c *part, on []int, h int) bool {
	if !c.short() || p.answers(h) {
		return false
	}
	_, eligible := model.VolumeOf(c.set.Eligible, p.hosts[h].id)
	return eligible && p.answering(on) < c.view.MinCopiesOf(c.set)
}

// holders are the members that receive and have every committed message of a partition.
func (p *planner) holders(c *part) (hosts []int) {
	if c.set == nil {
		return c.on
	}
	for _, v := range slices.Concat(c.set.InSync, c.set.Eligible) {
		h := slices.IndexFunc(p.hosts, func(h host) bool { return h.id == v.Node && h.volume == v.Instance })
		if h >= 0 && p.receives(h) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// stays reports whether a member may keep its copy. One that is dead may come back with it, and
// is waited for, unless that is urgent: nothing can be committed, or it was to get one whose
// holder is still there, or a member that leaves has to keep its copy until all others are in sync.
func (p *planner) stays(h int, urgent bool) bool {
	is := p.hosts[h].condition
	return !p.hosts[h].draining && (is < dead || is == dead && !urgent)
}

// best is the member that should get a copy next, -1 when there is none: one that has it already,
// that refuses none, away from its relatives if it is the only copy, in a zone of its own, with the fewest
// copies, the fewest of the topic, and away from its relatives.
func (p *planner) best(c *part, on, holders []int) (best int) {
	var least [7]int
	best = -1
	for h := range p.hosts {
		if !p.receives(h) || slices.Contains(on, h) {
			continue
		}
		near := c.nearRelatives(h)
		cost := [...]int{one(!slices.Contains(holders, h)), one(p.hosts[h].refuses), near * one(c.view.Copies() == 1), p.clashes(on, h), p.held[h], *p.of(c, h), near}
		if best < 0 || slices.Compare(cost[:], least[:]) < 0 {
			best, least = h, cost
		}
	}
	return best
}

// clashes is how many of some members share a zone with another.
func (p *planner) clashes(on []int, with int) (n int) {
	zone := p.hosts[with].zone
	for _, h := range on {
		n += one(zone != "" && h != with && p.hosts[h].zone == zone)
	}
	return n
}

// without is a wish without the one that is missed least: who may not keep it, who has no
// messages yet, who leads a relative, who holds most; the last of those.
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

// bestLeader is which of some members should lead a partition: one that receives, that refuses nothing, that leads
// none of its relatives, and that is to lead the fewest partitions.
func (p *planner) bestLeader(c *part, on []int) int {
	return slices.MinFunc(on, func(a, b int) int {
		return cmp.Or(one(!p.receives(a))-one(!p.receives(b)), one(p.hosts[a].refuses)-one(p.hosts[b].refuses),
			c.nearRelatives(a)-c.nearRelatives(b), p.led[a]-p.led[b])
	})
}

// preferred puts a member first, and leaves the others in their order.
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
