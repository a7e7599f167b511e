// Package lease is the in-flight table of one partition: which records are out
// with a consumer, which are settled, and which comes next. It is a pure state
// machine: no I/O, no clock, no goroutine and no lock. The partition that owns a
// table serialises every call and passes the time in as nanoseconds of one
// monotonic clock (docs/spec/delivery.md).
//
// # State
//
// The frontier is the oldest unresolved offset; everything below it is settled
// or skipped. Above it an offset is in exactly one of six places: the settled
// runs (ahead), the skipped runs (corrupt), the leases, those set aside because they
// cannot be read for now (unread), those that were leased and are free again (waiting)
// or, from next on, untouched.
//
// # Order
//
// Records are handed out in the order of their offsets. One that was given back, by a
// nack or by the end of its lease, goes behind those that waited then; one that nobody
// was shown keeps its turn. So a message that always fails holds up no other.
//
// # Bounds
//
// What was passed over leaves a gap among the settled runs. Caps.MaxAckedAhead bounds the
// gaps, the records given back and the stretches set aside, each: at it, only what was
// passed over is handed out. Acks are never refused, so that MaxInFlight leases may still
// add one of each: a table holds at most MaxAckedAhead + MaxInFlight settled runs, and as
// many records that wait. (A stretch that can be read again after it could not comes back
// whole, with the records of one frame of the log.)
//
// # Cost
//
// Reserve and an in-order ack take O(log n) and allocate nothing once the table
// has reached its working size; an out-of-order ack moves at most half of the
// settled runs, 16 bytes each. A table that was never used holds no memory of its
// own, and Expire gives the memory of a burst back.
package lease

