package partition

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

// Dedup divides the node's memory for deduplication among its partitions. It is safe for concurrent use.
type Dedup struct {
	pool          *memory.Pool
	keyBytes      atomic.Int64
	recentLookups *memory.LRU
	streams       *memory.LRU
}

// NewDedup returns a budget that draws on pool; a nil pool is unlimited.
func NewDedup(pool *memory.Pool) *Dedup {
	return &Dedup{
		pool:          pool,
		recentLookups: memory.NewLRU(pool, pool.Size()/16*lookupsShare),
		streams:       memory.NewLRU(pool, pool.Size()/16*streamsShare),
	}
}

// hasRoomForKeys reports whether a key table may grow by the given number of bytes.
// Nothing is reserved, so concurrent commits can exceed the share by their own
// keys.
func (d *Dedup) hasRoomForKeys(bytes int64) bool {
	return bytes <= 0 || d.keyBytes.Load()+bytes <= d.pool.Size()/16*keysShare
}

func (d *Dedup) mayLoadKeys() bool { return d.keyBytes.Load()/keysLoadFactor <= d.pool.Size() }

func (d *Dedup) chargeKeys(delta int64) {
	d.keyBytes.Add(delta)
	d.pool.Adjust(delta)
}

// joinDedup registers a new partition with the budget.
func (p *Partition) joinDedup(d *Dedup) {
	p.keys = newKeys(d)
	p.lookupsMemory = d.recentLookups.NewEntry(func() bool { return p.betweenCommits(func() { p.recentLookups = nil }) })
	p.streamsMemory = d.streams.NewEntry(p.evictStreams)
}

// evictStreams drops the stream state, unless a commit or a search of the log is in
// progress.
func (p *Partition) evictStreams() bool {
	if !p.reading.TryLock() {
		return false
	}
	defer p.reading.Unlock()
	return p.betweenCommits(func() { p.streams = nil })
}

// leaveDedup returns the memory of a closing partition to the budget.
func (p *Partition) leaveDedup() {
	p.keys.close()
	p.lookupsMemory.Close()
	p.streamsMemory.Close()
}

// betweenCommits calls f under the produce lock if the lock is free, and reports
// whether it did.
func (p *Partition) betweenCommits(f func()) bool {
	if !p.produce.TryLock() {
		return false
	}
	defer p.produce.Unlock()
	f()
	return true
}

// FreeExpired frees expired idempotency keys, lookups and indexes, which a
// partition without commits would otherwise keep. It does not wait for a disk or a
// commit.
func (p *Partition) FreeExpired() {
	now := p.clk.Now()
	p.log.Rest()
	p.keys.expire(now.Add(-keyWindow).UnixMilli())
	p.betweenCommits(func() {
		if p.recentLookups = p.recentLookups.unlessExpired(now); p.recentLookups == nil {
			p.lookupsMemory.Set(0)
		}
		p.streamsMemory.Set(p.streams.bytes()) // commits add streams without counting them
	})
}
