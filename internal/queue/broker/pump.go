package broker

import (
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/workers"
)

// pumpWarnEvery rate-limits the warnings that are logged through pump.warn.
const pumpWarnEvery = time.Minute

// pump is the node's single goroutine that matches available records with parked
// consumers. It works through a queue of topics, in which each topic appears at
// most once, and sleeps when the queue is empty. It does no disk I/O, which could
// block the consumers of all topics.
type pump struct {
	wake  chan struct{} // capacity 1
	warn  *telemetry.Limiter
	visit visit // the current visit; used only by run

	mu    sync.Mutex // guards topic
	topic []*topic   // the queue of topics to serve
}

func newPump(warn *telemetry.Limiter) *pump {
	return &pump{wake: make(chan struct{}, 1), warn: warn}
}

// kick queues a topic for the pump. It never blocks.
func (p *pump) kick(t *topic) {
	if t.queued.Swap(true) {
		return // already queued; the flag is cleared before the topic is served
	}
	p.mu.Lock()
	p.topic = append(p.topic, t)
	p.mu.Unlock()
	workers.Wake(p.wake)
}

func (p *pump) run(b *Broker) {
	var batch []*topic
	for {
		select {
		case <-p.wake:
		case <-b.ctx.Done():
			return
		}
		p.mu.Lock()
		batch, p.topic = p.topic, batch[:0]
		p.mu.Unlock()
		for i, t := range batch {
			t.queued.Store(false)
			b.pumpTopic(t)
			batch[i] = nil
		}
	}
}

// pumpTopic serves the parked consumers of one topic. It reads the current
// leadership, so they are served from the partitions that this node leads now, not
// those it led when they parked.
func (b *Broker) pumpTopic(t *topic) {
	v, ok := b.opts.Topics.Topic(t.name)
	if !ok || t.id.Differs(v.ID) {
		return // the code that handles the topic change dismisses the waiters
	}
	if v.Paused {
		return // TopicChanged wakes the topic when it is resumed
	}
	r := &b.pump.visit
	*r = visit{b: b, t: t, v: v}
	t.waiters.serve(r)
	*r = visit{}
}

// visit is one pass of the pump over a topic. It finds records for the topic's
// waiters.
type visit struct {
	b *Broker
	t *topic
	v *model.TopicView
}

// reserve reserves up to limit records into w.part and w.leases, and reports
// whether it got any.
func (r *visit) reserve(w *waiter, limit int) bool {
	if w.pin != anyPartition {
		return r.reserveFrom(w.pin, w, limit)
	}
	n := len(r.v.Owners)
	order := r.t.rotate.begin(limit)
	for i := range n {
		if r.reserveFrom(order.visit(i, n), w, limit) {
			return true
		}
	}
	return false
}

// available returns how many records could be reserved now. Counting open
// partitions is enough: a waiter opens every partition that has files, and they
// stay open while they have records for it.
func (r *visit) available() (n int64) {
	for p, owner := range r.v.Owners {
		if owner != r.b.opts.Node {
			continue
		}
		if pt := r.t.open(p); pt != nil {
			n += pt.Available()
		}
	}
	return n
}

// reserveFrom reserves from one partition if it is open and this node leads it. It
// never opens a partition: a consumer opens those with files before it parks, and a
// commit opens the partition that it writes to.
func (r *visit) reserveFrom(p int, w *waiter, limit int) bool {
	pt := r.t.open(p)
	if pt == nil || r.v.OwnerOf(p) != r.b.opts.Node {
		return false
	}
	var err error
	if w.leases, err = pt.Reserve(w.leases[:0], limit, w.terms); err != nil {
		r.b.pump.warn.Warn(r.b.logger, pt.Key().String(), "consume pump could not reserve from partition",
			"topic", r.t.name, "partition", p, "err", err)
	}
	if len(w.leases) == 0 {
		return false
	}
	r.t.slot(p).touch(r.b.now())
	w.part = pt
	return true
}
