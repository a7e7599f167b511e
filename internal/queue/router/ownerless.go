package router

import (
	"context"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// placementPoll is how often the placement is checked while a consume waits for a leader (C-19).
const placementPoll = 50 * time.Millisecond

// ownerless wakes the consumes that wait for a partition to get a leader, whenever topics or members
// change. One goroutine polls for all of them, and only while a consume waits.
type ownerless struct {
	r    *Router
	poke chan struct{} // capacity 1: signals that a consume waits

	seen [2]uint64 // versions at the last poll; used only by run

	mu      sync.Mutex // guards all below
	waiting int
	changed chan struct{} // closed at the next change
}

func newOwnerless(r *Router) *ownerless {
	return &ownerless{r: r, poke: make(chan struct{}, 1), changed: make(chan struct{})}
}

// awaitOwner waits until a requested partition has a live leader, then serves the request with the rest of
// its wait.
func (r *Router) awaitOwner(ctx context.Context, req model.ConsumeRequest, until time.Time) ([]model.Delivery, error) {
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
		workers.Wake(w.poke)
	}
}

func (w *ownerless) leave() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.waiting--
}

// next returns a channel that the next change closes. To miss no change, call next, then check for a
// leader, then wait.
func (w *ownerless) next() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.changed
}

// run sleeps until a consume waits, and then calls watch.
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

// watch polls the metadata versions while any consume waits. It compares them with the last poll, even
// that of an earlier call, so it also notices changes made before it started.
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
