package controller

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// spreadZones moves copies that share a zone to zones that have none.
func (p *planner) spreadZones() {
	for i := range p.parts {
		c := &p.parts[i]
		if len(c.on) < 2 || !slices.ContainsFunc(c.on, func(h int) bool { return p.clashes(c.on, h) > 0 }) || !p.free(c) {
			continue
		}
		for at, from := range c.on {
			to := p.best(c, c.on, nil)
			if to < 0 || p.hosts[to].refuses || p.clashes(c.on, to) >= p.clashes(c.on, from) || at == 0 && c.nearRelatives(to) > 0 {
				continue
			}
			if !p.setOut(c, at, to) {
				return
			}
			break
		}
	}
}

// setOut has a copy move for the sake of balance; false when no more may.
func (p *planner) setOut(c *part, at, to int) bool {
	on := slices.Clone(c.on)
	on[at] = to
	return p.change(c, on)
}

func (p *planner) change(c *part, on []int) bool {
	if p.left == 0 {
		return false
	}
	p.left--
	p.wish(c, on, model.MoveRebalance)
	return true
}

// balanceCopies moves one copy at a time from who has most to who has fewest, until they differ
// by one: so nothing moves that need not, and what is on its way counts where it goes.
func (p *planner) balanceCopies() {
	for {
		c, at, to := p.unbalanced()
		if c == nil || !p.setOut(c, at, to) {
			return
		}
	}
}

// uneven reports whether some member has at least two more than one that receives.
func (p *planner) uneven(shares []int) bool {
	low := len(p.parts)
	for h, n := range shares {
		if p.receives(h) {
			low = min(low, n)
		}
	}
	return slices.Max(shares) >= low+2
}

// unbalanced is the copy to move next, and where to; nil when all is even. Of those between the
// same two members it is one that leaves a relative, whose topic has fewest there, and that
// evens out who leads.
func (p *planner) unbalanced() (c *part, at, to int) {
	if len(p.hosts) == 0 || !p.uneven(p.held) {
		return nil, 0, 0
	}
	var least [4]int
	for i := range p.parts {
		part := &p.parts[i]
		free := false
		for a, from := range part.on {
			for h := range p.hosts {
				if p.held[from]-p.held[h] < max(2, -least[0]) || !p.mayReplace(part, from, h) {
					continue
				}
				if free = free || p.free(part); !free {
					continue
				}
				cost := p.cost(part, a, from, h)
				if c == nil || slices.Compare(cost[:], least[:]) < 0 {
					c, at, to, least = part, a, h, cost
				}
			}
		}
	}
	return c, at, to
}

// mayReplace reports whether a copy may go from one host to another.
func (p *planner) mayReplace(c *part, from, to int) bool {
	if !p.receives(to) || p.hosts[to].refuses || slices.Contains(c.on, to) || from == c.on[0] && c.nearRelatives(to) > 0 {
		return false
	}
	same := p.hosts[to].zone != "" && p.hosts[to].zone == p.hosts[from].zone
	return p.clashes(c.on, to)-one(same) <= p.clashes(c.on, from)
}

// cost orders the copies that could move: the less, the better.
func (p *planner) cost(c *part, at, from, to int) [4]int {
	leads, leaves := 0, 0
	if at == 0 {
		leads, leaves = p.led[to]-p.led[from]+1, one(c.nearRelatives(from) > 0)
	}
	return [4]int{p.held[to] - p.held[from], -leaves, *p.of(c, to) - *p.of(c, from), leads}
}

// balanceLeaders changes who is preferred as the leader, which moves no messages: from who
// leads most to who leads fewest, by way of others where these two share no partition.
func (p *planner) balanceLeaders() {
	for {
		path := p.leadPath()
		if path == nil {
			return
		}
		for _, step := range path {
			on := slices.Clone(step.part.on)
			preferred(on, step.to)
			if !p.change(step.part, on) {
				return
			}
		}
	}
}

// handOver is a partition that another of its members could lead.
type handOver struct {
	part *part
	to   int
}

// leadPath are the hand-overs that take one partition to lead from a member to another that has
// at least two fewer; nil when there are none. It is the shortest such way from who leads most.
func (p *planner) leadPath() []handOver {
	n := len(p.hosts)
	if n == 0 || !p.uneven(p.led) {
		return nil
	}
	steps := make([]*part, n*n) // one that a leads and b has, at a*n+b
	for i := range p.parts {
		c := &p.parts[i]
		for _, h := range c.on[1:] {
			if s := &steps[c.on[0]*n+h]; *s == nil && p.receives(h) && !p.hosts[h].refuses && c.nearRelatives(h) == 0 && p.free(c) {
				*s = c
			}
		}
	}
	order := make([]int, n)
	for h := range order {
		order[h] = h
	}
	slices.SortStableFunc(order, func(a, b int) int { return p.led[b] - p.led[a] })
	for _, from := range order {
		if path := p.wayFrom(from, steps); path != nil {
			return path
		}
	}
	return nil
}

// wayFrom searches the ways from one member, the shortest first. No partition is on a way twice:
// each step is one that another member leads.
func (p *planner) wayFrom(from int, steps []*part) (path []handOver) {
	n := len(p.hosts)
	before := slices.Repeat([]int{-1}, n)
	before[from] = from
	for queue := []int{from}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		if p.led[from]-p.led[at] >= 2 {
			for ; at != from; at = before[at] {
				path = append(path, handOver{steps[before[at]*n+at], at})
			}
			return path
		}
		for to := range n {
			if steps[at*n+to] != nil && before[to] < 0 {
				before[to] = at
				queue = append(queue, to)
			}
		}
	}
	return nil
}
