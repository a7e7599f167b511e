package bitset

import (
	"math/rand/v2"
	"testing"
)

func TestSetAgreesWithASliceOfFlags(t *testing.T) {
	const size = 5 * pageBits
	r := rand.New(rand.NewPCG(1, 2))
	var s Set
	var want [size + 1]bool
	count := func(from, to int64) (n int64) {
		for _, has := range want[from:to] {
			if has {
				n++
			}
		}
		return n
	}
	for range 2000 {
		from := r.Int64N(size)
		to := min(size, from+1+r.Int64N(1<<r.IntN(13)))
		n := count(from, to)
		if got := s.Count(from, to); got != n {
			t.Fatalf("Count(%d, %d) = %d, want %d", from, to, got, n)
		}
		next, skip := from, from
		for next < size && !want[next] {
			next++
		}
		if next == size {
			next = None
		}
		for want[skip] {
			skip++
		}
		if s.Next(from) != next || s.Skip(from) != skip || s.Has(from) != want[from] || s.Len() != count(0, size) {
			t.Fatalf("at %d: Next %d, Skip %d, Has %v, Len %d; want %d, %d, %v, %d",
				from, s.Next(from), s.Skip(from), s.Has(from), s.Len(), next, skip, want[from], count(0, size))
		}
		add := r.IntN(2) == 0
		if !add && s.Remove(from, to) != n {
			t.Fatalf("Remove(%d, %d) did not return %d", from, to, n)
		}
		for x := from; x < to; x++ {
			if want[x] = add; add {
				s.Add(x)
			}
		}
	}
	if s.Remove(0, None); s.pages != nil || s.Len() != 0 {
		t.Fatal("an empty set keeps memory")
	}
}
