package partition

import (
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/memory"
)

// Shares of the deduplication pool, in sixteenths. They are fixed so that searches and streams never make a
// partition reject a key, and keys never leave them without memory.
const (
	keysShare    = 13
	soughtShare  = 2
	streamsShare = 1

	// keysLoadFactor bounds the keys that are loaded from logs, as a multiple of the pool. They were accepted
	// already, maybe by another node, so they may overfill it.
	keysLoadFactor = 2
)

// Dedup divides the node's memory for deduplication among its partitions. It is safe for concurrent use.
type Dedup struct {
	pool     *memory.Pool
	keyBytes atomic.Int64
	sought   *memory.LRU
	streams  *memory.LRU
}

// NewDedup returns a budget that follows pool; nil is unlimited.
func NewDedup(pool *memory.Pool) *Dedup {
	return &Dedup{
		pool:    pool,
		sought:  memory.NewLRU(pool, pool.Size()/16*soughtShare),
		streams: memory.NewLRU(pool, pool.Size()/16*streamsShare),
	}
}

// hasRoomForKeys reports whether a key table may grow by so many bytes. Nothing is reserved, so commits that run
// at the same time can exceed the share by their own keys.
func (d *Dedup) hasRoomForKeys(bytes int64) bool {
	return bytes <= 0 || d.keyBytes.Load()+bytes <= d.pool.Size()/16*keysShare
}

func (d *Dedup) mayLoadKeys() bool { return d.keyBytes.Load()/keysLoadFactor <= d.pool.Size() }

func (d *Dedup) chargeKeys(delta int64) {
	d.keyBytes.Add(delta)
	d.pool.Adjust(delta)
}

// joinDedup enters a new partition into the budget.
func (p *Partition) joinDedup(d *Dedup) {
	p.keys = newKeys(d)
	p.soughtMemory = d.sought.NewEntry(func() bool { return p.betweenCommits(func() { p.sought = nil }) })
	p.streamsMemory = d.streams.NewEntry(p.evictStreams)
}

// evictStreams drops what is known of streams, unless a commit or a search of the log is under way.
func (p *Partition) evictStreams() bool {
	if !p.reading.TryLock() {
		return false
	}
	defer p.reading.Unlock()
	return p.betweenCommits(func() { p.streams = nil })
}

// leaveDedup returns the memory of a partition that closes.
func (p *Partition) leaveDedup() {
	p.keys.close()
	p.soughtMemory.Close()
	p.streamsMemory.Close()
}

// betweenCommits calls f under the produce lock, unless that is held.
func (p *Partition) betweenCommits(f func()) bool {
	if !p.produce.TryLock() {
		return false
	}
	defer p.produce.Unlock()
	f()
	return true
}

// FreeExpired frees the idempotency keys, searches and indexes that have expired. A partition that gets no
// commits would otherwise keep them. It waits for no disk and no commit.
func (p *Partition) FreeExpired() {
	now := p.clk.Now()
	p.log.Rest()
	p.keys.expire(now.Add(-keyWindow).UnixMilli())
	p.betweenCommits(func() {
		if p.sought = p.sought.unlessExpired(now); p.sought == nil {
			p.soughtMemory.Set(0)
		}
		p.streamsMemory.Set(p.streams.bytes()) // commits add streams without counting them
	})
}
