package lease

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// unsettled reports whether an offset is visible and not resolved.
func (t *Table) unsettled(offset int64) bool {
	return offset >= t.Frontier() && offset < max(t.hwm, t.next) && !t.ahead.has(offset) && !t.corrupt.has(offset)
}

// Lookup returns the entry of an offset, which is empty if the record was never
// delivered. ok is false if the record is settled, or beyond what Grow announced.
func (t *Table) Lookup(offset int64) (e Entry, ok bool) {
	if !t.unsettled(offset) {
		return Entry{Offset: offset}, false
	}
	return t.entry(offset), true
}

// OutlivedLease reports whether a handle names an unsettled record, but not its present lease.
func (t *Table) OutlivedLease(h model.Handle) bool {
	_, leased := t.find(h.Offset, h.Nonce)
	return !leased && t.unsettled(h.Offset)
}

// Remove settles a record in any state. It returns false if the record was settled
// already, or is beyond what Grow announced.
func (t *Table) Remove(offset int64) (Event, bool) {
	if !t.unsettled(offset) {
		return Event{}, false
	}
	was := t.blocked()
	t.detach(offset)
	t.hidden.Remove(offset, offset+1)
	t.resolve(&t.ahead, offset)
	return Event{Dirty: true, Wake: was && !t.blocked()}, true
}

// settleOffset applies an ack or a timed extend without regard to the nonce. The extend
// leases the record and counts no delivery. A dying record is left to die.
func (t *Table) settleOffset(now int64, s model.Settlement) (Event, bool) {
	offset := s.Handle.Offset
	if s.Op == model.Ack {
		return t.Remove(offset)
	}
	if s.Op != model.Extend || !s.Timed || !t.unsettled(offset) || t.dying.has(offset) {
		return Event{}, false
	}
	l, leased := t.leases[offset]
	if s.Renews > 0 && (t.entry(offset).Count != int(s.Renews) || leased && l.nonce != s.Handle.Nonce) {
		return Event{}, false
	}
	if !leased {
		t.reach(offset + 1)
		t.detach(offset)
		e := t.entry(offset)
		l = lease{nonce: t.nonce(), count: e.Count, firstAt: e.FirstAt, marks: e.Marks}
		if s.Renews > 0 {
			l.nonce = s.Handle.Nonce
		}
		t.changed(offset)
	}
	t.start(now, offset, l, s.After)
	t.reviewOffset(offset)
	t.compact()
	return Event{}, true
}

// reach makes the untouched records below end waiting ones, so that any of them can be
// given another state.
func (t *Table) reach(end int64) {
	t.settleHidden(end)
	for s := range t.untouched(t.next, end) {
		t.waiting.pushBack(s)
	}
	t.next = max(t.next, end)
}

// detach takes an unsettled offset out of its state. An untouched one stays untouched.
func (t *Table) detach(offset int64) {
	_, leased := t.leases[offset]
	switch n := t.notes[offset]; {
	case leased:
		t.drop(offset)
	case n != nil && n.delay != 0:
		t.cancelDelay(n)
	case n != nil && n.cause != model.Alive:
		n.cause, n.diedAt, n.ticket = model.Alive, 0, 0
		t.dying.delete(offset)
	case offset < t.next && !t.waiting.delete(offset):
		t.undefer(offset)
	}
}

// undefer takes an offset out of the deferred stretches.
func (t *Table) undefer(offset int64) {
	for i, d := range t.unread {
		if d.Start <= offset && offset < d.End {
			var rest []deferredStretch
			for _, s := range d.without(offset) {
				rest = append(rest, deferredStretch{s, d.until})
			}
			t.unread = slices.Replace(t.unread, i, i+1, rest...)
			return
		}
	}
}
