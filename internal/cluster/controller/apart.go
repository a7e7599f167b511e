package controller

import "slices"

// A child's partition is kept off the member that leads the parent's partition of the same index, so that the loss of
// one disk does not take both (RS-14b). Either of the two may be the one that moves.

// linkRelatives tells each partition of a child and of its parent about the other.
func (p *planner) linkRelatives() {
	byTopic := map[string][]part{} // each is a stretch of p.parts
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

// nearRelatives is 0 if a member neither leads a relative of the partition nor is meant to. A relative that stays
// on the member counts for more than one that is on its way elsewhere.
func (c *part) nearRelatives(h int) (n int) {
	for _, r := range c.relatives {
		n += 2*one(r.on[0] == h) + one(r.leader == h)
	}
	return n
}
