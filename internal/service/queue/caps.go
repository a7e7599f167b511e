package queue

import (
	"fmt"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
)

// identityCap bounds the messages that one caller has in flight on this node. A request that does not
// fit is rejected at once, never queued (LIM-8, LIM-9).
type identityCap struct {
	max  int    // 0 = off
	what string // consume or produce, for the error text

	mu   sync.Mutex     // guards held
	held map[string]int // by request.Caller.LimitKey
}

// capShare is what one request holds of a cap.
type capShare struct {
	cap    *identityCap
	id     string
	weight int
}

// raise brings the share up to weight, clamped to the cap. After an error the share is unchanged.
func (h *capShare) raise(weight int) error {
	k := h.cap
	more := min(weight, k.max) - h.weight
	if more <= 0 {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.held[h.id]+more > k.max {
		return &model.Refusal{Status: 429, Code: "too_many_in_flight", RetryAfter: "1",
			Text: fmt.Sprintf("too many in-flight %s requests for this identity (limit %d per node)", k.what, k.max)}
	}
	k.held[h.id] += more
	h.weight += more
	return nil
}

// extend brings the share as near to weight as there is room, and returns how much of weight it covers.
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

// release returns the whole share. It is idempotent.
func (h *capShare) release() { h.lower(0) }

// lower brings the share down to weight.
func (h *capShare) lower(weight int) {
	if h.weight <= weight {
		return
	}
	k := h.cap
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.held[h.id] -= h.weight - weight; k.held[h.id] == 0 {
		delete(k.held, h.id)
	}
	h.weight = weight
}
