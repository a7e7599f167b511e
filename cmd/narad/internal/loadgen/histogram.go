package loadgen

import (
	"math"
	"math/bits"
	"time"
)

// histogram counts durations in buckets of at most 1/64 relative width: exact enough
// for percentiles, 30 KiB, and nothing allocated while recording. It is not safe for
// concurrent use; each worker has its own.
type histogram struct {
	counts  [histBuckets]uint64
	total   uint64
	longest time.Duration
}

const (
	histSub     = 64 // buckets per power of two
	histBuckets = 60 * histSub
)

func histIndex(d time.Duration) int {
	n := uint64(max(d, 0))
	if n < histSub {
		return int(n)
	}
	exp := bits.Len64(n) - 7 // n>>exp is in [64, 128)
	return min((exp+1)*histSub+int(n>>exp)-histSub, histBuckets-1)
}

// histUpper is the largest duration of bucket i.
func histUpper(i int) time.Duration {
	if i < histSub {
		return time.Duration(i)
	}
	exp := i/histSub - 1
	return time.Duration((uint64(i%histSub)+histSub+1)<<exp - 1)
}

func (h *histogram) record(d time.Duration) {
	h.counts[histIndex(d)]++
	h.total++
	h.longest = max(h.longest, d)
}

func (h *histogram) merge(o *histogram) {
	for i, n := range o.counts {
		h.counts[i] += n
	}
	h.total += o.total
	h.longest = max(h.longest, o.longest)
}

// quantile returns the duration that a fraction q of the samples did not exceed, or 0 if there are none.
func (h *histogram) quantile(q float64) time.Duration {
	if h.total == 0 {
		return 0
	}
	rank := uint64(math.Ceil(q * float64(h.total)))
	var seen uint64
	for i, n := range h.counts {
		if seen += n; n > 0 && seen >= rank {
			return min(histUpper(i), h.longest)
		}
	}
	return h.longest
}
