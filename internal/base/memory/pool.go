package memory

import (
	"container/list"
	"context"
	"math"
	"sync"
)

// Pool counts the bytes that one kind of work holds, and makes callers wait, first come first
// served, when it is full. It allocates nothing itself. A request larger than the pool is
// granted when the pool is empty, so no request waits forever because of its size.
//
// A nil *Pool is unlimited. All methods are safe for concurrent use.
type Pool struct {
	name string
	size int64

	mu      sync.Mutex // guards the fields below
	used    int64
	waiters list.List // of *waiter, oldest first
	waits   int64     // calls of Acquire that had to wait
}

type waiter struct {
	bytes   int64
	granted chan struct{}
}

// NewPool returns a pool of size bytes. The name labels its metrics.
func NewPool(name string, size int64) *Pool { return &Pool{name: name, size: size} }

// Size returns the capacity in bytes.
func (p *Pool) Size() int64 {
	if p == nil {
		return math.MaxInt64
	}
	return p.size
}

// Used returns the bytes that are held now.
func (p *Pool) Used() int64 {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used
}

// Waiting returns the number of callers blocked in Acquire.
func (p *Pool) Waiting() int {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiters.Len()
}

// TryAcquire takes n bytes if they are free and nobody is waiting.
func (p *Pool) TryAcquire(n int64) bool {
	if p == nil {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiters.Len() == 0 && p.take(n)
}

// Acquire waits until it can take n bytes. If ctx ends first, it takes nothing and returns the
// context's error. A caller must not wait while it holds bytes of the same pool: callers that
// do can block each other until their contexts end.
func (p *Pool) Acquire(ctx context.Context, n int64) error {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	if p.waiters.Len() == 0 && p.take(n) {
		p.mu.Unlock()
		return nil
	}
	w := &waiter{bytes: n, granted: make(chan struct{})}
	entry := p.waiters.PushBack(w)
	p.waits++
	p.mu.Unlock()

	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	default:
		p.waiters.Remove(entry)
		p.grant() // a smaller request may have been queued behind this one
		return ctx.Err()
	}
}

// Force takes n bytes even if that overfills the pool. It is for memory that is already
// allocated; other callers then wait longer.
func (p *Pool) Force(n int64) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used += n
}

// Release returns n bytes.
func (p *Pool) Release(n int64) {
	if p == nil || n == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used -= n
	p.grant()
}

func (p *Pool) take(n int64) bool {
	if p.used > 0 && p.used+n > p.size {
		return false
	}
	p.used += n
	return true
}

// grant serves waiters in order until one does not fit.
func (p *Pool) grant() {
	for entry := p.waiters.Front(); entry != nil; entry = p.waiters.Front() {
		w := entry.Value.(*waiter)
		if !p.take(w.bytes) {
			return
		}
		p.waiters.Remove(entry)
		close(w.granted)
	}
}
