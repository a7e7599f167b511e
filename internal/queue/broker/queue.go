package broker

import (
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// anyPartition is the partition of a consume that is not pinned.
const anyPartition = -1

// waiter is a parked consumer, or the token of another node's consumers. While the
// waiter is queued, the queue's lock guards its fields. After the consumer has
// received from wake, the consumer owns them again.
type waiter struct {
	pin        int  // partition, or anyPartition
	max        int  // the most messages it can take
	referable  bool // may be referred to other partition leaders
	terms      model.LeaseTerms
	prev, next *waiter
	list       *fifo // nil once it left or was served

	token *token // nil for a local consumer; a token has no wake channel

	part     *partition.Partition // set when the waiter was given reservations
	leases   []lease.Lease
	referral *Referral // set when the waiter was referred to other leaders
	again    bool      // set when the waiter should scan again; if nothing is set, the node is stopping
	wake     chan struct{}
}

// Referral tells a parked consumer to ask the partition leader that announced a
// record, or all other leaders if Owner is "".
type Referral struct{ Owner string }

// newWaiter takes a waiter from the pool. The waiter may be freed once it is in no
// queue and any pending wake has been received.
func (b *Broker) newWaiter(pin, limit int, referable bool) *waiter {
	w := b.waiters.Get().(*waiter)
	w.pin, w.max, w.referable = pin, limit, referable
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

// waiters holds the parked consumers of one topic, in one shared FIFO and one FIFO
// per pinned partition. They are separate because the pump stops at the first
// waiter in a FIFO that it cannot serve, which is correct only if all waiters in
// that FIFO wait for the same partitions.
type waiters struct {
	parked atomic.Int64 // number of waiters; every wake reads it without the lock

	mu        sync.Mutex // guards all below and every queued waiter
	shared    fifo
	pinned    map[int]*fifo
	tokens    map[string]*waiter // the tokens in shared, by node
	announced []*announcement    // oldest first
	closed    bool
	gone      bool // closed because the topic was deleted or recreated, not because the node is stopping
}

// join queues w, at the front if it has waited before. A closed queue wakes w
// immediately.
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

// leave removes w from the queue. It returns false if w was already served or
// dismissed; the caller must then receive from w.wake.
func (q *waiters) leave(w *waiter) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if w.list == nil {
		return false
	}
	q.takeOut(w)
	return true
}

// takeOut removes a queued waiter, and its pinned FIFO if that becomes empty. The
// caller holds mu.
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

// close dismisses all current and future waiters. If gone is true they are told to
// scan again, because the topic may have been recreated.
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

// refer refers the oldest referable consumer to other leaders. It returns false if
// no such consumer is parked.
func (q *waiters) refer(to *Referral) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for w := q.shared.head; w != nil; w = w.next {
		if w.referable {
			q.takeOut(w)
			w.referral = to
			w.wake <- struct{}{}
			return true
		}
	}
	return false
}

// serve gives the visited topic's available records to its waiters, pinned waiters
// first, until records or waiters run out. It calls v under the lock, so that a
// waiter cannot leave between being chosen and getting its reservations.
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

// servePinned serves the oldest waiter of one partition. The lock is released
// between waiters so that a long queue does not block new arrivals.
func (q *waiters) servePinned(v *visit, pin int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	f := q.pinned[pin]
	return f != nil && q.deliver(v, f.head, f.head.max)
}

// serveShared serves the oldest waiter in the shared FIFO. Records announced to
// other nodes are held back, so the waiter gets only what is available beyond those
// (WAIT-4).
func (q *waiters) serveShared(v *visit) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	w := q.shared.head
	if w == nil {
		return false
	}
	if w.token == nil && len(q.announced) == 0 {
		return q.deliver(v, w, w.max)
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
		return q.deliver(v, w, int(min(spare, int64(w.max))))
	}
	q.takeOut(w)
	if a := v.b.notifier.announce(v.t, w.token); a != nil {
		q.announced = append(q.announced, a)
	}
	return true
}

// deliver reserves records for w and wakes it. The caller holds mu.
func (q *waiters) deliver(v *visit, w *waiter, limit int) bool {
	if !v.reserve(w, limit) {
		return false
	}
	q.takeOut(w)
	w.wake <- struct{}{}
	return true
}
