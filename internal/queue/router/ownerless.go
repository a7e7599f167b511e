package router

import (
	"context"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/queue/broker"
)

// placementPoll is how often the placement is looked at while a consume waits for an owner
// (C-19).
const placementPoll = 50 * time.Millisecond

// ownerless wakes the consumes that wait for an owner when placement or members have
// changed. However many wait, one goroutine looks, and only while any does.
type ownerless struct {
	r    *Router
	poke chan struct{} // one slot: somebody waits

	seen [2]uint64 // versions at the last look; run's

	mu      sync.Mutex // guards all below
	waiting int
	changed chan struct{} // closed at the next change
}

func newOwnerless(r *Router) *ownerless {
	return &ownerless{r: r, poke: make(chan struct{}, 1), changed: make(chan struct{})}
}

// awaitOwner waits for a partition the request wants to get an owner that lives, then serves
// it with what is left of the wait.
func (r *Router) awaitOwner(ctx context.Context, req broker.ConsumeRequest, until time.Time) ([]model.Delivery, error) {
	r.ownerless.join()
	defer r.ownerless.leave()
	timer := clock.TimerAt(r.Clock, until)
	defer timer.Stop()
	for {
		changed := r.ownerless.next()
		req.Wait = max(until.Sub(r.Clock.Now()), 0)
		if got, owned, err := r.consume(ctx, req); owned {
			return got, err
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-r.stopping.Done():
			return nil, nil
		case <-timer.C():
			return nil, nil
		case <-changed:
		}
	}
}

func (w *ownerless) join() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.waiting++; w.waiting == 1 {
		select {
		case w.poke <- struct{}{}:
		default:
		}
	}
}

func (w *ownerless) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting--
}

// next is closed by the next change. Obtain it, then look for an owner, then wait.
func (w *ownerless) next() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

// run sleeps until somebody waits.
func (w *ownerless) run() {
	for {
		select {
		case <-w.poke:
			w.watch()
		case <-w.r.stopping.Done():
			return
		}
	}
}

// watch looks at the placement while anybody waits. It compares with the last look of all, so
// that what changed before it began is noticed too.
func (w *ownerless) watch() {
	timer := w.r.Clock.NewTimer(placementPoll)
	defer timer.Stop()
	for ; ; timer.Reset(placementPoll) {
		select {
		case <-timer.C():
		case <-w.r.stopping.Done():
			return
		}
		now := [2]uint64{w.r.Table.replica.Version(catalog.DomainTopics), w.r.Table.replica.Version(catalog.DomainMembers)}
		w.mu.Lock()
		if now != w.seen {
			w.seen = now
			close(w.changed)
			w.changed = make(chan struct{})
		}
		idle := w.waiting == 0
		w.mu.Unlock()
		if idle {
			return
		}
	}
}
