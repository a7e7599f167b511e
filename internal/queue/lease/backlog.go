package lease

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Depth counts what is unresolved in a range of offsets.
type Depth struct {
	Ready, Leased int64
	// FirstReady is the lowest ready offset, and FirstUnsettled the lowest ready or
	// leased offset. Each is the end of the range if there is no such offset.
	FirstReady, FirstUnsettled int64
}

// Depth counts the offsets in [from, to). An offset is ready if it is neither
// resolved nor leased, even if the caps prevent its delivery now. The cost depends
// on the number of runs and leases, not on the number of offsets.
func (t *Table) Depth(from, to int64) Depth {
	d := Depth{FirstReady: to}
	for s := range t.ready(from, to) {
		d.Ready += s.End - s.Start
		d.FirstReady = min(d.FirstReady, s.Start)
	}
	d.FirstUnsettled = d.FirstReady
	for offset := range t.leases {
		if offset >= from && offset < to {
			d.Leased++
			d.FirstUnsettled = min(d.FirstUnsettled, offset)
		}
	}
	return d
}

// ready yields the stretches of [from, to) that are neither resolved nor leased, in no order.
func (t *Table) ready(from, to int64) iter.Seq[stretch] {
	return func(yield func(stretch) bool) {
		within := func(s stretch) bool {
			s.Start, s.End = max(s.Start, from), min(s.End, to)
			return s.Start >= s.End || yield(s)
		}
		for _, s := range t.waiting.live() {
			if !within(s) {
				return
			}
		}
		for _, a := range t.unread {
			if !within(a.stretch) {
				return
			}
		}
		t.untouched(from, to)(yield)
	}
}

// untouched yields the stretches of [from, to) that were never leased and are not resolved.
func (t *Table) untouched(from, to int64) iter.Seq[stretch] {
	return func(yield func(stretch) bool) {
		for x := max(from, t.next); x < to; {
			if y := t.corrupt.skip(t.ahead.skip(x)); y != x {
				x = y
				continue
			}
			end := min(to, t.ahead.next(x), t.corrupt.next(x))
			if !yield(stretch{Run: model.Run{Start: x, End: end}}) {
				return
			}
			x = end
		}
	}
}

// Unsettled is a record that is ready or leased.
type Unsettled struct {
	Offset int64
	Count  int           // deliveries so far
	Left   time.Duration // remaining lease time; 0 = not leased
}

// Ready lists the lowest ready offsets of [from, to), at most limit.
func (t *Table) Ready(from, to int64, limit int) (list []Unsettled) {
	for _, s := range slices.SortedFunc(t.ready(from, to), func(a, b stretch) int { return cmp.Compare(a.Start, b.Start) }) {
		for offset := s.Start; offset < s.End && len(list) < limit; offset++ {
			list = append(list, Unsettled{Offset: offset, Count: s.count})
		}
	}
	return list
}

// Leased lists the lowest offsets at or after from that have a live lease, at most
// limit.
func (t *Table) Leased(now, from int64, limit int) (list []Unsettled) {
	for _, d := range t.due {
		if d.offset >= from && d.expires > now && t.live(d) {
			list = append(list, Unsettled{d.offset, t.leases[d.offset].count, time.Duration(d.expires - now)})
		}
	}
	slices.SortFunc(list, func(a, b Unsettled) int { return cmp.Compare(a.Offset, b.Offset) })
	return list[:min(limit, len(list))]
}

// Purge settles every offset below hwm that has no live lease, and returns how many
// of those were at or after oldest. It changes the position.
func (t *Table) Purge(now, oldest, hwm int64) int64 {
	t.expire(now)
	hwm = max(hwm, t.next)
	n := t.Depth(oldest, hwm).Ready
	for _, s := range slices.Collect(t.ready(0, hwm)) {
		t.ahead.addRun(s.Run)
	}
	t.waiting, t.unread = queue{}, nil
	t.advance()
	return n
}

// Restart resets the table to an offset before or after the frontier. Everything
// below the offset is settled, everything from it on counts as never delivered, and
// all leases end. It changes the position.
func (t *Table) Restart(offset int64) {
	*t = *New(t.caps, model.Position{Committed: offset - 1}, t.nonce)
}
