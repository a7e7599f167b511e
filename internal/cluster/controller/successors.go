package controller

import (
	"context"
	"maps"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
)

// findConfirmedFailovers is findFailovers with each new leader confirming which volume it has. A node that returns
// with a different volume responds to Raft before its member record shows the change; such a node counts as
// unreachable. A node that does not respond to the query gets no new partitions but keeps those it leads.
func (c *Controller) findConfirmedFailovers(ctx context.Context) (found []failover, waiting map[string]int, sure bool) {
	w := &c.term.failover
	passedOver := map[string]bool{}
	for sure = true; ; sure = false {
		found, waiting = c.findFailovers(func(v model.Volume) bool { return w.reachable.answers(v) && !passedOver[v.Node] })
		heirs, had := c.successorsOf(found), len(passedOver)
		said := c.volumesOf(ctx, func(id string) bool { _, ok := heirs[id]; return ok })
		for id, volume := range heirs {
			if said.answers(model.Volume{Node: id, Instance: volume}) {
				continue
			}
			passedOver[id] = true
			if _, ok := said[id]; ok {
				w.reachable = maps.Clone(w.reachable)
				delete(w.reachable, id)
			}
		}
		if len(passedOver) == had {
			return found, waiting, sure
		}
	}
}

// successorsOf returns the new leaders other than this node, each with the volume recorded for it.
func (c *Controller) successorsOf(found []failover) map[string]model.ID {
	heirs := map[string]model.ID{}
	for i := range found {
		if set := &found[i].change.Set; set.Leader != c.self && !found[i].stays {
			v, _ := model.VolumeOf(set.InSync, set.Leader)
			heirs[set.Leader] = v.Instance
		}
	}
	return heirs
}

// volumesOf asks the selected members which volume they have, and returns those that responded.
func (c *Controller) volumesOf(ctx context.Context, whom func(id string) bool) reachable {
	ctx, cancel := context.WithTimeout(ctx, successorTimeout)
	defer cancel()
	var mu sync.Mutex // guards said
	var asked sync.WaitGroup
	said := reachable{}
	for _, m := range c.store.Members() {
		if !whom(m.ID) {
			continue
		}
		asked.Go(func() {
			has, err := m.Instance, error(nil)
			if m.ID != c.self {
				has, err = c.volumeOf(ctx, m.Addr)
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				said[m.ID] = has
			}
		})
	}
	asked.Wait()
	return said
}
