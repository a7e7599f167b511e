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

// Index is the newest change this replica shows: what requests and answers between nodes
// carry. Heartbeats of members are none.
func (c *Catalog) Index() uint64 { return c.changed.Load() }

// Reach returns true once this replica shows what another one did at index; false when ctx
// ends first, or after a second. A replica that has stood still for a second while somebody
// waited is not waited for again before it moves: a node that Raft does not reach goes on
// with what it knows.
func (c *Catalog) Reach(ctx context.Context, index uint64) bool {
	return c.applied.Load() >= index || c.reach(ctx, c.clock, c.stopped, index)
}

// progress is how far a replica has come, and who waits for it to come further.
type progress struct {
	applied atomic.Uint64 // newest index whose effects are stored
	changed atomic.Uint64 // the newest of them that was more than a heartbeat

	mu      sync.Mutex    // guards the rest
	moved   chan struct{} // closed when applied moves; nil while nobody waits
	waiting time.Time     // since when somebody has waited for it to move; zero = nobody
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
			since = began // it moves, but not far enough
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
