package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

// extendEvery is the least time between two rounds of extending leases.
const extendEvery = 10 * time.Millisecond

// lease is a message a consumer holds.
type lease struct {
	d Delivery

	// Guarded by the mutex of leases.
	taken  time.Time // when the lease began, or was last extended, at the latest
	lost   bool
	cancel context.CancelCauseFunc // of the running handler; nil = none runs

	slots  int  // it holds: 1, or 0 once it rested without
	unsure bool // an attempt to settle it may have been applied; its settler's only
}

// leases are the messages a consumer holds, until they are about to be settled. Those that
// wait or are worked on are extended before a third of the visibility timeout is over, and
// the handlers of those that were lost are ended.
//
// An owner that does not answer holds up its own partitions only: each has its requests,
// one at a time, so that at most as many are under way as the topic has partitions.
type leases struct {
	k        *consumer
	requests sync.WaitGroup

	mu        sync.Mutex // guards below and the fields of leases
	held      map[*lease]struct{}
	extending map[int]bool // partitions with a request under way
}

func newLeases(k *consumer) *leases {
	return &leases{k: k, held: map[*lease]struct{}{}, extending: map[int]bool{}}
}

// every is how often leases are looked at.
func (q *leases) every() time.Duration { return max(q.k.visibility.get()/6, extendEvery) }

// add keeps leases that were taken at now.
func (q *leases) add(ds []Delivery, now time.Time) []*lease {
	ls := make([]*lease, len(ds))
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range ds {
		ls[i] = &lease{d: ds[i], taken: now, slots: 1}
		q.held[ls[i]] = struct{}{}
	}
	return ls
}

// alive reports whether l may still hold, by this side's clock.
func (q *leases) alive(l *lease) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return time.Since(l.taken) < q.k.visibility.get()
}

// begin returns the context of l's handler; false means the lease was lost already.
func (q *leases) begin(base context.Context, l *lease) (context.Context, bool) {
	ctx, cancel := context.WithCancelCause(base)
	q.mu.Lock()
	defer q.mu.Unlock()
	if l.lost {
		cancel(ErrLeaseLost)
		return nil, false
	}
	l.cancel = cancel
	return ctx, true
}

// end ends the context of l's handler, which has returned; the lease is kept.
func (q *leases) end(l *lease) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if l.cancel != nil {
		l.cancel(nil)
		l.cancel = nil
	}
}

// drop stops keeping l: it is about to be settled.
func (q *leases) drop(l *lease) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.held, l)
	if l.cancel != nil {
		l.cancel(nil)
	}
}

// lose ends what goes on under a lease that is gone.
func (q *leases) lose(l *lease) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, kept := q.held[l]; !kept {
		return
	}
	delete(q.held, l)
	l.lost = true
	q.k.visibility.doubt()
	if l.cancel != nil {
		l.cancel(ErrLeaseLost)
	}
	q.k.c.opt.log.Warn("lease lost", "topic", q.k.topic, "partition", l.d.Partition, "offset", l.d.Offset)
}

// cancelAll ends the contexts of all running handlers.
func (q *leases) cancelAll(cause error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for l := range q.held {
		if l.cancel != nil {
			l.cancel(cause)
		}
	}
}

// run extends leases until ctx ends.
func (q *leases) run(ctx context.Context) {
	defer q.requests.Wait()
	tick := time.NewTicker(q.every())
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-q.k.visibility.changed:
			tick.Reset(q.every())
		}
		for partition, ls := range q.due(time.Now()) {
			q.requests.Go(func() { q.extend(ctx, partition, ls) })
		}
	}
}

// due are the leases that would be older than a third of the visibility timeout at the next
// round, by partition; they are extend's then. Those that ran out are lost.
func (q *leases) due(now time.Time) map[int][]*lease {
	out := map[int][]*lease{}
	var over []*lease
	q.mu.Lock()
	for l := range q.held {
		switch age := now.Sub(l.taken); {
		case age >= q.k.visibility.get():
			over = append(over, l)
		case age+q.every() > q.k.visibility.get()/3 && !q.extending[l.d.Partition]:
			out[l.d.Partition] = append(out[l.d.Partition], l)
		}
	}
	for partition := range out {
		q.extending[partition] = true
	}
	q.mu.Unlock()
	for _, l := range over {
		q.lose(l)
	}
	return out
}

// extend extends leases of one partition. What fails is tried again in the next round.
func (q *leases) extend(ctx context.Context, partition int, ls []*lease) {
	defer func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.extending, partition)
	}()
	ctx, cancel := context.WithTimeout(ctx, max(q.k.visibility.get()/3, extendEvery))
	defer cancel()
	for batch := range slices.Chunk(ls, ReceiveMax) {
		now := time.Now()
		errs, err := q.k.c.ExtendBatch(ctx, q.k.topic, handlesOf(batch))
		if err != nil {
			q.k.c.opt.log.Warn("cannot extend leases; trying again", "topic", q.k.topic, "partition", partition, "leases", len(ls), "err", err)
			return
		}
		for i, l := range batch {
			switch {
			case errs[i] == nil:
				q.mu.Lock()
				l.taken = now
				q.mu.Unlock()
			case errors.Is(errs[i], ErrLeaseLost):
				q.lose(l)
			}
		}
	}
}

func handlesOf(ls []*lease) []string {
	out := make([]string, len(ls))
	for i, l := range ls {
		out[i] = l.d.Handle
	}
	return out
}
