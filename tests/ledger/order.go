package ledger

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Call is the time from sending a request to getting its response. The server acted at some moment in between,
// so the checks hold only what is wrong for every such moment against it.
type Call struct{ Sent, Answered time.Time }

// Outcome is what a client learned from a request.
type Outcome uint8

// The outcomes.
const (
	Unknown  Outcome = iota // the request may have been applied
	Applied                 // 2xx
	Rejected                // certainly not applied, such as a 410
)

// OrderOp is what a consumer does with a lease.
type OrderOp uint8

// The operations. An extend restarts the lease with its original length.
const (
	OrderAck OrderOp = iota
	OrderNack
	OrderExtend
)

// OrderLease is one delivery of a message with a key. ID is unique to the message.
type OrderLease struct {
	Key, ID   string
	Partition int
	Offset    int64

	batch   *orderBatch
	settles []orderSettle
}

type orderBatch struct {
	Call
	consumer string
	length   time.Duration
	leases   []*OrderLease
}

type orderSettle struct {
	Call
	op      OrderOp
	outcome Outcome
}

type orderProduce struct {
	Call
	id      string
	outcome Outcome
}

// OrderHistory records what the clients of one ordered topic were told, and checks it against. It
// is safe for concurrent use.
type OrderHistory struct {
	// AckLoss is how long before a failure an ack may be confirmed and still be lost.
	AckLoss time.Duration

	mu       sync.Mutex
	produces map[string][]orderProduce // by key
	leases   map[string][]*OrderLease  // by key
	failures []Call
}

// NewOrderHistory returns an empty history.
func NewOrderHistory(ackLoss time.Duration) *OrderHistory {
	return &OrderHistory{AckLoss: ackLoss, produces: map[string][]orderProduce{}, leases: map[string][]*OrderLease{}}
}

// Produced records a produce of one message.
func (h *OrderHistory) Produced(c Call, key, id string, outcome Outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.produces[key] = append(h.produces[key], orderProduce{c, id, outcome})
}

// Delivered records the messages of one consume response, in its order, with leases of the given length.
func (h *OrderHistory) Delivered(c Call, consumer string, length time.Duration, leases []*OrderLease) {
	h.mu.Lock()
	defer h.mu.Unlock()
	b := &orderBatch{c, consumer, length, leases}
	for _, l := range leases {
		l.batch = b
		h.leases[l.Key] = append(h.leases[l.Key], l)
	}
}

// Settled records an ack, nack or extend of a lease. Those of one lease must not overlap.
func (h *OrderHistory) Settled(c Call, l *OrderLease, op OrderOp, outcome Outcome) {
	h.mu.Lock()
	defer h.mu.Unlock()
	l.settles = append(l.settles, orderSettle{c, op, outcome})
}

// Failed records a period in which a partition leader may have died or lost its leadership without a transfer.
// That ends its leases and may undo its last acks.
func (h *OrderHistory) Failed(from, to time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failures = append(h.failures, Call{from, to})
}

// Check returns the violations, at most problemsMax.
func (h *OrderHistory) Check() (problems []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(h.leases)) {
		report := func(format string, args ...any) {
			if len(problems) < problemsMax {
				problems = append(problems, fmt.Sprintf("key %q: ", key)+fmt.Sprintf(format, args...))
			}
		}
		leases := h.leases[key]
		byID := map[string][]*OrderLease{}
		for _, l := range leases {
			byID[l.ID] = append(byID[l.ID], l)
		}
		checkCommitOrder(h.produces[key], leases, byID, report)
		h.checkExclusive(leases, report)
		h.checkDeliveryOrder(leases, byID, report)
	}
	return problems
}

type reporter func(format string, args ...any)

// checkCommitOrder checks that a key has one partition, and that a message that was confirmed before another was
// sent has the lower offset and is not skipped.
func checkCommitOrder(produces []orderProduce, leases []*OrderLease, byID map[string][]*OrderLease, report reporter) {
	for _, l := range leases {
		if first := byID[l.ID][0]; l.Partition != leases[0].Partition || l.Offset != first.Offset {
			report("rerouted or stored twice: %s is at %d/%d, but its key or the message itself was seen elsewhere", l.ID, l.Partition, l.Offset)
		}
	}
	for _, b := range produces {
		for _, a := range produces {
			switch {
			case a.outcome != Applied || !a.Answered.Before(b.Sent) || byID[b.id] == nil:
			case byID[a.id] == nil:
				report("out of order: %s was delivered, but never %s, which was produced before it", b.id, a.id)
			case byID[a.id][0].Offset >= byID[b.id][0].Offset:
				report("out of order: %s was produced before %s but committed after it", a.id, b.id)
			}
		}
	}
}

