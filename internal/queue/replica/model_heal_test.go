//go:build !race

package replica

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// trouble is what does not end: a node that is dead, or cut off from the others and not from the
// metastore. nodes is nobody.
type trouble struct{ dead, cut int }

func (t trouble) reaches(a, b int) bool {
	return a != t.dead && b != t.dead && a != t.cut && b != t.cut
}

// healed goes on from w, and nothing more fails than one node: does the partition get a leader
// that commits, if one that may lead is there, and the set become as wished, if all nodes are?
func (m *machine) healed(w world, random *rand.Rand) string {
	w.late = [lateMax]request{}
	if random.IntN(2) == 0 {
		w.flight = [flightMax]proposal{} // lost, and nobody knows
	}
	t := trouble{nodes, nodes}
	switch k := random.IntN(2*nodes + 1); {
	case k < nodes:
		t.dead = k
	case k < 2*nodes:
		t.cut = k - nodes
	}
	m.trouble = &t
	defer func() { m.trouble = nil }()
	for range 300 {
		if t.dead < nodes { // it learns everything when it starts again
			n := &w.members[t.dead]
			n.epoch, n.heard, n.stint = w.newest, 0, stint{}
			w.tidy()
		}
		if m.isWell(&w, t) {
			return ""
		}
		next := slices.DeleteFunc(m.next(&w), func(s step) bool { return !m.heals(&w, &s, t) })
		if len(next) == 0 {
			return m.ill("nothing more happens", &w, t)
		}
		w = next[random.IntN(len(next))].world
	}
	return m.ill("it does not become well", &w, t)
}

func (m *machine) ill(how string, w *world, t trouble) string {
	set := &m.sets[w.sets[w.newest]]
	return fmt.Sprintf("%s with %+v: %s leads of %06b, eligible %06b, wish %v; %+v", how, t, set.Leader, set.inSync, set.eligible, set.Replicas, w.members)
}

// isWell reports whether the partition is served as well as it can be.
func (m *machine) isWell(w *world, t trouble) bool {
	set := &m.sets[w.sets[w.newest]]
	able, alive := 0, 0
	for i, n := range w.members {
		if i == t.dead || i == t.cut {
			continue
		}
		able += int((set.inSync | set.eligible) >> n.volume & 1)
		if slices.Contains(set.Replicas, names[i]) {
			alive++
		}
	}
	if able == 0 || alive < m.mins[0] {
		return true // as well as can be
	}
	l := &w.members[set.Leader[0]-'a']
	return l.stint.leads && l.epoch == w.newest && l.committed == l.log.end() && m.leadOf(w, l, m.mins[0]).Commits() &&
		(t != trouble{nodes, nodes} || set.Settled())
}

// heals reports whether a step happens while nodes are in trouble: what can, and what is due.
func (m *machine) heals(w *world, s *step, t trouble) bool {
	a, b := int(s.a), int(s.b)
	switch s.deed {
	case syncs, commits, sees, proposes, handsOver:
		return a != t.dead
	case applies:
		return true
	case takes:
		return t.reaches(a, b)
	case takesOver: // RS-7
		set := &m.sets[w.sets[w.newest]]
		l := int(set.Leader[0] - 'a')
		silent := l == t.dead || !set.LedBy(volumeOf(w.members[l].volume)) || l == t.cut && len(set.InSync) < m.mins[0]
		return silent && a != t.dead && a != t.cut
	}
	return false
}
