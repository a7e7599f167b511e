package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// extendEvery is the minimum time between two rounds of extending leases.
const extendEvery = 10 * time.Millisecond

// lease is a message a consumer holds.
type lease struct {
	d Delivery

	// Guarded by the mutex of leases.
	taken  time.Time // when the lease began or was last extended
	lost   bool
	cancel context.CancelCauseFunc // cancels the running handler; nil if none is running

	nack      NackOptions // set before it is queued for a nack
	slots     int         // slots held: 1, or 0 if it was freed during the nack delay
	uncertain bool        // an earlier ack or nack may have been applied; used only by its settler

	previous         *lease // on an ordered topic, the message of its key before it in its batch
	handled          bool   // its handler returned nil
	acked, ackFailed atomic.Bool
}

// leases tracks the messages that a consumer holds until they are queued for an ack or nack. It extends each
// lease before a third of the visibility timeout has passed, and cancels the handlers of lost leases.
//
// Each partition has at most one extend request in flight, so an unresponsive leader delays only its own
// partitions.
type leases struct {
	k        *consumer
	requests sync.WaitGroup

	mu        sync.Mutex // guards below and the fields of leases
	held      map[*lease]struct{}
	extending map[int]bool // partitions with a request in flight
}

func newLeases(k *consumer) *leases {
	return &leases{k: k, held: map[*lease]struct{}{}, extending: map[int]bool{}}
}

// every returns the interval at which leases are checked.
func (q *leases) every() time.Duration { return max(q.k.visibility.get()/6, extendEvery) }

// add tracks leases that began at now.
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

// alive reports whether l may still be valid according to the local clock.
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

// end cancels the context of l's handler, which has returned. The lease is still extended.
func (q *leases) end(l *lease) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if l.cancel != nil {
		l.cancel(nil)
		l.cancel = nil
	}
}

// drop stops tracking l, which is about to be acked or nacked.
func (q *leases) drop(l *lease) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.held, l)
	if l.cancel != nil {
		l.cancel(nil)
	}
}

// lose marks a lease as lost and cancels its handler.
func (q *leases) lose(l *lease) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, kept := q.held[l]; !kept {
		return
	}
	delete(q.held, l)
	l.lost = true
	q.k.visibility.markStale()
	if l.cancel != nil {
		l.cancel(ErrLeaseLost)
	}
	q.k.c.opt.log.Warn("lease lost", "topic", q.k.topic, "partition", l.d.Partition, "offset", l.d.Offset)
}

// cancelAll cancels the contexts of all running handlers.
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

// due returns, by partition, the leases that would be older than a third of the visibility timeout at the next
// round. The caller must call extend for each partition. Expired leases are marked as lost.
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

// extend extends leases of one partition. Failures are retried in the next round.
func (q *leases) extend(ctx context.Context, partition int, ls []*lease) {
	defer func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		delete(q.extending, partition)
	}()
	ctx, cancel := context.WithTimeout(ctx, max(q.k.visibility.get()/3, extendEvery))
	defer cancel()
	m := modeExtend
	if length := q.k.opt.Lease; length != 0 {
		m.extend = length.String()
	}
	for batch := range slices.Chunk(ls, ReceiveMax) {
		now := time.Now()
		errs, err := q.k.c.settleBatch(ctx, q.k.topic, handlesOf(batch), m, q.k.c.opt.retries)
		if err != nil {
			q.k.c.opt.log.Warn("failed to extend leases; retrying", "topic", q.k.topic, "partition", partition, "leases", len(ls), "err", err)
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
