package lease

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// Hide tells the table of committed records that no consumer may get. Each costs a bit until
// the deliveries reach it, and is then settled. So it leaves no gap of its own, however many records wait before it.
// A leased record is left to its reader.
func (t *Table) Hide(offsets []int64) (ev Event) {
	t.Grow(slices.Max(offsets) + 1)
	for _, offset := range offsets {
		if _, leased := t.leases[offset]; leased || !t.unsettled(offset) {
			continue
		}
		if offset >= t.next {
			t.hidden.Add(offset)
		} else {
			t.Remove(offset)
			ev.Dirty = true
		}
	}
	before := t.hidden.Len()
	t.fresh()
	ev.Dirty = ev.Dirty || t.hidden.Len() < before
	return ev
}

// FirstHidden returns the lowest hidden offset that is not settled, or math.MaxInt64.
func (t *Table) FirstHidden() int64 {
	t.fresh()
	return t.hidden.Next(0)
}

// settleHidden settles the hidden records below end.
func (t *Table) settleHidden(end int64) {
	if t.hidden.Len() == 0 {
		return
	}
	for start := t.hidden.Next(0); start < end; start = t.hidden.Next(0) {
		r := model.Run{Start: start, End: t.hidden.Skip(start)}
		t.hidden.Remove(r.Start, r.End)
		t.ahead.addRun(r)
	}
	t.advance()
}
