package broker

import (
	"fmt"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/queue/replica"
)

// roles reconciles the partitions of replicated topics with the role that their
// replica sets give this node: leader, follower or none. One goroutine works
// through a set of changed topics. Work that may block on a disk (a visit) runs in
// its own goroutine.
type roles struct {
	b    *Broker
	wake chan struct{} // capacity 1

	mu      sync.Mutex // guards the rest
	names   map[string]struct{}
	visited map[*slot]bool // slots with a running visit; true = another visit was requested meanwhile
}

func newRoles(b *Broker) *roles {
	return &roles{b: b, wake: make(chan struct{}, 1), names: map[string]struct{}{}, visited: map[*slot]bool{}}
}

// enqueue schedules a topic for reconciliation. It never blocks.
func (r *roles) enqueue(topic string) {
	r.mu.Lock()
	r.names[topic] = struct{}{}
	r.mu.Unlock()
	workers.Wake(r.wake)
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
			r.reconcile(name)
		}
	}
}

func (r *roles) reconcile(name string) {
	t, v, err := r.b.lookup(name)
	if err != nil {
		return // deleted topics are handled elsewhere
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
		recheck := s.ledAt != 0 && s.ledAt != set.Epoch                                     // if the partition is closed, another node changed the set; see replica.RequestRecheck
		recheck = recheck || v.DeadLetterTopic != "" && !s.led.Load() && s.seen.Load() != 0 // a new leader may inherit dying messages; seen is set once caught up
		gained := s.ledAt == 0
		if s.ledAt = 0; leads {
			s.ledAt = set.Epoch
		}
		if pt != nil && pt.Leader() != nil {
			pt.Leader().Update()
			leads, woken = leads && !pt.Leader().Deposed(), true
		}
		switch {
		case leads && pt == nil && (t.hasTransferredQueue(p) || !set.Settled() || recheck), leads && pt != nil && pt.Leader() == nil:
			r.visit(t, p, func() error { return r.b.lead(t, v, s, p) })
		case leads && pt == nil && (gained || s.seeksSchedule.Load()):
			s.seeksSchedule.Store(true)
			r.visit(t, p, func() error { return r.b.openScheduled(t, v, s, p) })
		case !leads && pt != nil:
			r.visit(t, p, func() error { return r.b.stepDown(t, s, pt) })
		}
	}
	if woken {
		r.b.wake(t) // this node's leadership may only now be confirmed
	}
}

// retryAfter is the backoff after a partition failed to apply a role change.
const retryAfter = time.Second

// visit runs f for one partition in a new goroutine, so that a hung disk blocks
// nothing else, unless the partition's previous visit is still running. The topic
// is reconciled again if f fails or if another visit was requested meanwhile.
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
		again := err != nil && !noLongerServed(err)
		if again {
			r.b.pump.warn.Warn(r.b.logger, fmt.Sprint("part ", t.name, p), "failed to apply partition role change; retrying",
				"topic", t.name, "partition", p, "again_in", retryAfter, "err", err)
			clock.Sleep(r.b.ctx, r.b.opts.Clock, retryAfter)
		}
		r.mu.Lock()
		again = again || r.visited[s]
		delete(r.visited, s)
		r.mu.Unlock()
		if again {
			r.enqueue(t.name)
		}
	})
}

func (b *Broker) self() model.Volume { return model.Volume{Node: b.opts.Node, Instance: b.opts.Volume} }

// lead opens a partition that this node leads and starts its replication, which
// moves the replica set toward its target.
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

// beginLead starts replicating the partition to its followers. The caller holds the
// slot lock.
func (b *Broker) beginLead(t *topic, s *slot, pt *partition.Partition, set *model.ReplicaSet) error {
	s.seen.CompareAndSwap(0, set.Epoch)
	return pt.Lead(func() (*replica.Leader, error) {
		return b.opts.Replicas.Lead(pt.Key(), t.id, &s.seen, pt.Dir(), pt.Log(), b.mayBeOlder(s), func(l *replica.Leader, to string) {
			t.lock(s)()           // the leader may call this at once; wait until it and the partition are installed
			if pt.Leader() == l { // otherwise the leader ended while it was starting
				b.transferLeadership(t, pt, to)
			}
		})
	})
}

// stepDown closes a partition that another node leads, or has led since the
// partition was opened.
func (b *Broker) stepDown(t *topic, s *slot, pt *partition.Partition) error {
	defer t.lock(s)()
	if !s.part.CompareAndSwap(pt, nil) {
		return nil
	}
	b.openLogs.Add(-1)
	s.forget()
	s.seeksSchedule.Store(true)
	b.wake(t) // waiting consumers must look for the new leader
	if _, err := b.gate(t, pt.Key().Partition); err == nil {
		b.roles.enqueue(t.name) // this node is already the leader again
	}
	return pt.Close()
}
