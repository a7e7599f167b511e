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
	Delayed       int64 // waiting for the time of a retry
	Dying         int64 // waiting to be moved to the dead-letter topic
	// FirstReady is the lowest ready offset, and FirstUnsettled the lowest offset of
	// any kind. Each is the end of the range if there is no such offset.
	FirstReady, FirstUnsettled int64
}

// Unsettled returns the number of offsets in all states.
func (d Depth) Unsettled() int64 {
	return d.Ready + d.Leased + d.Delayed + d.Dying
}

// Depth counts the offsets in [from, to). An offset is ready if it is neither
// resolved nor leased, even if the caps prevent its delivery now. The cost depends
// on the number of runs and leases, not on the number of offsets.
func (t *Table) Depth(from, to int64) Depth {
	t.fresh() // so that the first untouched record is not a hidden one
	d := Depth{FirstReady: to, Ready: -t.hidden.Count(from, to)}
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
	for offset := range t.delayedIn(from, to) {
		d.Delayed++
		d.FirstUnsettled = min(d.FirstUnsettled, offset)
	}
	if d.Dying = t.dying.within(from, to); t.dying.has(from) {
		d.FirstUnsettled = min(d.FirstUnsettled, from)
	} else {
		d.FirstUnsettled = min(d.FirstUnsettled, t.dying.next(from))
	}
	return d
}

// delayedIn yields the delayed records of [from, to), in no order.
func (t *Table) delayedIn(from, to int64) iter.Seq2[int64, *note] {
	return func(yield func(int64, *note) bool) {
		if t.delayed == 0 {
			return
		}
		for offset, n := range t.notes {
			if n.delay != 0 && offset >= from && offset < to && !yield(offset, n) {
				return
			}
		}
	}
}

// ready yields the stretches of [from, to) that are neither resolved nor leased, in no order.
func (t *Table) ready(from, to int64) iter.Seq[stretch] {
	return func(yield func(stretch) bool) {
		within := func(s stretch) bool {
			s.Start, s.End = max(s.Start, from), min(s.End, to)
			return s.Start >= s.End || yield(s)
		}
		for s := range t.returned() {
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

// Unsettled is a record that is ready, leased or delayed.
type Unsettled struct {
	Offset int64
	Count  int           // deliveries so far
	Left   time.Duration // remaining time of its lease or delay; 0 = ready
	Reason string        // of the last nack
}

func (t *Table) unsettledAt(offset int64, count int, left int64) Unsettled {
	return Unsettled{offset, count, time.Duration(left), t.entry(offset).Reason}
}

// Lowest returns the limit lowest offsets of list, in order.
func Lowest(list []Unsettled, limit int) []Unsettled {
	slices.SortFunc(list, func(a, b Unsettled) int { return cmp.Compare(a.Offset, b.Offset) })
	return list[:min(limit, len(list))]
}

// Ready lists the lowest ready offsets of [from, to), at most limit.
func (t *Table) Ready(from, to int64, limit int) (list []Unsettled) {
	for _, s := range slices.SortedFunc(t.ready(from, to), func(a, b stretch) int { return cmp.Compare(a.Start, b.Start) }) {
		for offset := t.hidden.Skip(s.Start); offset < s.End && len(list) < limit; offset = t.hidden.Skip(offset + 1) {
			list = append(list, t.unsettledAt(offset, s.count, 0))
		}
	}
	return list
}

// Leased lists the lowest offsets at or after from that have a live lease, at most
// limit.
func (t *Table) Leased(now, from int64, limit int) (list []Unsettled) {
	for _, d := range t.due {
		if d.offset >= from && d.expires > now && t.live(d) {
			list = append(list, t.unsettledAt(d.offset, t.leases[d.offset].count, d.expires-now))
		}
	}
	return Lowest(list, limit)
}

// Delayed lists the lowest offsets at or after from that wait for a retry, at most limit.
func (t *Table) Delayed(now, from int64, limit int) (list []Unsettled) {
	for offset, n := range t.delayedIn(from, t.next) {
		list = append(list, Unsettled{offset, n.count, time.Duration(max(0, n.until-now)), n.reason})
	}
	return Lowest(list, limit)
}

// EndLeases ends all leases as if no consumer had seen them, so that Purge settles
// their records too.
func (t *Table) EndLeases() {
	for offset, l := range t.leases {
		t.waiting.pushBack(single(offset, t.undo(offset, l), 0))
	}
}

// Purge settles every offset below hwm that has no live lease, and returns how many
// of those were at or after oldest. It changes the position.
func (t *Table) Purge(now, oldest, hwm int64) int64 {
	t.expire(now)
	hwm = max(hwm, t.next)
	d := t.Depth(oldest, hwm)
	t.hidden.Remove(0, hwm)
	gone := slices.Clone(t.ahead.live())
	for s := range t.ready(0, hwm) {
		gone = append(gone, s.Run)
	}
	for offset, n := range t.notes {
		if _, leased := t.leases[offset]; leased {
			continue
		}
		if n.delay != 0 || n.cause != model.Alive {
			gone = append(gone, model.Run{Start: offset, End: offset + 1})
		}
		delete(t.notes, offset)
	}
	slices.SortFunc(gone, func(a, b model.Run) int { return cmp.Compare(a.Start, b.Start) })
	t.ahead, t.dying, t.retries, t.delayed = runs{}, runs{}, nil, 0
	for _, r := range gone {
		t.ahead.addRun(r)
	}
	t.waiting, t.unread = queue{}, nil
	t.advance()
	t.reviewAll()
	return d.Ready + d.Delayed + d.Dying
}

// Restart resets the table to an offset before or after the frontier. Everything
// below the offset is settled, everything from it on counts as never delivered, and
// all leases end. It changes the position.
func (t *Table) Restart(offset int64) {
	old := *t
	*t = *New(t.caps, model.Position{Committed: offset - 1}, t.nonce)
	t.onDying, t.wall, t.changes.notify, t.watches = old.onDying, old.wall, old.changes.notify, old.watches
	t.WakeWatches()
	t.changed(offset)
}
