package controller

import (
	"context"
	"maps"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
)

// findHeirs is findLost where each new leader has said itself which volume it has. A node that comes
// back with another one answers Raft before its record says so, and counts as silent. One that does
// not say takes nothing over, and keeps what it leads.
func (c *Controller) findHeirs(ctx context.Context) (found []takeover, waiting map[string]int, sure bool) {
	w := &c.term.watched
	passedOver := map[string]bool{}
	for sure = true; ; sure = false {
		found, waiting = c.findLost(func(v model.Volume) bool { return w.present.answers(v) && !passedOver[v.Node] })
		heirs, had := c.heirsOf(found), len(passedOver)
		said := c.volumesOf(ctx, func(id string) bool { _, ok := heirs[id]; return ok })
		for id, volume := range heirs {
			if said.answers(model.Volume{Node: id, Instance: volume}) {
				continue
			}
			passedOver[id] = true
			if _, ok := said[id]; ok {
				w.present = maps.Clone(w.present)
				delete(w.present, id)
			}
		}
		if len(passedOver) == had {
			return found, waiting, sure
		}
	}
}

// heirsOf are the others who are to lead, and the volumes that they are known by.
func (c *Controller) heirsOf(found []takeover) map[string]model.ID {
	heirs := map[string]model.ID{}
	for i := range found {
		if set := &found[i].change.Set; set.Leader != c.self && !found[i].stays {
			v, _ := model.VolumeOf(set.InSync, set.Leader)
			heirs[set.Leader] = v.Instance
		}
	}
	return heirs
}

// volumesOf asks some members which volume they have.
func (c *Controller) volumesOf(ctx context.Context, whom func(id string) bool) present {
	ctx, cancel := context.WithTimeout(ctx, heirTimeout)
	defer cancel()
	var mu sync.Mutex // guards said
	var asked sync.WaitGroup
	said := present{}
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
