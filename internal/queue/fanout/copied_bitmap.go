package fanout

import (
	"math/bits"
	"slices"
	"strings"
)

// copied is a bitmap of the records from a position on that are already in the child. Bit i%8 of byte i/8 stands for
// the offset position+i, and the last byte is never 0. A cursor saves the bitmap if it ends when only some child
// partitions have their part of a batch. Otherwise the next cursor would copy the whole batch again.
type copied string

// copiedOf returns the bitmap of the offsets below n for which in returns true. It covers at most batchRecordsMax
// offsets.
func copiedOf(n int64, in func(i int64) bool) copied {
	b := make([]byte, (min(max(n, 0), batchRecordsMax)+7)/8)
	for i := range min(n, batchRecordsMax) {
		if in(i) {
			b[i/8] |= 1 << (i % 8)
		}
	}
	return copied(strings.TrimRight(string(b), "\x00"))
}

func (s copied) has(i int64) bool { return i/8 < int64(len(s)) && s[i/8]>>(i%8)&1 != 0 }

// end returns one more than the highest offset in the bitmap.
func (s copied) end() int64 {
	if s == "" {
		return 0
	}
	return int64(len(s)-1)*8 + int64(bits.Len8(s[len(s)-1]))
}

// countBelow returns how many of the first n offsets are set.
func (s copied) countBelow(n int64) (count int64) {
	for i := range min(n, s.end()) {
		if s.has(i) {
			count++
		}
	}
	return count
}

// from returns the bitmap for a position that is n offsets further on.
func (s copied) from(n int64) copied {
	return copiedOf(s.end()-n, func(i int64) bool { return s.has(n + i) })
}

// except returns s plus the offsets below n that are not in left. It sorts left.
func (s copied) except(left []int64, n int64) copied {
	slices.Sort(left)
	return copiedOf(max(n, s.end()), func(i int64) bool {
		_, waits := slices.BinarySearch(left, i)
		return s.has(i) || i < n && !waits
	})
}

func (s copied) valid() bool {
	return len(s) <= batchRecordsMax/8 && (s == "" || s[len(s)-1] != 0)
}
