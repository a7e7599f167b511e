package controller

import (
	"math/rand/v2"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// receiver is a member that may take copies.
type receiver struct {
	id, zone string
	held     int // partitions it holds a copy of, with what is dealt here
}

// hosts are the receivers among the members.
func hosts(members []model.Member, held func(id string) int) []receiver {
	var out []receiver
	for i := range members {
		if m := &members[i]; m.Receives() {
			out = append(out, receiver{m.ID, m.Zone, held(m.ID)})
		}
	}
	return out
}

// spread names the members that hold each partition's copies, its owner first (RS-14). A
// member whose zone has no copy of the partition comes before one whose zone has, then one
// that holds fewer before one that holds more. The order of those behind the owner is
// drawn: it says who leads next, and so every other member takes over some of what a dead one led.
func spread(owners []string, copies int, hosts []receiver) [][]string {
	out := make([][]string, len(owners))
	if copies == 1 {
		for p := range owners {
			out[p] = owners[p : p+1 : p+1]
		}
		return out
	}
	at := make(map[string]int, len(hosts))
	for i := range hosts {
		at[hosts[i].id] = i
	}
	for _, id := range owners {
		hosts[at[id]].held++
	}
	for p, id := range owners {
		taken := []*receiver{&hosts[at[id]]}
		for len(taken) < copies {
			next := nextHost(hosts, taken)
			next.held++
			taken = append(taken, next)
		}
		others := taken[1:]
		rand.Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
		for _, h := range taken {
			out[p] = append(out[p], h.id)
		}
	}
	return out
}

// nextHost is the best of those that hold no copy yet, of which there is one; ties are drawn.
func nextHost(hosts []receiver, taken []*receiver) *receiver {
	var best *receiver
	shared := func(h *receiver) bool { // its zone has a copy
		return h.zone != "" && slices.ContainsFunc(taken, func(t *receiver) bool { return t.zone == h.zone })
	}
	for _, i := range rand.Perm(len(hosts)) {
		h := &hosts[i]
		if slices.Contains(taken, h) {
			continue
		}
		if best == nil || shared(best) && !shared(h) || shared(best) == shared(h) && h.held < best.held {
			best = h
		}
	}
	return best
}
