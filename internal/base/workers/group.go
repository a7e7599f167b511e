// Package workers runs and wakes background goroutines.
package workers

import "sync"

// Group is a sync.WaitGroup that can be closed. A plain WaitGroup panics if a goroutine is added while Wait is
// returning, so its owner has to know that nothing adds any more. The zero value is open.
type Group struct {
	mu      sync.RWMutex // guards closed; shared while a goroutine is counted
	closed  bool
	running sync.WaitGroup
}

// Go runs f on a goroutine that Close waits for. After Close it runs nothing and returns false.
func (g *Group) Go(f func()) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if !g.closed {
		g.running.Go(f)
	}
	return !g.closed
}

// Close prevents new goroutines and waits for the running ones. It is idempotent.
func (g *Group) Close() {
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.running.Wait()
}

// Wake puts a token into a channel of capacity 1 without blocking. The receiver reads the shared state
// after taking the token, so it never misses state set before Wake: either this token is new, or an
// earlier one has not been taken yet.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
