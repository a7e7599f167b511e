package dedup

import (
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/memory"
)

// Shares of the deduplication pool, in sixteenths. They are fixed so that lookups
// and streams never make a partition reject a key, and keys never leave them
// without memory.
const (
	keysShare    = 13
	lookupsShare = 2
	streamsShare = 1

	// keysLoadFactor limits the keys that are loaded from logs, as a multiple of the
	// pool size. These keys were already accepted, possibly by another node, so they
	// may exceed the pool.
	keysLoadFactor = 2
)

// Budget divides the node's memory for deduplication among its partitions. It is safe for concurrent use.
type Budget struct {
	pool          *memory.Pool
	keyBytes      atomic.Int64
	recentLookups *memory.LRU
	streams       *memory.LRU
}

// NewBudget returns a budget that draws on pool; a nil pool is unlimited.
func NewBudget(pool *memory.Pool) *Budget {
	return &Budget{
		pool:          pool,
		recentLookups: memory.NewLRU(pool, pool.Size()/16*lookupsShare),
		streams:       memory.NewLRU(pool, pool.Size()/16*streamsShare),
	}
}

// hasRoomForKeys reports whether a key table may grow by the given number of bytes.
// Nothing is reserved, so concurrent commits can exceed the share by their own
// keys.
func (b *Budget) hasRoomForKeys(bytes int64) bool {
	return bytes <= 0 || b.keyBytes.Load()+bytes <= b.pool.Size()/16*keysShare
}

func (b *Budget) mayLoadKeys() bool { return b.keyBytes.Load()/keysLoadFactor <= b.pool.Size() }

func (b *Budget) chargeKeys(delta int64) {
	b.keyBytes.Add(delta)
	b.pool.Adjust(delta)
}
