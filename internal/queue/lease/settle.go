package lease

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// keptEntries is the spare capacity that each structure may keep while the table
// has no leases.
const keptEntries = 64

// crowdedLeases is the number of leases from which their map no longer stays in the cache.
const crowdedLeases = 4096

// Settle applies s to the lease that its handle names. It returns false,
// and settles nothing, if no live lease matches. Due leases are expired first, so a
// lease that is due at now can no longer be settled. The event is valid in both
// cases, because a consumer may be waiting for a record whose lease just expired
// (LSE-5). A settlement by offset needs no lease, and fails only if the record is
// settled.
func (t *Table) Settle(now int64, s model.Settlement) (Event, bool) {
	offset := s.Handle.Offset
	was := t.blocked()
	expired := t.expire(now)
	if s.Idempotent && offset < t.hwm && !t.unsettled(offset) {
		return Event{Wake: expired}, true
	}
	if s.ByOffset {
		ev, ok := t.settleOffset(now, s)
		ev.Wake = ev.Wake || expired
		return ev, ok
	}
	l, ok := t.find(offset, s.Handle.Nonce)
	if !ok {
		return Event{Wake: expired}, false
	}
	switch s.Op {
	case model.Ack:
		t.drop(offset)
		t.resolve(&t.ahead, offset)
		return Event{Dirty: true, Wake: expired || was && !t.blocked()}, true
	case model.Extend:
		length := max(t.caps.Visibility, time.Duration(l.lengthMS)*time.Millisecond)
		if s.Timed {
			length = s.After
		}
		t.start(now, offset, l, length)
		t.compact()
		return Event{Wake: expired}, true
	case model.Nack:
		t.drop(offset)
		t.releaseFollowers(offset)
		ready := t.nack(now, l, s)
		return Event{Wake: ready || expired || was && !t.blocked()}, true
	}
	return Event{Wake: expired}, false
}

// Release undoes reservations that never reached a consumer. The deliveries are not
// counted, and the records return to the front of the queue. It returns how many
// reservations were still valid; if that is above zero, the caller must wake the
// waiters.
func (t *Table) Release(leases []Lease) (n int) {
	for _, r := range slices.Backward(leases) {
		if l, ok := t.find(r.Offset, r.Nonce); ok {
			t.waiting.pushFront(single(r.Offset, t.undo(r.Offset, l), 0))
			t.releaseFollowers(r.Offset)
			n++
		}
	}
	return n
}

// Corrupt skips records that can never be read: the given leases, and every offset
// between the first of them and to that is neither resolved nor leased, because a
// whole range of the log may be damaged. It returns the number of skipped offsets,
// which the caller counts and logs. The cost depends on the number of runs, not of
// offsets.
func (t *Table) Corrupt(leases []Lease, to int64) (n int64, ev Event) {
	was, committed := t.blocked(), t.committed
	t.take(leases, to, func(s stretch) {
		t.corrupt.addRun(s.Run)
		for offset := s.Start; s.count > 0 && offset < s.End; offset++ {
			t.forget(offset)
		}
		n += s.End - s.Start
	})
	t.advance()
	t.reviewAll()
	return n, Event{Dirty: t.committed != committed, Wake: was && !t.blocked()}
}

// SetAside is like Corrupt for records that cannot be read now. It defers them for
// the backoff rest, which must be the same in every call. The failed deliveries are
// not counted. It returns the number of deferred offsets.
func (t *Table) SetAside(now int64, leases []Lease, to int64, rest time.Duration) (n int64, ev Event) {
	was := t.blocked()
	t.take(leases, to, func(s stretch) {
		s.after = 0
		n += s.End - s.Start
		if k := len(t.unread) - 1; k >= 0 && t.unread[k].until == now+int64(rest) && t.unread[k].joins(s) {
			t.unread[k].End = s.End
			return
		}
		t.unread = append(t.unread, deferredStretch{s, now + int64(rest)})
	})
	t.next = max(t.next, to)
	t.reviewAll()
	return n, Event{Wake: was && !t.blocked()}
}

// take releases the leases that are still valid, and calls f with every stretch of
// available offsets in [leases[0].Offset, to).
func (t *Table) take(leases []Lease, to int64, f func(stretch)) {
	t.Release(leases)
	t.settleHidden(to)
	from := leases[0].Offset
	if t.gate != nil {
		for _, s := range slices.Collect(t.parked(from, to)) {
			f(s)
		}
	} else if t.waiting.size > 0 {
		t.waiting.cut(from, to, f)
	}
	for s := range t.untouched(from, to) {
		f(s)
	}
}

// Jump moves the frontier forward to oldest, the log's oldest retained offset, and
// drops everything below it, including leases. from is the previous frontier; moved
// is false if the frontier was not behind oldest. The caller counts and logs the
// jump.
func (t *Table) Jump(oldest int64) (from int64, moved bool, ev Event) {
	from = t.Frontier()
	if oldest <= from {
		return from, false, Event{}
	}
	maps.DeleteFunc(t.leases, func(offset int64, _ lease) bool { return offset < oldest })
	t.WakeWatches()
	t.waiting.cut(0, oldest, nil)
	t.unread = slices.DeleteFunc(t.unread, func(a deferredStretch) bool { return a.End <= oldest })
	for i := range t.unread {
		t.unread[i].Start = max(t.unread[i].Start, oldest)
	}
	t.forgetBelow(oldest)
	t.ahead.trim(oldest)
	t.corrupt.trim(oldest)
	t.hidden.Remove(0, oldest)
	t.committed = oldest - 1
	t.advance()
	t.compact()
	t.reviewAll()
	return from, true, Event{Dirty: true, Wake: true}
}

