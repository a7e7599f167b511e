package noderpc

import "time"

const (
	cancelGrace = 2 * time.Second // how long after a response a cancel may still arrive
	graceMax    = inFlightMax     // undo functions kept per stream; the oldest are dropped first
)

// graceQueue holds the undo functions of recent responses, by request id, in case a cancel crosses
// the response. add and take are O(1), because entries expire from the front. The owner does the
// locking.
type graceQueue struct {
	undo  map[uint64]func()
	order []graceEntry // oldest first; entries before head have been removed
	head  int
}

type graceEntry struct {
	id  uint64
	due time.Time
}

func newGraceQueue() graceQueue { return graceQueue{undo: map[uint64]func(){}} }

func (q *graceQueue) add(id uint64, undo func(), now time.Time) {
	q.expire(now)
	if len(q.order)-q.head >= graceMax {
		q.pop()
	}
	q.undo[id] = undo
	q.order = append(q.order, graceEntry{id, now.Add(cancelGrace)})
}

// take removes and returns the undo function for id, or nil if there is none or it has expired.
func (q *graceQueue) take(id uint64, now time.Time) func() {
	q.expire(now)
	undo := q.undo[id]
	delete(q.undo, id)
	return undo
}

func (q *graceQueue) expire(now time.Time) {
	for q.head < len(q.order) && !now.Before(q.order[q.head].due) {
		q.pop()
	}
}

// pop drops the oldest entry, and compacts the slice once half of it is unused.
func (q *graceQueue) pop() {
	delete(q.undo, q.order[q.head].id)
	q.head++
	if q.head*2 >= len(q.order) {
		q.order = q.order[:copy(q.order, q.order[q.head:])]
		q.head = 0
	}
}
