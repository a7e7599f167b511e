package controller

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// spreadZones moves replicas that share a zone to zones with fewer replicas of the partition.
func (p *planner) spreadZones() {
	for i := range p.parts {
		c := &p.parts[i]
		if len(c.target) < 2 || !slices.ContainsFunc(c.target, func(h int) bool { return p.clashes(c.target, h) > 0 }) || !p.movable(c) {
			continue
		}
		for at, from := range c.target {
			to := p.best(c, c.target, nil)
			if to < 0 || p.hosts[to].recentlyStuck || p.clashes(c.target, to) >= p.clashes(c.target, from) || at == 0 && c.nearRelatives(to) > 0 {
				continue
			}
			if !p.startMove(c, at, to) {
				return
			}
			break
		}
	}
}

// startMove plans a rebalancing move of one replica. It returns false if no more moves may start.
func (p *planner) startMove(c *part, at, to int) bool {
	on := slices.Clone(c.target)
	on[at] = to
	return p.change(c, on)
}

func (p *planner) change(c *part, on []int) bool {
	if p.left == 0 {
		return false
	}
	p.left--
	p.setTarget(c, on, model.MoveRebalance)
	return true
}

// balanceCopies moves one replica at a time from the fullest member to the emptiest, until they differ by at most
// one. This avoids needless moves. A replica that is already moving counts at its destination.
func (p *planner) balanceCopies() {
	for {
		c, at, to := p.unbalanced()
		if c == nil || !p.startMove(c, at, to) {
			return
		}
	}
}

// uneven reports whether some member's share exceeds that of a member that accepts replicas by two or more.
func (p *planner) uneven(shares []int) bool {
	low := len(p.parts)
	for h, n := range shares {
		if p.receives(h) {
			low = min(low, n)
		}
	}
	return slices.Max(shares) >= low+2
}

// unbalanced returns the replica to move next and its destination, or nil if the cluster is balanced. Between the
// same two members it prefers a replica that moves away from a relative, then one whose topic has the fewest replicas
// at the destination, then one that evens out leadership.
func (p *planner) unbalanced() (c *part, at, to int) {
	if len(p.hosts) == 0 || !p.uneven(p.held) {
		return nil, 0, 0
	}
	var least [4]int
	for i := range p.parts {
		part := &p.parts[i]
		free := false
		for a, from := range part.target {
			for h := range p.hosts {
				if p.held[from]-p.held[h] < max(2, -least[0]) || !p.mayReplace(part, from, h) {
					continue
				}
				if free = free || p.movable(part); !free {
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

// mayReplace reports whether a replica may move from one host to another.
func (p *planner) mayReplace(c *part, from, to int) bool {
	if !p.receives(to) || p.hosts[to].recentlyStuck || slices.Contains(c.target, to) || from == c.target[0] && c.nearRelatives(to) > 0 {
		return false
	}
	same := p.hosts[to].zone != "" && p.hosts[to].zone == p.hosts[from].zone
	return p.clashes(c.target, to)-one(same) <= p.clashes(c.target, from)
}

// cost ranks a possible move. Lower is better.
func (p *planner) cost(c *part, at, from, to int) [4]int {
	leads, leaves := 0, 0
	if at == 0 {
		leads, leaves = p.led[to]-p.led[from]+1, one(c.nearRelatives(from) > 0)
	}
	return [4]int{p.held[to] - p.held[from], -leaves, *p.topicShare(c, to) - *p.topicShare(c, from), leads}
}

// balanceLeaders changes preferred leaders, which moves no messages. It shifts leadership from the member that leads
// the most partitions to the one that leads the fewest, through other members if the two share no partition.
func (p *planner) balanceLeaders() {
	for {
		path := p.leadPath()
		if path == nil {
			return
		}
		for _, step := range path {
			on := slices.Clone(step.part.target)
			preferred(on, step.to)
			if !p.change(step.part, on) {
				return
			}
		}
	}
}

// leaderTransfer is a partition together with another of its replicas that could lead it.
type leaderTransfer struct {
	part *part
	to   int
}

// leadPath returns a chain of transfers that shifts one leadership from a member to another that leads at least two
// fewer partitions, or nil if there is none. It picks the shortest chain from the member that leads the most.
func (p *planner) leadPath() []leaderTransfer {
	n := len(p.hosts)
	if n == 0 || !p.uneven(p.led) {
		return nil
	}
	steps := make([]*part, n*n) // at a*n+b: a partition that a leads and b has a replica of
	for i := range p.parts {
		c := &p.parts[i]
		for _, h := range c.target[1:] {
			if s := &steps[c.target[0]*n+h]; *s == nil && p.receives(h) && !p.hosts[h].recentlyStuck && c.nearRelatives(h) == 0 && p.movable(c) {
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
		if path := p.pathFrom(from, steps); path != nil {
			return path
		}
	}
	return nil
}

// pathFrom searches breadth-first for a chain of transfers from one member. No partition appears twice in a chain,
// because each step is a partition of a different leader.
func (p *planner) pathFrom(from int, steps []*part) (path []leaderTransfer) {
	n := len(p.hosts)
	before := slices.Repeat([]int{-1}, n)
	before[from] = from
	for queue := []int{from}; len(queue) > 0; queue = queue[1:] {
		at := queue[0]
		if p.led[from]-p.led[at] >= 2 {
			for ; at != from; at = before[at] {
				path = append(path, leaderTransfer{steps[before[at]*n+at], at})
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
