package controller

import "slices"

// Anti-affinity: a child topic's partition is kept off the member that leads the parent's partition of the same
// index, so that losing one disk does not lose both (RS-14b). The planner may move either partition.

// linkRelatives links each partition of a child topic with the parent's partition of the same index, both ways.
func (p *planner) linkRelatives() {
	byTopic := map[string][]part{} // each value is a subslice of p.parts
	for first, i := 0, 1; i <= len(p.parts); i++ {
		if i == len(p.parts) || p.parts[i].topic != p.parts[first].topic {
			byTopic[p.parts[first].view.Name], first = p.parts[first:i], i
		}
	}
	for i := range p.parts {
		child := &p.parts[i]
		parents := byTopic[child.view.Parent]
		if at, ok := slices.BinarySearchFunc(parents, child.index, func(c part, index int) int { return c.index - index }); ok {
			parent := &parents[at]
			child.relatives, parent.relatives = append(child.relatives, parent), append(parent.relatives, child)
		}
	}
}

// nearRelatives scores how much host h conflicts with the partition's relatives. The score is 0 if h neither leads a
// relative nor is its preferred leader. A relative that stays on h counts more than one that is moving away.
func (c *part) nearRelatives(h int) (n int) {
	for _, r := range c.relatives {
		n += 2*one(r.target[0] == h) + one(r.leader == h)
	}
	return n
}
