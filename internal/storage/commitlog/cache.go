package commitlog

import (
	"cmp"
	"container/list"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/memory"
)

// Cache bounds.
const (
	CacheBytesDefault = 256 << 20 // decoded records kept per process, if its pool is no smaller
	FilesMax          = 1024      // segment files a process keeps open between their uses
	logBlocksMax      = 16        // cached blocks per log
	logCacheBytesMax  = 16 << 20  // cached bytes per log
	blockBytesMax     = 256 << 10 // a block of several frames stops growing here
	blockRecordsMax   = 1024
	writeThroughMax   = 8 << 20 // a larger commit is not cached as it is written
	storedOverhead    = 112     // bytes of a Stored itself
	navPlacesMax      = 64
	unreadCommitsMax  = 64 // commits cached on after the last read
)

// Cache is what all logs of a process share: the budgets for decoded records and for
// open files, and the scratch buffers. It is safe for concurrent use.
type Cache struct {
	limit    int64        // of blocks and sources together
	pool     *memory.Pool // accounts for their memory
	sources  *memory.LRU  // the source indexes of all logs; half of limit at most
	filesMax int64
	files    atomic.Int64 // kept open
	buffers  buffers

	mu     sync.Mutex // guards the rest and, with a block's own mu, which blocks are in it
	used   int64
	blocks list.List // of *block; the first is the next to be evicted
}

// NewCache returns a cache that keeps at most limit bytes of decoded records and source indexes, and files
// segments open; 0 means CacheBytesDefault and FilesMax.
func NewCache(limit int64, files int) *Cache {
	return newCache(cmp.Or(limit, CacheBytesDefault), nil, files)
}

// NewPooledCache is NewCache for a cache that stays within a pool, and within CacheBytesDefault.
func NewPooledCache(pool *memory.Pool, files int) *Cache {
	return newCache(min(pool.Size(), CacheBytesDefault), pool, files)
}

func newCache(limit int64, pool *memory.Pool, files int) *Cache {
	files = cmp.Or(files, FilesMax)
	return &Cache{limit: limit, pool: pool, sources: memory.NewLRU(pool, limit/2), filesMax: int64(files)}
}

// keepFile reports whether one more file may stay open between uses, and counts it if so. Otherwise every
// use reopens the file, which is cheap compared with the fsync or read that follows.
func (c *Cache) keepFile() bool {
	if c.files.Add(1) <= c.filesMax {
		return true
	}
	c.files.Add(-1)
	return false
}

// block is a run of consecutive records of one log. It grows at its end only, and
// only under the cache's lock.
type block struct {
	base int64
	hot  atomic.Bool   // read since the last eviction pass
	at   *list.Element // its place in the cache, nil = none; guarded by Cache.mu

	mu   sync.Mutex // guards recs and size; taken last
	recs []Stored   // nil once the block was dropped
	size int64
}

// copyTo adds the block's records to r, starting at r.next. It returns false if the block no longer holds
// that offset.
func (b *block) copyTo(r *run) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := r.next - b.base; i < 0 || i >= int64(len(b.recs)) {
		return false
	}
	r.copy(b.recs)
	return true
}

// covers reports whether the block still holds offset.
func (b *block) covers(offset int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return offset >= b.base && offset < b.base+int64(len(b.recs))
}

// bytes returns the size that the block is charged in the cache.
func (b *block) bytes() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.size
}

// admit counts a new block and evicts past the limit.
func (c *Cache) admit(b *block) {
	c.mu.Lock()
	defer c.mu.Unlock()
	b.at = c.blocks.PushBack(b)
	c.count(b.bytes())
	c.evict(b)
}

// extend appends recs to a block; false when it is full, dropped or not adjacent.
func (c *Cache) extend(b *block, recs []Record, first, size int64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	b.mu.Lock()
	fits := b.at != nil && b.size+size <= blockBytesMax && len(b.recs)+len(recs) <= blockRecordsMax &&
		b.base+int64(len(b.recs)) == first
	if fits {
		b.recs = appendStored(b.recs, recs, first)
		b.size += size
	}
	b.mu.Unlock()
	if fits {
		c.count(size)
		c.evict(b)
	}
	return fits
}

// count changes the bytes of cached blocks. Caller holds mu.
func (c *Cache) count(delta int64) {
	c.used += delta
	c.pool.Adjust(delta)
}

// trim evicts blocks after a source index has grown.
func (c *Cache) trim() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evict(nil)
}

// evict drops blocks until the cache is within its limit, oldest first. A block that was read since the
// last pass gets a second chance, except for grown, the block that was just changed. Caller holds mu.
func (c *Cache) evict(grown *block) {
	limit := c.limit - c.sources.Used()
	for c.used > limit && c.blocks.Len() > 0 {
		victim := c.blocks.Front().Value.(*block)
		if victim.hot.Swap(false) && victim != grown {
			c.blocks.MoveToBack(victim.at)
			continue
		}
		c.forget(victim)
	}
}

// drop removes a block from the cache, if it is still there.
func (c *Cache) drop(b *block) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b.at != nil {
		c.forget(b)
	}
}

// forget removes a block and its records. Caller holds mu.
func (c *Cache) forget(b *block) {
	c.blocks.Remove(b.at)
	b.at = nil
	b.mu.Lock()
	c.count(-b.size)
	b.recs, b.size = nil, 0
	b.mu.Unlock()
}
