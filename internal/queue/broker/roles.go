package broker

import (
	"fmt"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/queue/replica"
)

// roles brings the partitions of topics with copies to what their records say of this node:
// it leads them, it follows, or they are none of its business. It has one goroutine, which is
// fed topics, each at most once at a time. What may wait for a disk has a goroutine of its own.
type roles struct {
	b    *Broker
	wake chan struct{} // one slot

	mu      sync.Mutex // guards the rest
	names   map[string]struct{}
	visited map[*slot]bool // those with a visit under way; true = another was wanted meanwhile
}

func newRoles(b *Broker) *roles {
	return &roles{b: b, wake: make(chan struct{}, 1), names: map[string]struct{}{}, visited: map[*slot]bool{}}
}

// look has a topic looked at soon. It never blocks.
func (r *roles) look(topic string) {
	r.mu.Lock()
	r.names[topic] = struct{}{}
	r.mu.Unlock()
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *roles) run() {
	for {
		select {
		case <-r.wake:
		case <-r.b.ctx.Done():
			return
		}
		r.mu.Lock()
		names := r.names
		r.names = map[string]struct{}{}
		r.mu.Unlock()
		for name := range names {
			r.settle(name)
		}
	}
}

func (r *roles) settle(name string) {
	t, v, err := r.b.lookup(name)
	if err != nil {
		return // deleted: others see to that
	}
	woken := false
	for p, set := range v.Sets {
		s := t.slot(p)
		if set == nil || s == nil {
			continue
		}
		if r.b.opts.CaughtUp == nil || r.b.opts.CaughtUp() {
			s.seen.CompareAndSwap(0, set.Epoch)
		}
		pt, leads := s.part.Load(), set.LedBy(r.b.self())
		doubted := s.ledAt != 0 && s.ledAt != set.Epoch // if it is closed, another has changed the record: replica.Doubt
		if s.ledAt = 0; leads {
			s.ledAt = set.Epoch
		}
		if pt != nil && pt.Leader() != nil {
			pt.Leader().Update()
			leads, woken = leads && !pt.Leader().Deposed(), true
		}
		switch {
		case leads && pt == nil && (t.handed(p) || !set.Settled() || doubted), leads && pt != nil && pt.Leader() == nil:
			r.visit(t, p, func() error { return r.b.lead(t, v, s, p) })
		case !leads && pt != nil:
			r.visit(t, p, func() error { return r.b.leave(t, s, pt) })
		}
	}
	if woken {
		r.b.wake(t) // it may be certain only now that this node leads
	}
}

// retryAfter is how long a partition rests that could not take up its part.
const retryAfter = time.Second

// visit runs f for one partition, unless the last visit to it has not ended; a disk that hangs holds up
// nothing else. Its topic is looked at again if f fails, or another visit was wanted meanwhile.
func (r *roles) visit(t *topic, p int, f func() error) {
	s := t.slot(p)
	r.mu.Lock()
	_, busy := r.visited[s]
	r.visited[s] = busy
	r.mu.Unlock()
	if busy {
		return
	}
	r.b.visits.Go(func() {
		err := f()
		again := err != nil && !elsewhere(err)
		if again {
			r.b.pump.warn.Warn(r.b.logger, fmt.Sprint("part ", t.name, p), "partition does not take up its part yet",
				"topic", t.name, "partition", p, "again_in", retryAfter, "err", err)
			clock.Sleep(r.b.ctx, r.b.opts.Clock, retryAfter)
		}
		r.mu.Lock()
		again = again || r.visited[s]
		delete(r.visited, s)
		r.mu.Unlock()
		if again {
			r.look(t.name)
		}
	})
}

func (b *Broker) self() model.Volume { return model.Volume{Node: b.opts.Node, Instance: b.opts.Volume} }

// lead opens a partition that this node leads, so that its copies become what they are meant to be.
func (b *Broker) lead(t *topic, v *model.TopicView, s *slot, p int) error {
	pt, err := b.get(t, v, p, true)
	if err != nil {
		return err
	}
	defer t.lock(s)()
	if s.part.Load() != pt || pt.Leader() != nil {
		return nil
	}
	return b.beginLead(t, s, pt, v.SetOf(p))
}

// beginLead has the partition keep copies. Caller holds the slot's lock.
func (b *Broker) beginLead(t *topic, s *slot, pt *partition.Partition, set *model.ReplicaSet) error {
	s.seen.CompareAndSwap(0, set.Epoch)
	return pt.Lead(func() (*replica.Leader, error) {
		return b.opts.Replicas.Lead(pt.Key(), t.id, &s.seen, pt.Dir(), pt.Log(), b.mayBeOlder(s), func(l *replica.Leader, to string) {
			t.lock(s)()           // a leader may want this at once: before the partition has it, and the slot the partition
			if pt.Leader() == l { // else it ended as it began
				b.handOver(t, pt, to)
			}
		})
	})
}

// leave closes a partition that another node leads, or has led since it was opened.
func (b *Broker) leave(t *topic, s *slot, pt *partition.Partition) error {
	defer t.lock(s)()
	if !s.part.CompareAndSwap(pt, nil) {
		return nil
	}
	b.openLogs.Add(-1)
	s.forget()
	b.wake(t) // who waits for it looks where it is now
	if _, err := b.gate(t, pt.Key().Partition); err == nil {
		b.roles.look(t.name) // the lead is back already
	}
	return pt.Close()
}
