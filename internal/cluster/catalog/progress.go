package catalog

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
)

// reachMax bounds the wait for a replica that is behind.
const reachMax = time.Second

// Index returns the index of the newest change that this replica has applied, not counting member
// heartbeats. Requests and responses between nodes carry it.
func (c *Catalog) Index() uint64 { return c.changed.Load() }

// Reach waits until this replica has applied index and returns true. It returns false if ctx ends
// first, or after one second. Once the replica has made no progress during a second of waiting,
// Reach fails immediately until it advances again, so a node that is cut off from Raft continues
// with the metadata it has.
func (c *Catalog) Reach(ctx context.Context, index uint64) bool {
	return c.applied.Load() >= index || c.reach(ctx, c.clock, c.stopped, index)
}

// progress tracks the applied index and the goroutines that wait for it to advance.
type progress struct {
	applied atomic.Uint64 // newest index whose effects are stored
	changed atomic.Uint64 // newest applied index that was not just a heartbeat

	mu      sync.Mutex    // guards the rest
	moved   chan struct{} // closed when applied moves; nil while nobody waits
	waiting time.Time     // when the first current waiter started; zero = no waiter
}

func (p *progress) set(index uint64, change bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if change {
		p.changed.Store(index)
	}
	p.applied.Store(index)
	if p.moved != nil {
		close(p.moved)
		p.moved, p.waiting = nil, time.Time{}
	}
}

// reach is Catalog.Reach for an index that was not applied a moment ago.
func (p *progress) reach(ctx context.Context, clk clock.Clock, stopped <-chan struct{}, index uint64) bool {
	began := clk.Now()
	for {
		p.mu.Lock()
		if p.applied.Load() >= index {
			p.mu.Unlock()
			return true
		}
		if p.moved == nil {
			p.moved, p.waiting = make(chan struct{}), clk.Now()
		}
		moved, since := p.moved, p.waiting
		p.mu.Unlock()
		if began.Before(since) {
			since = began // the replica advances, but not far enough
		}
		until := since.Add(reachMax)
		if !clk.Now().Before(until) {
			return false
		}
		timer := clock.TimerAt(clk, until)
		select {
		case <-moved:
			timer.Stop()
		case <-timer.C():
			return false
		case <-stopped:
			timer.Stop()
			return false
		case <-ctx.Done():
			timer.Stop()
			return false
		}
	}
}
