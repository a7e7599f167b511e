package broker

import (
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// anyPartition is the partition of a consume that is not pinned.
const anyPartition = -1

// waiter is one parked consumer, or the token of another node's consumers. While it is
// in a queue its fields belong to that queue's lock; after its wake was received they
// belong to the consumer again.
type waiter struct {
	pin        int  // partition, or anyPartition
	max        int  // messages it can use
	roams      bool // it can be referred to other owners
	prev, next *waiter
	list       *fifo // nil once it left or was served

	token *token // nil = a consumer of this node; else there is no wake

	part     *partition.Partition // set when it was handed reservations
	leases   []lease.Lease
	referral *Referral // set when it was referred to other owners
	again    bool      // set when it was sent away to look once more; else the node stops
	wake     chan struct{}
}

// Referral sends a parked consumer to the owner that announced a record, or, when Owner is
// "", to all other owners.
type Referral struct{ Owner string }

// newWaiter takes a waiter from the pool; it goes back once it is in no queue and its
// wake was received.
func (b *Broker) newWaiter(pin, limit int, roams bool) *waiter {
	w := b.waiters.Get().(*waiter)
	w.pin, w.max, w.roams = pin, limit, roams
	w.part, w.leases, w.referral, w.again = nil, w.leases[:0], nil, false
	return w
}

func (b *Broker) freeWaiter(w *waiter) {
	w.part = nil
	b.waiters.Put(w)
}

// fifo is a list of waiters in order of arrival; leaving is O(1).
type fifo struct {
	head, tail *waiter
}

func (f *fifo) push(w *waiter) {
	w.list, w.prev, w.next = f, f.tail, nil
	if f.tail != nil {
		f.tail.next = w
	} else {
		f.head = w
	}
	f.tail = w
}

func (f *fifo) pushFront(w *waiter) {
	w.list, w.prev, w.next = f, nil, f.head
	if f.head != nil {
		f.head.prev = w
	} else {
		f.tail = w
	}
	f.head = w
}

func (f *fifo) remove(w *waiter) {
	if w.prev != nil {
		w.prev.next = w.next
	} else {
		f.head = w.next
	}
	if w.next != nil {
		w.next.prev = w.prev
	} else {
		f.tail = w.prev
	}
	w.list, w.prev, w.next = nil, nil, nil
}

// waiters are the parked consumers of one topic: one shared FIFO and one for each
// pinned partition. They are apart because the pump stops a FIFO at the first waiter it
// cannot serve, which is right only when all of a FIFO wait for the same partitions.
type waiters struct {
	parked atomic.Int64 // how many; read without the lock by every wake

	mu        sync.Mutex // guards all below and every queued waiter
	shared    fifo
	pinned    map[int]*fifo
	tokens    map[string]*waiter // those in shared, by node
	announced []*announcement    // oldest first
	closed    bool
	gone      bool // what closed it: the topic went, and another life may have its name; else the node stops
}

// join queues w, at the front when it was there before. A closed queue sends it away at once.
func (q *waiters) join(w *waiter, front bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		w.again = q.gone
		w.wake <- struct{}{}
		return
	}
	if f := q.fifo(w.pin); front {
		f.pushFront(w)
	} else {
		f.push(w)
	}
	q.parked.Add(1)
}

func (q *waiters) fifo(pin int) *fifo {
	if pin == anyPartition {
		return &q.shared
	}
	f := q.pinned[pin]
	if f == nil {
		f = new(fifo)
		if q.pinned == nil {
			q.pinned = make(map[int]*fifo)
		}
		q.pinned[pin] = f
	}
	return f
}

// leave takes w out; false when it was served or sent away first, and then its wake
// is there to be received.
func (q *waiters) leave(w *waiter) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.list == nil {
		return false
	}
	q.takeOut(w)
	return true
}

// takeOut removes a queued waiter and a pinned FIFO it leaves empty. Caller holds mu.
func (q *waiters) takeOut(w *waiter) {
	f := w.list
	f.remove(w)
	if w.pin != anyPartition && f.head == nil {
		delete(q.pinned, w.pin)
	}
	if w.token != nil {
		delete(q.tokens, w.token.node)
	}
	q.parked.Add(-1)
}

// close sends every waiter away, and all who come later: to look once more when the topic is
// gone, for another life may have its name, and else for good.
func (q *waiters) close(gone bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	q.closed, q.gone, q.announced = true, gone, nil
	q.dismiss(&q.shared)
	for _, f := range q.pinned {
		q.dismiss(f)
	}
}

func (q *waiters) dismiss(f *fifo) {
	for w := f.head; w != nil; w = f.head {
		q.takeOut(w)
		if w.token == nil {
			w.again = q.gone
			w.wake <- struct{}{}
		}
	}
}

// refer sends the oldest consumer that roams to other owners; false when none is parked.
func (q *waiters) refer(to *Referral) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for w := q.shared.head; w != nil; w = w.next {
		if w.roams {
			q.takeOut(w)
			w.referral = to
			w.wake <- struct{}{}
			return true
		}
	}
	return false
}

// serve hands what the visited topic has to those who wait, pinned ones first, until it is dry or nobody
// waits. It calls v under the lock, so that a waiter cannot leave between being picked
// and being handed its reservations.
func (q *waiters) serve(v *visit) {
	q.mu.Lock()
	pins := make([]int, 0, len(q.pinned))
	for p := range q.pinned {
		pins = append(pins, p)
	}
	q.mu.Unlock()
	for _, p := range pins {
		for q.servePinned(v, p) {
		}
	}
	for q.serveShared(v) {
	}
}

// servePinned serves the oldest waiter of one partition; the lock is let go between
// waiters so that arrivals are not held up by a long backlog.
func (q *waiters) servePinned(v *visit, pin int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	f := q.pinned[pin]
	return f != nil && q.hand(v, f.head, f.head.max)
}

// serveShared serves the oldest of the shared FIFO. What was announced to other nodes is
// left for them: a token, and a consumer behind a fired one, get what is available beyond
// those (WAIT-4).
func (q *waiters) serveShared(v *visit) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := q.shared.head
	if w == nil {
		return false
	}
	if w.token == nil && len(q.announced) == 0 {
		return q.hand(v, w, w.max)
	}
	if w.token != nil && w.token.until <= v.b.now() {
		q.takeOut(w)
		return true
	}
	spare := v.available() - int64(len(q.announced))
	if spare <= 0 {
		return false
	}
	if w.token == nil {
		return q.hand(v, w, int(min(spare, int64(w.max))))
	}
	q.takeOut(w)
	if a := v.b.notifier.announce(v.t, w.token); a != nil {
		q.announced = append(q.announced, a)
	}
	return true
}

// hand gives w its reservations and wakes it. Caller holds mu.
func (q *waiters) hand(v *visit, w *waiter, limit int) bool {
	if !v.reserve(w, limit) {
		return false
	}
	q.takeOut(w)
	w.wake <- struct{}{}
	return true
}
