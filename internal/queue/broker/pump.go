package broker

import (
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
)

// pumpWarnEvery limits the pump's line about partitions it could not reserve from.
const pumpWarnEvery = time.Minute

// pump is the node's one goroutine that matches available records with parked
// consumers. It is fed topics, each at most once at a time, and sleeps otherwise. It never
// touches a disk, which could hold up the consumers of all topics.
type pump struct {
	wake  chan struct{} // one slot
	warn  *telemetry.Limiter
	visit visit // the one under way; run's

	mu    sync.Mutex // guards topics
	topic []*topic   // to be pumped
}

func newPump(warn *telemetry.Limiter) *pump {
	return &pump{wake: make(chan struct{}, 1), warn: warn}
}

// kick has the topic pumped soon. It never blocks.
func (p *pump) kick(t *topic) {
	if t.queued.Swap(true) {
		return // on the list already; it is taken off before it is pumped
	}
	p.mu.Lock()
	p.topic = append(p.topic, t)
	p.mu.Unlock()
	select {
	case p.wake <- struct{}{}:
	default:
	}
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

// pumpTopic serves the parked consumers of one topic. Ownership is read afresh, so a
// partition gained since they parked serves them and a lost one does not.
func (b *Broker) pumpTopic(t *topic) {
	v, ok := b.opts.Topics.Topic(t.name)
	if !ok || t.id.Differs(v.ID) {
		return // whoever noticed or will notice the change dismisses the waiters
	}
	r := &b.pump.visit
	*r = visit{b: b, t: t, v: v}
	t.waiters.serve(r)
	*r = visit{}
}

// visit is one of the pump to a topic: what there is for those who wait.
type visit struct {
	b *Broker
	t *topic
	v *model.TopicView
}

// reserve fills w's part and leases with up to limit, and reports whether it got any.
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

// available is how many records could be reserved now. Those of open partitions are all that
// somebody can wait for: who parks opened what has files, and it stays open.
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

// reserveFrom reserves from one partition, if that is open and this node's. It opens nothing:
// a consumer opened what had files before it parked, and a commit opens what it writes to.
func (r *visit) reserveFrom(p int, w *waiter, limit int) bool {
	pt := r.t.open(p)
	if pt == nil || r.v.OwnerOf(p) != r.b.opts.Node {
		return false
	}
	var err error
	if w.leases, err = pt.Reserve(w.leases[:0], limit); err != nil {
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
