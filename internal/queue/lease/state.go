package lease

import (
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
}

// Held is an outstanding lease.
type Held struct {
	Offset int64         `json:"offset"`
	Nonce  int64         `json:"nonce"`
	Count  int           `json:"count"`
	Left   time.Duration `json:"left"`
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
	s := State{Position: t.Position(nil), Next: t.fresh()}
	for _, d := range t.due {
		if t.live(d) {
			l := t.leases[d.offset]
			s.Leases = append(s.Leases, Held{Offset: d.offset, Nonce: l.nonce, Count: l.count, Left: time.Duration(d.expires - now)})
		}
	}
	for _, w := range t.waiting.live() {
		s.Waiting = append(s.Waiting, Waiting{w.Run, w.count})
	}
	for _, a := range t.unread { // the new leader's disk may be able to read them
		s.Waiting = append(s.Waiting, Waiting{a.Run, a.count})
	}
	for _, r := range t.corrupt.live() {
		s.Waiting = append(s.Waiting, Waiting{Run: r})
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
	for _, h := range s.Leases {
		if t.leases == nil {
			t.leases = make(map[int64]lease)
		}
		t.dueID++
		t.leases[h.Offset] = lease{nonce: h.Nonce, due: t.dueID, count: h.Count}
		t.due.push(deadline{expires: now + int64(h.Left), offset: h.Offset, id: t.dueID})
	}
	for _, w := range s.Waiting {
		t.waiting.pushBack(stretch{Run: w.Run, count: w.Count})
	}
	return t, true
}
