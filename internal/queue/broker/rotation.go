package broker

import (
	"math/bits"
	"sync/atomic"
)

// sizeClasses covers the batch sizes 1, 2 to 3, 4 to 7, and so on up to model.ScanMessagesMax.
const sizeClasses = 7

// rotation is the round-robin order in which consumes visit the partitions of one topic (RT-2).
//
// Each class of batch sizes has its own cursor. With a single cursor, a consumer that alternates
// between large and small batches could take all its large ones from the same partitions.
type rotation [sizeClasses]atomic.Uint64

// scanOrder is the path of one scan through the partitions.
type scanOrder struct {
	cursor *atomic.Uint64
	first  uint64
}

// begin claims the next turn for a scan that wants up to size messages.
func (r *rotation) begin(size int) scanOrder {
	cursor := &r[min(bits.Len(uint(size)>>1), sizeClasses-1)]
	return scanOrder{cursor, cursor.Add(1) - 1}
}

// visit returns the i-th of n partitions and moves the cursor past it, unless another scan has
// done so. The next scan thus begins after the partition that served this one, which keeps a
// partition from inheriting the turns of empty ones before it.
func (o scanOrder) visit(i, n int) int {
	turn := o.first + uint64(i)
	if i > 0 {
		o.cursor.CompareAndSwap(turn, turn+1)
	}
	return int(turn % uint64(n))
}

// Backlogged counts the partitions of a topic that this node leads, except those that the last
// consume to visit them left empty. It does no I/O and takes no lock.
func (b *Broker) Backlogged(name string) (n int) {
	t, v, err := b.lookup(name)
	if err != nil {
		return 0
	}
	for p, owner := range v.Owners {
		if owner == b.opts.Node && !t.slot(p).drained.Load() {
			n++
		}
	}
	return n
}

// setDrained writes only on a change, so that busy consumers keep sharing the cache line.
func (s *slot) setDrained(drained bool) {
	if s.drained.Load() != drained {
		s.drained.Store(drained)
	}
}
