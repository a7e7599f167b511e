// Package workers holds goroutines that anybody may start while their owner closes.
package workers

import "sync"

// Group is a sync.WaitGroup that can be closed. A bare one panics where its first goroutine is
// started while Wait returns, so it serves only an owner who knows that nobody starts any more.
// The zero value is open.
type Group struct {
	mu      sync.RWMutex // guards closed; shared while a goroutine is counted
	closed  bool
	running sync.WaitGroup
}

// Go runs f on a goroutine that Close waits for. Once Close was called it runs nothing, and reports false.
func (g *Group) Go(f func()) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if !g.closed {
		g.running.Go(f)
	}
	return !g.closed
}

// Close lets nothing start any more, and waits for what runs. It is idempotent.
func (g *Group) Close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.running.Wait()
}
