package partition

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// WatchLeases sets states[i] to the state of the lease that handles[i] names, for every i in indexes. Until
// stop is called, it then calls changed whenever one of those states may have changed. changed runs under the
// queue lock and must not block.
func (p *Partition) WatchLeases(handles []model.Handle, indexes []int, states []model.LeaseState, changed func()) (stop func()) {
	s, unsure := p.queue.Load(), p.checkLeader() != nil
	if s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
	}
	allLive := true
	for _, i := range indexes {
		switch h := handles[i]; {
		case unsure || s != nil && s.moved:
			states[i] = model.LeaseUnknown
		case s != nil && !s.gone && s.table.Holds(h.Offset, h.Nonce):
			states[i] = model.LeaseLive
		default:
			states[i] = model.LeaseEnded
		}
		allLive = allLive && states[i] == model.LeaseLive
	}
	if !allLive || s == nil {
		changed()
		return func() {}
	}
	w := &lease.Watch{Offsets: make([]int64, len(indexes)), Ended: changed}
	for k, i := range indexes {
		w.Offsets[k] = handles[i].Offset
	}
	slices.Sort(w.Offsets)
	s.table.Watch(w)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.table.Unwatch(w)
	}
}
