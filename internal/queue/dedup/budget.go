package dedup

import (
	"path"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Shares of the deduplication pool, in sixteenths. They are fixed so that no user of the pool leaves another
// without memory.
const (
	tablesShare  = 5 // the newest idempotency keys
	filtersShare = 8 // what stays in memory of the keys that are on disk
	lookupsShare = 2
	streamsShare = 1
)

// Sizes at which a table of keys is written to disk.
const (
	spillKeysMin = 256     // a smaller table stays in memory, even past tablesShare
	spillKeysMax = 1 << 18 // bounds the time that a commit waits for the write
)

// Scratch is a directory for the idempotency keys that do not fit in memory. Its files are never synced, and
// only the process that wrote them reads them. With the zero value all keys stay in memory.
type Scratch struct {
	FS     disk.FS
	Dir    string      // created when it is first needed
	Failed func(error) // reports a file that cannot be written or read
}

// Clear removes the files that an earlier process left. Call it before any key is stored.
func (s Scratch) Clear() {
	files, _ := s.FS.List(s.Dir) // usually there is no directory
	for _, f := range files {
		s.remove(f.Name)
	}
}

func (s Scratch) remove(name string) {
	if err := disk.RemoveIfExists(s.FS, path.Join(s.Dir, name)); err != nil {
		s.Failed(err)
	}
}

// Budget divides the node's memory for deduplication among its partitions. It is safe for concurrent use.
type Budget struct {
	pool          *memory.Pool
	scratch       Scratch
	recentLookups *memory.LRU
	streams       *memory.LRU

	tableBytes, filterBytes atomic.Int64 // sums over keyMaps
	keyMaps                 sync.Map     // the set of *KeyMap that use memory
	shrinking               sync.Mutex   // one goroutine at a time frees memory; taken before KeyMap.mu
}

// NewBudget returns a budget that draws on pool; a nil pool is unlimited.
func NewBudget(pool *memory.Pool, scratch Scratch) *Budget {
	return &Budget{
		pool:          pool,
		scratch:       scratch,
		recentLookups: memory.NewLRU(pool, pool.Size()/16*lookupsShare),
		streams:       memory.NewLRU(pool, pool.Size()/16*streamsShare),
	}
}

func (b *Budget) tablesOver() bool  { return b.tableBytes.Load() > b.pool.Size()/16*tablesShare }
func (b *Budget) filtersOver() bool { return b.filterBytes.Load() > b.pool.Size()/16*filtersShare }

// shrink brings the keys of all partitions back within their shares. It writes the largest tables to disk, and
// then halves filters, which makes lookups read the disk more often. No key is forgotten.
func (b *Budget) shrink() error {
	if !b.tablesOver() && !b.filtersOver() {
		return nil
	}
	b.shrinking.Lock()
	defer b.shrinking.Unlock()
	for b.tablesOver() {
		spilled, err := b.largest(func(m *KeyMap) int64 { return m.tableBytes.Load() }).spillFrom(spillKeysMin)
		if err != nil {
			return err
		}
		if !spilled {
			break
		}
	}
	for b.filtersOver() && b.largest(func(m *KeyMap) int64 { return m.foldable.Load() }).foldFilter() {
	}
	return nil
}

// largest returns the map of the largest size, or an empty one.
func (b *Budget) largest(size func(*KeyMap) int64) *KeyMap {
	best := NewKeyMap(b)
	for key := range b.keyMaps.Range {
		if m := key.(*KeyMap); size(m) > size(best) {
			best = m
		}
	}
	return best
}
