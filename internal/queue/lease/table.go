// Package lease implements the in-flight table of one partition, which tracks which
// records are leased to consumers, which are settled, and which is delivered next.
// It is a pure state machine with no I/O, clock, goroutine or lock. The partition
// that owns a table serialises all calls and passes in the time as nanoseconds of
// one monotonic clock (docs/spec/delivery.md).
//
// # State
//
// An offset is resolved once it is settled or skipped. The frontier is the oldest
// unresolved offset. Every offset from the frontier on is in exactly one of eight
// states:
//
//	ahead      settled out of order
//	corrupt    skipped as damaged
//	leases     leased to a consumer
//	unread     deferred, because it cannot be read at the moment
//	waiting    leased before and available again
//	delayed    nacked, and waiting for the time of its retry
//	dying      waiting to be moved to the dead-letter topic
//	untouched  never leased (from next on)
//
// A message that came back from a consumer, or is dying, also has a note with its
// history. A message that is acked at its first delivery never gets one.
//
// # Order
//
// Records are delivered in offset order. After a nack or an expired lease, a record
// goes behind all records that were available at that moment, so a message that
// always fails blocks no other. A delayed record does so when its delay ends. A reserved record that never reached a consumer
// keeps its position.
//
// An ordered table (Caps.Ordered) delivers by key instead; see gate.
//
// # Bounds
//
// An unsettled record below a settled one leaves a gap between the settled runs.
// Caps.MaxAckedAhead limits both the number of gaps and the number of waiting
// and delayed records plus deferred ranges. When either reaches the limit, only waiting records
// and records in gaps are delivered. Acks are never rejected, so each of the
// MaxInFlight leases can still add one more: a table holds at most MaxAckedAhead +
// MaxInFlight settled runs, and as many waiting records. (The exception is a
// deferred range, which returns whole, with the records of one log frame.)
// The first DyingMax dying records count against no cap.
//
// # Cost
//
// Reserve and an in-order ack take O(log n) and allocate nothing once the table has
// reached its working size. An out-of-order ack moves at most half of the settled
// runs, at 16 bytes each. An unused table allocates no extra memory, and Expire
// frees the memory of a burst.
package lease

import (
	"math"
	"time"

	"github.com/narad-mq/narad/internal/base/bitset"
	"github.com/narad-mq/narad/internal/base/model"
)

// Caps are the topic limits that a table enforces. Changing them revokes no lease;
// it only affects new ones (LSE-6).
type Caps struct {
	MaxInFlight   int           // concurrent leases
	MaxAckedAhead int           // at this many gaps, only records left behind are delivered; see Table.Gaps
	Visibility    time.Duration // duration of a lease from its start or last extension
	MaxAgeMS      int64         // for the caller, which reads the records: they expire at this age; 0 = never
	Backoff       []int64       // delays in ms after the 1st, 2nd, … nack that names none; the last one repeats
	// DeadLetters says that the topic has a dead-letter topic. Without one nothing dies.
	DeadLetters   bool
	MaxDeliveries int // a record dies after this many deliveries; 0 = never
	// Ordered delivers the records of each key in order. It never changes. MaxAckedAhead
	// then limits the indexed records; see Table.window.
	Ordered bool
}

// Lease is one reservation of one record.
type Lease struct {
	Offset  int64
	Nonce   int64 // identifies this delivery; see model.Handle
	Expires int64 // first instant it is no longer live, in the caller's monotonic nanoseconds
	Count   int   // deliveries of this record so far, this one included
	FirstAt int64 // time of the first of them, in Unix ms; see Table.SetWall
}

// Event tells the caller what to do after a change to the table.
type Event struct {
	Dirty bool // Position changed: tell the offset committer, after unlocking
	Wake  bool // a record may have become available: wake waiters, after unlocking
}

// Table is the in-flight table of one partition. It is not safe for concurrent use.
type Table struct {
	caps  Caps
	nonce func() int64

	committed int64 // last offset of the resolved prefix, -1 = none
	next      int64 // lowest offset never leased, or indexed if ordered; > committed
	hwm       int64 // the highest high watermark that the caller has passed in
	leases    map[int64]lease
	due       heap              // one live deadline per lease; the others are stale
	dueID     uint64            // id of the newest deadline
	waiting   queue             // leased before and available again
	unread    []deferredStretch // deferred after a read error, in order of retry time
	ahead     runs              // settled, above the frontier
	corrupt   runs              // skipped as damaged, above the frontier; never persisted
	hidden    bitset.Set        // untouched records that no consumer may get; see Hide

	notes      map[int64]*note // of the records that came back from a consumer, or are dying
	notedBelow int64           // no offset from here on has a note
	retries    heap            // one live deadline per delayed record; the others are stale
	delayed    int             // delayed records
	dying      runs
	onDying    func()
	wall       wallTime
	changes    changeLog
	watches    []*Watch

	gate *gate // nil = not ordered

	lapsed expirations
}

