package ingress

import (
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"
)

// DSP-1: the tracker against a naive model; the checkpoint is the first seq not done, whatever
// the order of completions.
func TestDSP1TrackerAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		first := rapid.Uint64Range(1, 1<<40).Draw(t, "first")
		tr := newTracker(first)
		var open []uint64
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			for range rapid.IntRange(0, 3000).Draw(t, "taken") {
				open = append(open, tr.take())
			}
			for range rapid.IntRange(0, len(open)).Draw(t, "done") {
				i := len(open) / 2
				if rapid.Bool().Draw(t, "oldest") {
					i = 0
				}
				tr.done(open[i])
				open = append(open[:i], open[i+1:]...)
			}
			base := tr.frontier
			if len(open) > 0 {
				base = open[0]
			}
			if tr.base != base || tr.open != len(open) || tr.gapless() != (uint64(len(open)) == tr.frontier-base) {
				t.Fatalf("base %d, %d open, whole %v; want %d and %d up to %d", tr.base, tr.open, tr.gapless(), base, len(open), tr.frontier)
			}
		}
	})
}

// What is done costs no memory, however far apart what is not lies.
func TestTrackerForgetsWhatIsDone(t *testing.T) {
	tr := newTracker(1)
	const n = 300_000
	for range n {
		tr.take()
	}
	for _, i := range rand.Perm(n) {
		if i > 0 {
			tr.done(uint64(i) + 1)
		}
	}
	if tr.base != 1 || len(tr.blocks) != 1 {
		t.Fatalf("base %d, %d blocks for one record", tr.base, len(tr.blocks))
	}
	tr.done(1)
	if tr.base != n+1 || len(tr.blocks) != 0 {
		t.Fatalf("base %d, %d blocks after all is done", tr.base, len(tr.blocks))
	}
	if a := testing.AllocsPerRun(10_000, func() { tr.done(tr.take()) }); a != 0 {
		t.Fatalf("%v allocations a record", a)
	}
}

// The queue against a list of seqs: nothing is lost, doubled or out of order, and runs grow
// where they can.
func TestQueueAgainstModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q queue
		var want []uint64
		next := uint64(1)
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			switch rapid.IntRange(0, 3).Draw(t, "op") {
			case 0, 1:
				next += rapid.Uint64Range(0, 1).Draw(t, "gap")
				it := item{seq: next, n: 1, bytes: 10}
				if rapid.Bool().Draw(t, "in memory") {
					it.rec = &record{}
				}
				q.push(it)
				want = append(want, next)
				next++
			default:
				n := rapid.Uint64Range(1, 20).Draw(t, "n")
				taken := q.popRecords(n)
				count := uint64(0)
				for _, it := range taken {
					for i := range it.n {
						if want[count] != it.seq+i {
							t.Fatalf("popped %d, want %d", it.seq+i, want[count])
						}
						count++
					}
				}
				if count != min(n, uint64(len(want))) {
					t.Fatalf("popped %d of %d records, asked for %d", count, len(want), n)
				}
				if rapid.Bool().Draw(t, "put back") {
					q.unshift(taken)
				} else {
					want = want[count:]
				}
			}
			if q.bytes != int64(10*len(want)) {
				t.Fatalf("%d bytes for %d records", q.bytes, len(want))
			}
		}
	})
}
