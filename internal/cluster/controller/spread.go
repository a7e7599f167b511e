package controller

import (
	"math/rand/v2"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// receiver is a member that accepts new replicas.
type receiver struct {
	id, zone string
	held     int // replicas that it holds, including those chosen here
}

// hosts returns the members that accept new replicas.
func hosts(members []model.Member, held func(id string) int) []receiver {
	var out []receiver
	for i := range members {
		if m := &members[i]; m.Receives() {
			out = append(out, receiver{m.ID, m.Zone, held(m.ID)})
		}
	}
	return out
}

// spread chooses the members that hold each partition's replicas, the leader first (RS-14). It prefers a member in a
// zone that has no replica of the partition, then the member that holds fewer replicas. The followers are shuffled,
// because their order decides who leads next: a dead member's partitions then fail over to all the others.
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

// nextHost returns the best host that is not in taken, with ties broken at random. Such a host must exist.
func nextHost(hosts []receiver, taken []*receiver) *receiver {
	var best *receiver
	shared := func(h *receiver) bool { // h's zone already has a replica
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
