package memory

import (
	"container/list"
	"sync"
)

// LRU bounds the sum of many structures that can be rebuilt or done without, such as one index for each
// partition. Past its limit it evicts the least recently used ones. It is safe for concurrent use.
type LRU struct {
	pool  *Pool
	limit int64

	mu      sync.Mutex // guards the fields below and those of every Entry
	used    int64
	entries list.List // of *Entry that hold bytes, least recently used first
}

// NewLRU returns an LRU of limit bytes, which count as used in pool.
func NewLRU(pool *Pool, limit int64) *LRU { return &LRU{pool: pool, limit: limit} }

// Used returns the bytes of all entries.
func (l *LRU) Used() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.used
}

// Entry is one structure of an LRU.
type Entry struct {
	lru   *LRU
	evict func() bool

	bytes  int64
	at     *list.Element // nil while bytes is 0
	closed bool
}

// NewEntry returns an entry of no bytes. evict frees the structure, or returns false if it is in use. It is
// called under the LRU's lock, so it must neither block nor call the LRU.
func (l *LRU) NewEntry(evict func() bool) *Entry { return &Entry{lru: l, evict: evict} }

// Set records the size of the structure and marks it as the most recently used. It evicts other entries until
// the limit holds or all that remain are in use.
func (e *Entry) Set(bytes int64) {
	l := e.lru
	l.mu.Lock()
	defer l.mu.Unlock()
	if e.closed {
		return
	}
	e.resize(bytes)
	if bytes == 0 {
		return
	}
	for at := l.entries.Front(); at != e.at && l.used > l.limit; {
		victim := at.Value.(*Entry)
		if at = at.Next(); victim.evict() {
			victim.resize(0)
		}
	}
}

// Close returns the entry's bytes for good: later calls of Set do nothing.
func (e *Entry) Close() {
	e.lru.mu.Lock()
	defer e.lru.mu.Unlock()
	e.resize(0)
	e.closed = true
}

func (e *Entry) resize(bytes int64) {
	l := e.lru
	l.pool.Adjust(bytes - e.bytes)
	l.used, e.bytes = l.used+bytes-e.bytes, bytes
	switch {
	case e.at == nil && bytes > 0:
		e.at = l.entries.PushBack(e)
	case bytes > 0:
		l.entries.MoveToBack(e.at)
	case e.at != nil:
		l.entries.Remove(e.at)
		e.at = nil
	}
}