import (
	"math"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Caps are the limits of a topic that a table applies. Changing them revokes no
// lease: it only stops new ones (LSE-6).
type Caps struct {
	MaxInFlight   int           // leases at once
	MaxAckedAhead int           // gaps left behind before only they are handed out, see Table.Gaps
	Visibility    time.Duration // life of a lease from its start or last extension
}

// Lease is one reservation of one record.
type Lease struct {
	Offset  int64
	Nonce   int64 // names this delivery; see model.Handle
	Expires int64 // first instant it is no longer live, in the caller's monotonic nanoseconds
	Count   int   // deliveries of this record so far, this one included
}

// Event says what a change means to others.
type Event struct {
	Dirty bool // Position changed: tell the offset committer, after unlocking
	Wake  bool // a record may have become available: wake waiters, after unlocking
}

// Table is the in-flight table of one partition. The owner locks it.
type Table struct {
	caps  Caps
	nonce func() int64

	committed int64 // last offset of the resolved prefix, -1 = none
	next      int64 // lowest offset never leased by this table; > committed
	hwm       int64 // high watermark, as far as the owner told
	leases    map[int64]lease
	due       heap    // one live deadline per lease; the others are stale
	dueID     uint64  // of the newest deadline
	waiting   queue   // leased before and free again
	unread    []aside // cannot be read for now; the first to be tried again comes first
	ahead     runs    // settled, above the frontier
	corrupt   runs    // skipped as damaged, above the frontier; never persisted

	lapsed lapses
}

// lapses are what ended by time since the last Expire: leases, and the rests of what could
// not be read.
type lapses struct {
	n  int
	at int64 // when the first of them ended
}

// aside is a stretch that cannot be read before the time until.
type aside struct {
	stretch
	until int64
}

type lease struct {
	nonce int64
	due   uint64 // id of the deadline that ends it
	count int
}

// New returns a table that continues from pos, with nothing leased. pos.Ahead is
// copied. nonce yields the secret part of each handle; see NewNonces.
func New(caps Caps, pos model.Position, nonce func() int64) *Table {
	t := &Table{caps: caps, nonce: nonce, committed: pos.Committed, next: pos.Committed + 1}
	for _, r := range pos.Ahead {
		t.ahead.append(r)
	}
	return t
}

// Grow tells that records below hwm are visible: what is given back from now on goes behind
// them.
func (t *Table) Grow(hwm int64) { t.hwm = max(t.hwm, hwm) }

// Reserve leases up to limit records below hwm, at most model.ScanMessagesMax, in the order
// of the package comment, and appends them to dst.
func (t *Table) Reserve(dst []Lease, now, hwm int64, limit int) []Lease {
	t.Grow(hwm)
	t.expire(now)
	for range min(limit, model.ScanMessagesMax) {
		l, ok := t.reserve(now, hwm)
		if !ok {
			break
		}
		dst = append(dst, l)
	}
	return dst
}

func (t *Table) reserve(now, hwm int64) (Lease, bool) {
	if len(t.leases) >= t.caps.MaxInFlight {
		return Lease{}, false
	}
	fresh := t.fresh()
	open := fresh < hwm && t.mayPass(fresh)
	switch {
	case t.waiting.size > 0 && (!open || t.waiting.live()[0].after <= fresh):
		offset, count := t.waiting.pop()
		return t.lease(now, offset, count), true
	case open:
		t.next = fresh + 1
		return t.lease(now, fresh, 0), true
	}
	return Lease{}, false
}

// lease takes an offset that was delivered count times.
func (t *Table) lease(now, offset int64, count int) Lease {
	if t.leases == nil {
		t.leases = make(map[int64]lease)
	}
	l := lease{nonce: t.nonce(), count: count + 1}
	return Lease{Offset: offset, Nonce: l.nonce, Expires: t.start(now, offset, l), Count: l.count}
}

// start begins a lease's time, or begins it anew, and returns when it ends.
func (t *Table) start(now, offset int64, l lease) (expires int64) {
	expires = t.expiry(now)
	t.dueID++
	l.due = t.dueID
	t.leases[offset] = l
	t.due.push(deadline{expires: expires, offset: offset, id: l.due})
	return expires
}

// fresh is the lowest offset that was never leased and is not resolved.
func (t *Table) fresh() int64 {
	for {
		end := t.corrupt.skip(t.ahead.skip(t.next))
		if end == t.next {
			return end
		}
		t.next = end
	}
}

// Gaps is what Caps.MaxAckedAhead bounds: the gaps below settled runs, or the records and
// stretches that were given back or set aside, whichever are more.
func (t *Table) Gaps() int {
	return max(len(t.ahead.live()), int(min(t.waiting.size, math.MaxInt32))+len(t.unread))
}

// mayPass reports whether fresh, the lowest offset that was never leased, may be handed
// out: it lies in a gap, or there may be one more.
func (t *Table) mayPass(fresh int64) bool {
	if t.Gaps() < t.caps.MaxAckedAhead {
		return true
	}
	settled := t.ahead.live()
	return len(settled) > 0 && fresh < settled[len(settled)-1].Start
}

// Held reports whether records below hwm wait because of Caps.MaxAckedAhead.
func (t *Table) Held(hwm int64) bool {
	if t.Gaps() < t.caps.MaxAckedAhead {
		return false
	}
	fresh := t.fresh()
	return fresh < hwm && !t.mayPass(fresh)
}

// blocked reports whether a cap keeps the table from handing anything out.
func (t *Table) blocked() bool {
	return len(t.leases) >= t.caps.MaxInFlight || t.waiting.size == 0 && t.Held(math.MaxInt64)
}

func (t *Table) expiry(now int64) int64 {
	if v := int64(t.caps.Visibility); now <= math.MaxInt64-v {
		return now + v
	}
	return math.MaxInt64
}

// SetCaps replaces the limits. It revokes nothing, and the visibility applies to
// leases taken or extended from now on. Wake is set when a cap was in the way.
func (t *Table) SetCaps(caps Caps) Event {
	was := t.blocked()
	t.caps = caps
	return Event{Wake: was && !t.blocked()}
}

// Frontier is the oldest unresolved offset.
func (t *Table) Frontier() int64 { return t.committed + 1 }

// Position is what may be persisted: the resolved prefix and the settled runs
// above it, copied into dst[:0]. Skipped offsets above the frontier are not part
// of it; they are found again by reading.
func (t *Table) Position(dst []model.Run) model.Position {
	return model.Position{Committed: t.committed, Ahead: append(dst[:0], t.ahead.live()...)}
}

// InFlight is the number of leases, those that are due but not yet ended included.
func (t *Table) InFlight() int { return len(t.leases) }

// Available is how many records below hwm could be reserved now at least, leases that are
// due but not yet ended aside. It is above zero exactly when Reserve would yield a record.
func (t *Table) Available(hwm int64) int64 {
	room := int64(t.caps.MaxInFlight - len(t.leases))
	if room <= 0 {
		return 0
	}
	free, fresh := t.waiting.size, t.fresh()
	if !t.mayPass(fresh) {
		hwm = 0
	} else if t.Gaps() >= t.caps.MaxAckedAhead {
		hwm = min(hwm, t.ahead.next(fresh)) // the rest of this gap
	}
	if hwm > fresh {
		free += hwm - fresh - t.ahead.within(fresh, hwm) - t.corrupt.within(fresh, hwm)
	}
	return min(free, room)
}
