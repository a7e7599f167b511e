package fanout

import (
	"math/bits"
	"slices"
	"strings"
)

// copied tells which records behind a position are in the child already: bit i%8 of byte
// i/8 stands for the offset i behind it. A cursor that ends while some partitions of the
// child have their share of a slab and others do not leaves one, or the next cursor would
// copy all of the slab again. Its last byte is never 0.
type copied string

// copiedOf has the offsets below n for which in is true; slabRecordsMax of them count.
func copiedOf(n int64, in func(i int64) bool) copied {
	b := make([]byte, (min(max(n, 0), slabRecordsMax)+7)/8)
	for i := range min(n, slabRecordsMax) {
		if in(i) {
			b[i/8] |= 1 << (i % 8)
		}
	}
	return copied(strings.TrimRight(string(b), "\x00"))
}

func (s copied) has(i int64) bool { return i/8 < int64(len(s)) && s[i/8]>>(i%8)&1 != 0 }

// end is the first offset behind all that it has.
func (s copied) end() int64 {
	if s == "" {
		return 0
	}
	return int64(len(s)-1)*8 + int64(bits.Len8(s[len(s)-1]))
}

// countBelow is how many of the first n offsets it has.
func (s copied) countBelow(n int64) (count int64) {
	for i := range min(n, s.end()) {
		if s.has(i) {
			count++
		}
	}
	return count
}

// from is what it says of the offsets from n on, for the position n further on.
func (s copied) from(n int64) copied {
	return copiedOf(s.end()-n, func(i int64) bool { return s.has(n + i) })
}

// except adds the offsets below n that are not among left, which it sorts.
func (s copied) except(left []int64, n int64) copied {
	slices.Sort(left)
	return copiedOf(max(n, s.end()), func(i int64) bool {
		_, waits := slices.BinarySearch(left, i)
		return s.has(i) || i < n && !waits
	})
}

func (s copied) valid() bool {
	return len(s) <= slabRecordsMax/8 && (s == "" || s[len(s)-1] != 0)
}
