package commitlog

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// cached returns the block that covers offset, as the most recently used one.
// Blocks the process-wide budget dropped are forgotten in passing.
func (l *Log) cached(offset int64) *block {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := &l.view
	for i, b := range v.blocks {
		if !b.covers(offset) {
			continue
		}
		copy(v.blocks[1:i+1], v.blocks[:i])
		v.blocks[0] = b
		if !b.hot.Load() {
			b.hot.Store(true)
		}
		return b
	}
	return nil
}

// cacheRead caches the decoded records of a disk read as a block, unless the log was truncated meanwhile.
func (l *Log) cacheRead(p plan, recs []Stored) {
	b := blockOf(recs)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.view.cuts == p.cuts {
		l.admit(b)
	}
}

func blockOf(recs []Stored) *block {
	b := &block{base: recs[0].Offset, recs: recs}
	for i := range recs {
		b.size += cachedSize(&recs[i].Content)
	}
	return b
}

// admit puts a block in front and drops what no longer fits. Caller holds mu.
func (l *Log) admit(b *block) {
	v := &l.view
	if l.closed.Load() || b.size > logCacheBytesMax {
		return
	}
	kept, size := v.blocks[:0], b.size
	for _, old := range v.blocks {
		n := old.bytes()
		if n > 0 && len(kept) < logBlocksMax-1 && size+n <= logCacheBytesMax {
			kept, size = append(kept, old), size+n
			continue
		}
		l.opt.Cache.drop(old)
	}
	clear(v.blocks[len(kept):])
	v.blocks = slices.Insert(kept, 0, b)
	l.opt.Cache.admit(b)
}

// cacheWritten is write-through: records just committed enter the cache, in the
// newest block when they are few, so that a reader at the tail touches no disk.
// Caller holds mu.
func (l *Log) cacheWritten(recs []Record, first int64) {
	var total int64
	for i := range recs {
		total += cachedSize(&recs[i].Content)
	}
	if total > min(writeThroughMax, l.opt.Cache.limit) {
		return
	}
	for len(recs) > 0 {
		n, _ := splitFrame(recs)
		var size int64
		for i := range recs[:n] {
			size += cachedSize(&recs[i].Content)
		}
		if !l.extendBlock(recs[:n], first, size) {
			l.admit(&block{base: first, recs: appendStored(nil, recs[:n], first), size: size})
		}
		first += int64(n)
		recs = recs[n:]
	}
}

// extendBlock adds records to the cached block they continue. Caller holds mu.
func (l *Log) extendBlock(recs []Record, first, size int64) bool {
	for _, b := range l.view.blocks {
		if l.opt.Cache.extend(b, recs, first, size) {
			return true
		}
	}
	return false
}

// cachedSize returns the bytes that a record is charged in the cache.
func cachedSize(c *model.Content) int64 { return int64(c.Size()) + storedOverhead }

// appendStored appends committed records as readers see them. It copies their content, which is slices of
// a request body or of another log's block, all of which one small cached record would keep in memory.
func appendStored(dst []Stored, recs []Record, first int64) []Stored {
	size := 0
	for i := range recs {
		size += recs[i].Size()
	}
	arena := make([]byte, 0, size)
	dst = slices.Grow(dst, len(recs))
	for i := range recs {
		s := Stored{Offset: first + int64(i), Content: recs[i].CopyTo(&arena), CommittedAt: recs[i].CommittedAt, DedupID: recs[i].DedupID}
		if len(s.Key) == 0 {
			s.Key = nil
		}
		dst = append(dst, s)
	}
	return dst
}

// mergeIndex keeps what a disk read found out about its segment: index entries, damage, and the frame
// boundary where the read ended.
func (l *Log) mergeIndex(p plan, found *index) {
	l.mu.Lock()
	v := &l.view
	if s := v.find(p.base); s != nil && s.base == p.base && v.cuts == p.cuts && !l.closed.Load() {
		if s.idx != nil {
			s.idx.merge(p.start, found)
		}
		v.addNav(found.scanned)
	}
	l.mu.Unlock()
}

// addNav remembers a frame boundary, forgetting the oldest of too many.
func (v *view) addNav(p framePos) {
	if slices.Contains(v.nav, p) {
		return
	}
	if len(v.nav) == navPlacesMax {
		copy(v.nav, v.nav[1:])
		v.nav = v.nav[:navPlacesMax-1]
	}
	v.nav = append(v.nav, p)
}

// touch marks a sealed segment as the most recently read one. A segment that drops off the recent list
// loses its index and file handle. touch returns the files to close. Caller holds mu.
func (l *Log) touch(base int64) (files []disk.File) {
	v := &l.view
	if i := slices.Index(v.recent, base); i >= 0 {
		v.recent = slices.Delete(v.recent, i, i+1)
	}
	v.recent = slices.Insert(v.recent, 0, base)
	for len(v.recent) > recentSegments {
		gone := v.recent[len(v.recent)-1]
		v.recent = v.recent[:len(v.recent)-1]
		if s := v.find(gone); s != nil && s.base == gone {
			files = append(files, l.dropHandle(s)...)
			s.idx = nil
		}
	}
	return files
}
