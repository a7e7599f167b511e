package lease

import (
	"iter"
	"maps"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// unresolvedFrom returns the first offset from x on that is neither settled nor skipped.
func (t *Table) unresolvedFrom(x int64) int64 {
	for {
		y := t.corrupt.skip(t.ahead.skip(x))
		if y == x {
			return x
		}
		x = y
	}
}

// parked yields, in order, the stretches of [from, to) below next that an ordered table could
// lease but for their keys. The table does not list them: they are the offsets in no other state.
func (t *Table) parked(from, to int64) iter.Seq[stretch] {
	return func(yield func(stretch) bool) {
		to := min(to, t.next)
		var deferred runs
		for _, d := range t.unread {
			deferred.addRun(d.Run)
		}
		// Leased and noted offsets each have a state of their own.
		own := slices.AppendSeq(slices.Collect(maps.Keys(t.leases)), maps.Keys(t.notes))
		slices.Sort(own)
		for x := t.unresolvedFrom(max(from, t.Frontier())); x < to; x = t.unresolvedFrom(x) {
			for len(own) > 0 && own[0] < x {
				own = own[1:]
			}
			s := stretch{Run: model.Run{Start: x, End: min(to, t.ahead.next(x), t.corrupt.next(x), deferred.next(x))}}
			wanted := true
			switch {
			case deferred.has(x):
				s.End, wanted = deferred.skip(x), false
			case len(own) > 0 && own[0] == x:
				s.End, s.count, wanted = x+1, t.deliveries(x), t.available(x)
			case len(own) > 0:
				s.End = min(s.End, own[0])
			}
			if wanted && !yield(s) {
				return
			}
			x = s.End
		}
	}
}

// returned yields the available stretches below next.
func (t *Table) returned() iter.Seq[stretch] {
	if t.gate != nil {
		return t.parked(0, t.next)
	}
	return slices.Values(t.waiting.live())
}

// tiedRuns returns the runs of leases that are released together, for State.
func (t *Table) tiedRuns() (all [][]int64) {
	if t.gate == nil {
		return nil
	}
	listed := map[int64]bool{}
	for _, first := range slices.Sorted(maps.Keys(t.gate.followers)) {
		if listed[first] {
			continue
		}
		run := []int64{first}
		for _, offset := range t.gate.followers[first] {
			if _, leased := t.leases[offset]; leased {
				run, listed[offset] = append(run, offset), true
			}
		}
		all = append(all, run)
	}
	return all
}

// resumeTied ties the runs of a State again, after its leases are restored.
func (t *Table) resumeTied(all [][]int64) {
	if t.gate != nil {
		for _, run := range all {
			t.gate.tie(run)
		}
		t.reviewAll() // drops what is not leased
	}
}