// Expire ends every lease that is due. It returns how many leases and backoffs have
// expired since the last call, including those that other methods noticed first. If
// that is above zero, the caller must wake the waiters. When no lease is left,
// Expire also frees the memory that a burst left behind.
func (t *Table) Expire(now int64) int {
	t.expire(now)
	n := t.lapsed.n
	t.lapsed = expirations{}
	if len(t.leases) == 0 {
		t.shrink()
	}
	return n
}

// NextExpiry returns when Expire will next have something to report; ok is false if
// nothing is pending. The time is in the past if another method has already noticed
// an expiry.
func (t *Table) NextExpiry() (at int64, ok bool) {
	if t.lapsed.n > 0 {
		return t.lapsed.at, true
	}
	for len(t.due) > 0 && !t.live(t.due[0]) {
		t.due.pop()
	}
	at = math.MaxInt64
	if len(t.due) > 0 {
		at, ok = t.due[0].expires, true
	}
	if len(t.unread) > 0 {
		at, ok = min(at, t.unread[0].until), true
	}
	if g := t.gate; g != nil && g.paused {
		at, ok = min(at, g.resumeAt), true
	}
	if retry, found := t.nextRetry(); found {
		at, ok = min(at, retry), true
	}
	return at, ok
}

// expire ends the leases and backoffs that are due at now, and reports whether
// there were any.
func (t *Table) expire(now int64) bool {
	before := t.lapsed.n
	for len(t.due) > 0 && t.due[0].expires <= now {
		d := t.due.pop()
		if !t.live(d) {
			continue
		}
		l := t.leases[d.offset]
		t.end(d.offset)
		t.releaseFollowers(d.offset)
		t.giveBack(now, d.offset, l, 0)
		t.noteExpiration(d.expires)
	}
	t.endDelays(now)
	if g := t.gate; g != nil && g.paused && g.resumeAt <= now {
		g.paused = false
		t.noteExpiration(g.resumeAt)
	}
	rested := 0
	for rested < len(t.unread) && t.unread[rested].until <= now {
		t.noteExpiration(t.unread[rested].until)
		rested++
	}
	for _, a := range slices.Backward(t.unread[:rested]) {
		t.waiting.pushFront(a.stretch)
	}
	t.unread = slices.Delete(t.unread, 0, rested)
	return t.lapsed.n > before
}

func (t *Table) noteExpiration(at int64) {
	if t.lapsed.n == 0 {
		t.lapsed.at = at
	}
	t.lapsed.n++
}

func (t *Table) find(offset, nonce int64) (lease, bool) {
	l, ok := t.leases[offset]
	return l, ok && l.nonce == nonce
}

// live reports whether d is the deadline that ends its lease.
func (t *Table) live(d deadline) bool {
	l, ok := t.leases[d.offset]
	return ok && l.due == d.id
}

func single(offset int64, count int, after int64) stretch {
	return stretch{model.Run{Start: offset, End: offset + 1}, count, after}
}

// drop ends a lease and leaves a stale deadline behind.
func (t *Table) drop(offset int64) {
	t.end(offset)
	t.compact()
}

// compact drops stale deadlines once they outnumber the live ones, of which there
// is one per lease; so the heap holds at most twice the leases plus one.
func (t *Table) compact() {
	// Behind many old leases, the newest deadlines are the last leaves. Dropping the stale
	// ones at once avoids the pass below, which misses the cache at every old lease.
	for len(t.leases) > crowdedLeases && !t.live(t.due[len(t.due)-1]) {
		t.due = t.due[:len(t.due)-1]
	}
	if len(t.due) <= 2*len(t.leases) {
		return
	}
	kept := t.due[:0]
	for _, d := range t.due {
		if t.live(d) {
			kept = append(kept, d)
		}
	}
	t.due = kept
	t.due.fix()
}

// resolve marks an offset as settled or skipped. It advances the frontier if the
// offset is the frontier, and otherwise adds the offset to set.
func (t *Table) resolve(set *runs, offset int64) {
	t.forget(offset)
	t.unindex(offset)
	if offset != t.Frontier() {
		set.add(offset)
		return
	}
	t.committed = offset
	t.advance()
}

// advance moves the frontier past the resolved offsets directly above it.
func (t *Table) advance() {
	for {
		end := t.corrupt.skip(t.ahead.skip(t.Frontier()))
		if end == t.Frontier() {
			break
		}
		t.committed = end - 1
		t.ahead.trim(end)
		t.corrupt.trim(end)
	}
	t.next = max(t.next, t.Frontier())
}

// shrink frees the memory of a burst. Every lease has had a deadline, so the heap's
// capacity also bounds the size that the lease map reached.
func (t *Table) shrink() {
	if cap(t.due) > keptEntries {
		t.leases, t.due = nil, nil
	}
	if len(t.notes) == 0 {
		t.notes, t.retries = nil, nil
	}
	t.gate.shrink()
	t.dying.shrink()
	t.waiting.shrink()
	t.ahead.shrink()
	t.corrupt.shrink()
}
