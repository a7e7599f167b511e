package httpapi

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of request bodies in bytes (LIM-1 to LIM-4).
const (
	bodyMax      = model.PayloadBytesMax // 1 MiB: LIM-1, and one message (LIM-3)
	batchBodyMax = 16 << 20              // LIM-2, as sent and once decoded
	ackBodyMax   = 64 << 10              // LIM-4
)

// identityCap bounds what one identity has in flight on this node, by default 1,024 consumes
// (http.max_consume_in_flight_per_identity). A weight that
// does not fit is refused at once, never queued (LIM-8, LIM-9).
type identityCap struct {
	max  int    // 0 = off
	what string // consume or produce, for the text

	mu   sync.Mutex // guards held
	held map[string]int
}

func newIdentityCap(limit int, what string) *identityCap {
	return &identityCap{max: limit, what: what, held: map[string]int{}}
}

// capShare is what one request holds of a cap.
type capShare struct {
	cap    *identityCap
	id     string
	weight int
}

// take reserves weight, clamped to the cap, for id.
func (k *identityCap) take(id string, weight int) (capShare, error) {
	h := capShare{cap: k, id: id}
	err := h.raise(weight)
	return h, err
}

// raise brings what is held up to weight, clamped to the cap; on a refusal it
// keeps what it has.
func (h *capShare) raise(weight int) error {
	k := h.cap
	if k.max == 0 {
		return nil
	}
	more := min(weight, k.max) - h.weight
	if more <= 0 {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.held[h.id]+more > k.max {
		return k.refusal()
	}
	k.held[h.id] += more
	h.weight += more
	return nil
}

// extend brings what is held as near to weight as there is room, and answers how much of
// weight that covers.
func (h *capShare) extend(weight int) int {
	k := h.cap
	if k.max == 0 || weight <= h.weight {
		return weight
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	more := min(weight-h.weight, k.max-k.held[h.id])
	k.held[h.id] += more
	h.weight += more
	return h.weight
}

// release gives everything back. Idempotent.
func (h *capShare) release() {
	if h.weight == 0 {
		return
	}
	k := h.cap
	k.mu.Lock()
	defer k.mu.Unlock()
	if left := k.held[h.id] - h.weight; left > 0 {
		k.held[h.id] = left
	} else {
		delete(k.held, h.id)
	}
	h.weight = 0
}

func (k *identityCap) refusal() *refusal {
	return &refusal{
		Status: 429, Code: "too_many_in_flight", RetryAfter: "1",
		Text: fmt.Sprintf("too many in-flight %s requests for this identity (limit %d per node)", k.what, k.max),
	}
}

// budgetStep is the unit in which a batch body takes from the budget, and the
// size up to which it takes nothing (LIM-10).
const budgetStep = 1 << 20

// byteBudget bounds the batch bodies over 1 MiB this node reads at one time.
type byteBudget struct {
	max      int64 // 0 = off
	used     atomic.Int64
	rejected func() // counts a refusal
}

// budgetShare is what one body holds of the budget, and of the node's memory. A nil share covers
// anything.
type budgetShare struct {
	budget *byteBudget
	held   int64
	memory *bodyMemory // nil = not counted
}

// cover makes the hold enough for a body of size bytes.
func (h *budgetShare) cover(size int) error {
	if h == nil {
		return nil
	}
	if h.memory != nil {
		if err := h.memory.grow(int64(size)); err != nil {
			return err
		}
	}
	if h.budget.max == 0 || size <= budgetStep || int64(size) <= h.held {
		return nil
	}
	more := (int64(size)+budgetStep-1)/budgetStep*budgetStep - h.held
	if h.budget.used.Add(more) > h.budget.max {
		h.budget.used.Add(-more)
		h.budget.rejected()
		return errBudget
	}
	h.held += more
	return nil
}

// release gives back what it holds of the budget. Idempotent.
func (h *budgetShare) release() {
	h.budget.used.Add(-h.held)
	h.held = 0
}
