package lease

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// State is a table's full state, for a leadership transfer. With it, handles stay
// valid on the new leader and nothing is delivered twice. Deadlines are stored as
// remaining durations, because the nodes' clocks differ.
type State struct {
	Position model.Position `json:"position"`
	Next     int64          `json:"next"` // lowest offset never leased
	Leases   []Held         `json:"leases,omitempty"`
	Waiting  []Waiting      `json:"waiting,omitempty"` // available again, in delivery order
	// Entries are the notes, with times by the clock that showed At. Delayed and dying
	// records are in Waiting too, where a release without entries finds them.
	Entries []Entry `json:"entries,omitempty"`
	At      int64   `json:"at,omitempty"` // Unix ms
	// Tied lists the runs of leases of one key that end with an earlier one.
	Tied [][]int64 `json:"tied,omitempty"`
}

// Held is an outstanding lease.
type Held struct {
	Offset   int64            `json:"offset"`
	Nonce    int64            `json:"nonce"`
	Count    int              `json:"count"`
	Left     time.Duration    `json:"left"`
	FirstAt  int64            `json:"first_at,omitempty"`
	LengthMS uint32           `json:"length_ms,omitempty"` // that the consume chose
	Marks    model.LeaseMarks `json:"marks,omitempty"`
}

// Waiting is a range of records that were delivered Count times and are available
// again.
type Waiting struct {
	model.Run
	Count int `json:"count"`
}

// State returns the table's state at now.
func (t *Table) State(now int64) State {
	t.expire(now)
	next := t.fresh() // before the position is taken, because it may settle hidden records
	s := State{Position: t.Position(nil), Next: next, Tied: t.tiedRuns()}
	for _, d := range t.due {
		if t.live(d) {
			l := t.leases[d.offset]
			s.Leases = append(s.Leases, Held{Offset: d.offset, Nonce: l.nonce, Count: l.count, Left: time.Duration(d.expires - now),
				FirstAt: l.firstAt, LengthMS: l.lengthMS, Marks: l.marks})
		}
	}
	if len(s.Tied) > 0 { // of leases with the same deadline, the first of a run must expire first
		slices.SortFunc(s.Leases, func(a, b Held) int { return cmp.Compare(a.Offset, b.Offset) })
	}
	for w := range t.returned() {
		s.Waiting = append(s.Waiting, Waiting{w.Run, w.count})
	}
	for _, a := range t.unread { // the new leader's disk may be able to read them
		s.Waiting = append(s.Waiting, Waiting{a.Run, a.count})
	}
	for _, r := range t.corrupt.live() {
		s.Waiting = append(s.Waiting, Waiting{Run: r})
	}
	if len(t.notes) > 0 {
		s.At, s.Entries = t.wall.toUnixMS(now), t.entriesOf(nil, slices.Collect(maps.Keys(t.notes)))
	}
	for _, e := range s.Entries {
		if n := t.notes[e.Offset]; n.delay != 0 || n.cause != model.Alive {
			s.Waiting = append(s.Waiting, Waiting{model.Run{Start: e.Offset, End: e.Offset + 1}, e.Count})
		}
	}
	return s
}

// Resume returns a table that continues from s. If s does not account for every
// delivered record, Resume returns false and a table built from s.Position alone.
func Resume(caps Caps, s State, now int64, nonce func() int64) (*Table, bool) {
	t := New(caps, s.Position, nonce)
	known := t.ahead.within(t.Frontier(), s.Next)
	out := make(map[int64]bool, len(s.Leases))
	for _, h := range s.Leases {
		if h.Offset < t.Frontier() || h.Offset >= s.Next || h.Nonce <= 0 || out[h.Offset] {
			return t, false
		}
		out[h.Offset] = true
		known++
	}
	for _, w := range s.Waiting {
		if w.Start < t.Frontier() || w.End > s.Next || w.Start >= w.End {
			return t, false
		}
		known += w.End - w.Start
	}
	if known != max(0, s.Next-t.Frontier()) {
		return t, false
	}
	t.next = max(t.next, s.Next)
	t.SetWall(now, s.At)
	for _, h := range s.Leases {
		t.start(now, h.Offset, lease{nonce: h.Nonce, count: h.Count, firstAt: h.FirstAt, lengthMS: h.LengthMS, marks: h.Marks}, h.Left)
	}
	t.resumeTied(s.Tied)
	if t.notes == nil && len(s.Entries) > 0 {
		t.notes = make(map[int64]*note, len(s.Entries))
	}
	apart := make(map[int64]Entry, len(s.Entries)) // delayed or dying
	for _, e := range s.Entries {
		if t.unsettled(e.Offset) {
			t.remember(e)
			if e.NotBefore != 0 || e.Cause != model.Alive {
				apart[e.Offset] = e
			}
		}
	}
	for _, w := range s.Waiting {
		e, ok := apart[w.Start]
		delete(apart, w.Start)
		if !ok || w.End != w.Start+1 || out[w.Start] || !t.restore(now, e, s.At) {
			t.waiting.pushBack(stretch{Run: w.Run, count: w.Count})
		}
	}
	return t, true
}