// expirations counts the leases and read backoffs that have expired since the last
// Expire.
type expirations struct {
	n  int
	at int64 // when the first of them expired
}

// deferredStretch is an unreadable stretch that is not retried before until.
type deferredStretch struct {
	stretch
	until int64
}

type lease struct {
	nonce    int64
	due      uint64 // id of the deadline that ends it
	count    int
	firstAt  int64  // Unix ms
	lengthMS uint32 // the length that the consume chose; 0 = none
	marks    model.LeaseMarks
}

// New returns a table that continues from pos, with nothing leased. pos.Ahead is
// copied. nonce yields the secret part of each handle; see NewNonces.
func New(caps Caps, pos model.Position, nonce func() int64) *Table {
	t := &Table{caps: caps, nonce: nonce, committed: pos.Committed, next: pos.Committed + 1}
	if caps.Ordered {
		t.gate = new(gate)
	}
	for _, r := range pos.Ahead {
		t.ahead.append(r)
	}
	return t
}

// Grow tells the table that the records below hwm are visible. Records that are
// nacked or expire from now on are queued behind them.
func (t *Table) Grow(hwm int64) { t.hwm = max(t.hwm, hwm) }

// Reserve leases up to limit records below hwm, but at most model.ScanMessagesMax,
// and appends them to dst. The package comment describes the order.
func (t *Table) Reserve(dst []Lease, now, hwm int64, limit int) []Lease {
	return t.ReserveOn(model.LeaseTerms{}, dst, now, hwm, limit)
}

// ReserveOn is Reserve with the terms that a consumer chose.
func (t *Table) ReserveOn(terms model.LeaseTerms, dst []Lease, now, hwm int64, limit int) []Lease {
	t.Grow(hwm)
	t.expire(now)
	if t.gate != nil {
		return t.reserveInOrder(terms, dst, now, limit)
	}
	for range min(limit, model.ScanMessagesMax) {
		l, ok := t.reserve(now, hwm, terms)
		if !ok {
			break
		}
		dst = append(dst, l)
	}
	return dst
}

func (t *Table) reserve(now, hwm int64, terms model.LeaseTerms) (Lease, bool) {
	for len(t.leases) < t.caps.MaxInFlight {
		fresh := t.fresh()
		open := fresh < hwm && t.mayDeliverFresh(fresh)
		switch {
		case t.waiting.size > 0 && (!open || t.waiting.live()[0].after <= fresh):
			if offset, count := t.waiting.pop(); !t.dies(now, offset, count) {
				return t.deliver(now, offset, count, terms), true
			}
		case open:
			t.next = fresh + 1
			return t.deliver(now, fresh, 0, terms), true
		default:
			return Lease{}, false
		}
	}
	return Lease{}, false
}

// deliver leases an offset that is in no state and has been delivered count times
// before.
func (t *Table) deliver(now, offset int64, count int, terms model.LeaseTerms) Lease {
	l := lease{nonce: t.nonce(), count: count + 1, firstAt: t.wall.unixMS, marks: terms.Marks}
	if count > 0 {
		l.firstAt = t.note(offset).firstAt
	}
	length := t.caps.Visibility
	if terms.Chosen {
		length, l.lengthMS = terms.Length, uint32(terms.Length.Milliseconds())
	}
	t.changed(offset)
	return Lease{Offset: offset, Nonce: l.nonce, Expires: t.start(now, offset, l, length), Count: l.count, FirstAt: l.firstAt}
}

// start starts or restarts a lease, and returns its expiry time.
func (t *Table) start(now, offset int64, l lease, length time.Duration) (expires int64) {
	if t.leases == nil {
		t.leases = make(map[int64]lease)
	}
	expires = later(now, length)
	t.dueID++
	l.due = t.dueID
	t.leases[offset] = l
	t.due.push(deadline{expires: expires, offset: offset, id: l.due})
	return expires
}