// checkExclusive checks that no two batches certainly held leases of the key at the same time.
func (h *OrderHistory) checkExclusive(leases []*OrderLease, report reporter) {
	for _, a := range leases {
		end := h.heldUntil(a)
		for _, b := range leases {
			if a.batch == b.batch || b.batch.Answered.Before(a.batch.Answered) || !b.batch.Answered.Before(end) {
				continue
			}
			if a.batch.Answered.Before(b.batch.Sent) || b.batch.Answered.Before(h.heldUntil(b)) {
				report("leased at once: %s to %s and %s to %s", a.ID, a.batch.consumer, b.ID, b.batch.consumer)
			}
		}
	}
}

// heldUntil returns the earliest time at which a lease may have ended.
func (h *OrderHistory) heldUntil(l *OrderLease) time.Time {
	end, _ := l.ownEnd()
	for _, earlier := range l.batch.leases[:slices.Index(l.batch.leases, l)] {
		if at, acked := earlier.ownEnd(); earlier.Key == l.Key && !acked && at.Before(end) {
			end = at // l was released with it
		}
	}
	for _, f := range h.failures {
		if !f.Answered.Before(l.batch.Sent) && f.Sent.Before(end) {
			end = f.Sent
		}
	}
	return end
}

// ownEnd returns the earliest time at which l's own requests or deadline may have ended it, and whether it was
// certainly acked.
func (l *OrderLease) ownEnd() (end time.Time, acked bool) {
	end = l.batch.Sent.Add(l.batch.length)
	for _, s := range l.settles {
		switch {
		case s.op == OrderExtend && s.outcome == Applied:
			end = s.Sent.Add(l.batch.length)
		case s.op != OrderExtend && s.outcome != Rejected:
			if s.Sent.Before(end) {
				end = s.Sent
			}
			return end, s.op == OrderAck && s.outcome == Applied
		}
	}
	return end, false
}

// checkDeliveryOrder checks that each earlier message of the key precedes a delivery in its batch or may have
// been acked by then, and that only a failure brings back an acked message.
func (h *OrderHistory) checkDeliveryOrder(leases []*OrderLease, byID map[string][]*OrderLease, report reporter) {
	messages := slices.SortedFunc(maps.Values(byID), func(a, b []*OrderLease) int { return cmp.Compare(a[0].Offset, b[0].Offset) })
	for _, l := range leases {
		before := l.batch.leases[:slices.Index(l.batch.leases, l)]
		for _, m := range messages {
			inBatch := slices.ContainsFunc(before, func(e *OrderLease) bool { return e.ID == m[0].ID })
			switch {
			case m[0].Offset > l.Offset && inBatch:
				report("out of order: %s precedes %s in a batch", m[0].ID, l.ID)
			case m[0].Offset < l.Offset && !inBatch && !mayBeAcked(m, l.batch.Call):
				report("out of order: %s was delivered to %s while %s was not acked", l.ID, l.batch.consumer, m[0].ID)
			case m[0].ID == l.ID && h.ackStuck(m, l.batch.Call):
				report("out of order: %s was delivered again after its ack, without a failure", l.ID)
			}
		}
	}
}

// mayBeAcked reports whether the message with these deliveries may have been acked when a consume was served.
// An ack does not count if the message was delivered again after it.
func mayBeAcked(deliveries []*OrderLease, consume Call) bool {
	for _, d := range deliveries {
		for _, s := range d.settles {
			undone := func(again *OrderLease) bool {
				return s.Answered.Before(again.batch.Sent) && again.batch.Answered.Before(consume.Sent)
			}
			if s.op == OrderAck && s.outcome != Rejected && !s.Sent.After(consume.Answered) && !slices.ContainsFunc(deliveries, undone) {
				return true
			}
		}
	}
	return false
}

// ackStuck reports whether an ack of the message was confirmed before a consume, and no failure can have undone it.
func (h *OrderHistory) ackStuck(deliveries []*OrderLease, consume Call) bool {
	for _, d := range deliveries {
		for _, s := range d.settles {
			undoes := func(f Call) bool {
				return !f.Answered.Before(s.Sent) && !f.Sent.After(s.Answered.Add(h.AckLoss)) && !f.Sent.After(consume.Answered)
			}
			if s.op == OrderAck && s.outcome == Applied && s.Answered.Before(consume.Sent) && !slices.ContainsFunc(h.failures, undoes) {
				return true
			}
		}
	}
	return false
}
