package lease

import (
	"cmp"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Entry is what must be stored about one unsettled record.
type Entry = model.DeliveryState

// wallTime relates the table's monotonic time to the wall clock.
type wallTime struct{ at, unixMS int64 }

func (w wallTime) toUnixMS(at int64) int64 { return w.unixMS + (at-w.at)/int64(time.Millisecond) }

// SetWall tells the table the wall-clock time at now. Deliveries are stamped with the
// last such time, and the times in entries are derived from it.
func (t *Table) SetWall(now, unixMS int64) { t.wall = wallTime{now, unixMS} }

// entry returns the entry of an unsettled offset.
func (t *Table) entry(offset int64) Entry {
	e := Entry{Offset: offset}
	if n := t.notes[offset]; n != nil {
		e = Entry{Offset: offset, Count: n.count, FirstAt: n.firstAt, Nacks: n.nacks, Marks: n.marks,
			Cause: n.cause, DiedAt: n.diedAt, Ticket: n.ticket, Reason: n.reason}
		if n.delay != 0 {
			e.NotBefore = t.wall.toUnixMS(n.until) + 2 // both clocks' fractions are rounded up: never early
		}
	}
	if l, ok := t.leases[offset]; ok {
		e.Count, e.FirstAt, e.Marks = l.count, l.firstAt, l.marks
	}
	return e
}

// Entries appends all entries to dst[:0], in offset order.
func (t *Table) Entries(dst []Entry) []Entry {
	offsets := make([]int64, 0, len(t.notes)+len(t.leases))
	for offset := range t.notes {
		offsets = append(offsets, offset)
	}
	for offset := range t.leases {
		offsets = append(offsets, offset)
	}
	return slices.DeleteFunc(t.entriesOf(dst[:0], offsets), Entry.Empty)
}

// entriesOf sorts offsets, and appends the entry of each unsettled one to dst once.
func (t *Table) entriesOf(dst []Entry, offsets []int64) []Entry {
	slices.Sort(offsets)
	for _, offset := range slices.Compact(offsets) {
		if t.unsettled(offset) {
			dst = append(dst, t.entry(offset))
		}
	}
	return dst
}

// unnotedMax bounds the offsets without an entry that Changes looks at.
const unnotedMax = 1 << 16

// changeLog tracks which entries changed since the last call of Changes.
type changeLog struct {
	notify  func() // nil = nothing is tracked
	pending bool   // notify was called
	partial bool   // offsets and from describe all changes; false = report everything
	// from is Table.next at the last call. Every record from there on counts as changed, so
	// a first delivery is not tracked one by one.
	from    int64
	offsets []int64
}

// OnChange starts tracking changes, and has f called at the first change of an entry
// after each call of Changes. f must not use the table.
func (t *Table) OnChange(f func()) { t.changes.notify = f }

func (t *Table) changed(offset int64) {
	c := &t.changes
	if c.notify == nil {
		return
	}
	if c.partial && offset < c.from {
		c.offsets = append(c.offsets, offset)
		if len(c.offsets) > 4*(len(t.leases)+len(t.notes))+keptEntries {
			c.partial, c.offsets = false, nil // listing everything is cheaper by now
		}
	}
	if !c.pending {
		c.pending = true
		c.notify()
	}
}

// Changes appends to dst[:0] the entries of unsettled records that changed since the last
// call, in offset order. An empty entry cancels an earlier one. If all is true, the list
// is complete and replaces all earlier entries: so it is at the first call and after Restart.
func (t *Table) Changes(dst []Entry) (changed []Entry, all bool) {
	c := t.changes
	t.changes = changeLog{notify: c.notify, partial: c.notify != nil, from: t.next}
	from := max(c.from, t.Frontier())
	// A damaged or unreadable range can hold any number of offsets without an entry.
	if open := t.next - from - t.ahead.within(from, t.next); !c.partial || open > int64(len(t.leases)+len(t.notes))+unnotedMax {
		return t.Entries(dst), true
	}
	dst = t.entriesOf(dst[:0], c.offsets)
	for offset := t.ahead.skip(from); offset < t.next; offset = t.ahead.skip(offset + 1) {
		if e := t.entry(offset); !e.Empty() {
			dst = append(dst, e)
		}
	}
	return dst, false
}

// Restore applies stored entries to a table that has delivered nothing, after SetWall. It
// ignores the entries of settled records and of those at or beyond hwm. It sorts entries.
func (t *Table) Restore(now, hwm int64, entries []Entry) {
	t.Grow(hwm)
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Compare(a.Offset, b.Offset) })
	for _, e := range entries {
		if e.Offset < t.next || e.Empty() || !t.unsettled(e.Offset) {
			continue
		}
		t.reach(e.Offset)
		t.next = e.Offset + 1
		if !t.restore(now, e, t.wall.toUnixMS(now)) {
			t.waiting.pushBack(single(e.Offset, max(0, e.Count), 0))
		}
	}
}

// restore gives an offset that is in no state the note that e describes, at the time
// unixMS of e's clock. It returns false if the record is neither delayed nor dying.
func (t *Table) restore(now int64, e Entry, unixMS int64) bool {
	n := t.remember(e)
	switch {
	case e.Cause != model.Alive && t.caps.DeadLetters:
		n.cause, n.diedAt, n.ticket = e.Cause, e.DiedAt, e.Ticket
		t.addDying(e.Offset)
	case e.Marks&model.DiesLate == 0 && t.dies(now, e.Offset, e.Count):
	case e.NotBefore > unixMS:
		left := min(e.NotBefore-unixMS, model.LeaseMax.Milliseconds()) // the clock may have been set back
		t.delay(e.Offset, n, later(now, time.Duration(left)*time.Millisecond))
	default:
		return false
	}
	return true
}

// remember stores the history in e, without a delay or a death.
func (t *Table) remember(e Entry) *note {
	n := t.note(e.Offset)
	*n = note{count: max(0, e.Count), firstAt: e.FirstAt, nacks: min(e.Nacks, model.BackoffStepsMax), marks: e.Marks, reason: e.Reason}
	return n
}