// fresh returns the lowest offset that was never leased and is not resolved.
func (t *Table) fresh() int64 {
	for {
		t.settleHidden(t.next + 1)
		end := t.corrupt.skip(t.ahead.skip(t.next))
		if end == t.next {
			return end
		}
		t.next = end
	}
}

// Gaps returns the value that Caps.MaxAckedAhead limits: the number of gaps below
// settled runs, or the number of waiting and delayed records plus deferred stretches,
// whichever is larger.
func (t *Table) Gaps() int {
	exempt := min(t.dying.size, DyingMax)
	behind := int(min(t.waiting.size+t.dying.size-exempt, math.MaxInt32)) + t.delayed + len(t.unread)
	return max(len(t.ahead.live())-min(len(t.dying.live()), DyingMax), behind)
}

// mayDeliverFresh reports whether fresh, the lowest offset that was never leased,
// may be delivered: either there is room for another gap, or fresh lies in an
// existing gap.
func (t *Table) mayDeliverFresh(fresh int64) bool {
	if t.Gaps() < t.caps.MaxAckedAhead {
		return true
	}
	settled := t.ahead.live()
	return len(settled) > 0 && fresh < settled[len(settled)-1].Start
}

// Held reports whether Caps.MaxAckedAhead is holding back records below hwm.
func (t *Table) Held(hwm int64) bool {
	if t.gate != nil {
		t.reopen()
		return len(t.gate.of) >= t.window() && t.gate.open == 0 && t.unindexed() < hwm
	}
	if t.Gaps() < t.caps.MaxAckedAhead {
		return false
	}
	fresh := t.fresh()
	return fresh < hwm && !t.mayDeliverFresh(fresh)
}

// BlockedBy names the topic setting that holds back the ready records below hwm, if
// there are any; "" if none does.
func (t *Table) BlockedBy(hwm int64) string {
	switch {
	case t.caps.MaxInFlight == 0: // a table that is only looked at
	case len(t.leases) >= t.caps.MaxInFlight:
		return model.BlockedByInFlight
	case t.Held(hwm):
		return model.BlockedByAckedAhead
	}
	return ""
}

// blocked reports whether a cap prevents all deliveries.
func (t *Table) blocked() bool {
	return len(t.leases) >= t.caps.MaxInFlight || t.waiting.size == 0 && t.Held(math.MaxInt64)
}

// later returns now + d, or the last instant if that overflows.
func later(now int64, d time.Duration) int64 {
	if v := int64(d); now <= math.MaxInt64-v {
		return now + v
	}
	return math.MaxInt64
}

// SetCaps replaces the limits. It revokes no lease, and the new visibility timeout
// applies to leases that are taken or extended from now on. Wake is set if the
// change unblocks deliveries. Dying records that the new limits would not kill are
// delivered again.
func (t *Table) SetCaps(caps Caps) Event {
	was := t.blocked()
	t.caps = caps
	revived := t.reviveSpared()
	return Event{Wake: revived || was && !t.blocked()}
}

// Frontier returns the oldest unresolved offset.
func (t *Table) Frontier() int64 { return t.committed + 1 }

// Position returns the state to persist: the resolved prefix and the settled runs
// above it, which are copied into dst[:0]. Skipped offsets above the frontier are
// left out, because reading them reveals the damage again.
func (t *Table) Position(dst []model.Run) model.Position {
	return model.Position{Committed: t.committed, Ahead: append(dst[:0], t.ahead.live()...)}
}

// InFlight returns the number of leases, including those that are due but not yet
// expired.
func (t *Table) InFlight() int { return len(t.leases) }

// Available returns a lower bound on how many records below hwm could be reserved
// now, not counting leases that are due but not yet expired. It is above zero
// exactly when Reserve would return a record or find one that has used up its
// deliveries.
func (t *Table) Available(hwm int64) int64 {
	room := int64(t.caps.MaxInFlight - len(t.leases))
	if room <= 0 {
		return 0
	}
	if t.gate != nil {
		t.reopen()
		return min(int64(t.gate.open), room)
	}
	free, fresh := t.waiting.size, t.fresh()
	if !t.mayDeliverFresh(fresh) {
		hwm = 0
	} else if t.Gaps() >= t.caps.MaxAckedAhead {
		hwm = min(hwm, t.ahead.next(fresh)) // the rest of this gap
	}
	if hwm > fresh {
		free += hwm - fresh - t.ahead.within(fresh, hwm) - t.corrupt.within(fresh, hwm) - t.hidden.Count(fresh, hwm)
	}
	return min(free, room)
}
