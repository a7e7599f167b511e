package controller

import (
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
)

// world is members and topics whose partitions do what their leaders do by the rules of
// package replica: copying takes one step.
type world struct {
	hosts  []host
	topics []*model.TopicView
}

func hostsOf(ids ...string) (hosts []host) {
	for _, id := range ids {
		hosts = append(hosts, host{id: id, volume: model.ID{1}})
	}
	return hosts
}

// topic adds a topic with one owner per partition, and one copy of each so far.
func (w *world) topic(copies int, owners ...string) *model.TopicView {
	t := topicOf(fmt.Sprintf("t%02d", len(w.topics)), len(owners))
	t.Replicas = copies
	v := &model.TopicView{Topic: t, Owners: owners, Sets: make([]*model.ReplicaSet, len(owners))}
	w.topics = append(w.topics, v)
	return v
}

func (w *world) host(id string) *host {
	i := slices.IndexFunc(w.hosts, func(h host) bool { return h.id == id })
	if i < 0 {
		return &host{condition: lost}
	}
	return &w.hosts[i]
}

func (w *world) answers(v model.Volume) bool {
	h := w.host(v.Node)
	return h.condition == healthy && h.volume == v.Instance
}

// set is a partition's record, with the implied one of a partition that has none.
func (w *world) set(v *model.TopicView, p int) model.ReplicaSet {
	if s := v.SetOf(p); s != nil {
		return *s
	}
	owner := v.Owners[p]
	return model.ReplicaSet{Leader: owner, Replicas: []string{owner}, InSync: []model.Volume{{Node: owner, Instance: w.host(owner).volume}}}
}

func (w *world) put(v *model.TopicView, p int, s model.ReplicaSet) {
	s.Epoch++
	v.Sets[p], v.Owners[p] = &s, s.Leader
}

func (w *world) apply(wishes []targetChange) {
	for _, c := range wishes {
		s := w.set(c.view, c.index)
		s.Replicas, s.Reason = c.replicas, c.reason
		w.put(c.view, c.index, s)
	}
}

// step has a partition's leader do the next thing, or another one take over; false when there is
// nothing to do.
func (w *world) step(v *model.TopicView, p int) bool {
	s := w.set(v, p)
	self, _ := model.VolumeOf(s.InSync, s.Leader)
	if !w.answers(self) {
		next, ok := replicaset.FailOver(s, v.MinCopiesOf(&s), w.answers)
		if ok {
			w.put(v, p, next)
		}
		return ok
	}
	var known []model.Volume
	for _, h := range w.hosts {
		if h.condition == healthy {
			known = append(known, model.Volume{Node: h.id, Instance: h.volume})
		}
	}
	l := replicaset.Lead{Set: &s, Self: self, MinInSync: v.MinCopiesOf(&s),
		Confirmed: func(model.Volume) int64 { return 0 }, TimedOut: func(v model.Volume) bool { return !w.answers(v) }}
	next, ok := l.Next(known)
	if ok {
		w.put(v, p, next)
	}
	return ok
}

// settle lets every partition come as far as it gets.
func (w *world) settle() {
	for _, v := range w.topics {
		for p := range v.Owners {
			for w.step(v, p) {
			}
		}
	}
}

// run plans and settles until there is nothing to plan, and returns the reasons of what moved,
// by partition; nil when that does not end.
func (w *world) run() (moved map[string][]model.MoveReason) {
	moved = map[string][]model.MoveReason{}
	w.settle()
	for range 2000 {
		wishes := plan(w.hosts, w.topics, nil, movesMax)
		if len(wishes) == 0 {
			return moved
		}
		for _, c := range wishes {
			key := fmt.Sprintf("%s/%d", c.view.Name, c.index)
			moved[key] = append(moved[key], c.reason)
		}
		w.apply(wishes)
		w.settle()
	}
	return nil
}

// shares are how many copies each member is meant to have, and to lead, of those that receive.
func (w *world) shares() (held, led map[string]int) {
	held, led = map[string]int{}, map[string]int{}
	for _, h := range w.hosts {
		if h.receives() {
			held[h.id], led[h.id] = 0, 0
		}
	}
	for _, v := range w.topics {
		for p := range v.Owners {
			for i, id := range w.set(v, p).Replicas {
				if _, ok := held[id]; ok {
					held[id]++
					if i == 0 {
						led[id]++
					}
				}
			}
		}
	}
	return held, led
}

func apart(shares map[string]int) int {
	low, high := 1<<30, 0
	for _, n := range shares {
		low, high = min(low, n), max(high, n)
	}
	return high - low
}
