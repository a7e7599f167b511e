package broker

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// expireEvery is the minimum time between expiry passes, and so about how late a
// waiting consumer learns of an expired lease or a due retry (LSE-5, Q-2).
const expireEvery = 20 * time.Millisecond

// expirer expires the leases and retry delays of all partitions on the node. It sleeps until the
// earliest scheduled deadline and holds no timer when there is none. Leases that
// are settled in time cost only a needless check, once per partition and lease
// duration.
type expirer struct {
	clk   clock.Clock
	epoch time.Time     // Broker.epoch, the zero point of deadlines
	poke  chan struct{} // capacity 1; signals a new earliest deadline

	mu    sync.Mutex // guards due and first
	due   map[*partition.Partition]int64
	first int64 // the earliest of due; MaxInt64 = there is none
}

func newExpirer(clk clock.Clock, epoch time.Time) *expirer {
	return &expirer{
		clk: clk, epoch: epoch, poke: make(chan struct{}, 1), due: make(map[*partition.Partition]int64), first: math.MaxInt64,
	}
}

func (g *expirer) now() int64 { return int64(g.clk.Now().Sub(g.epoch)) }

// schedule arranges a call of p.Expire at the time at, unless an earlier call is
// already scheduled.
func (g *expirer) schedule(p *partition.Partition, at int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if was, ok := g.due[p]; ok && was <= at {
		return
	}
	g.due[p] = at
	if at < g.first {
		g.first = at
		workers.Wake(g.poke)
	}
}

// next returns the earliest deadline.
func (g *expirer) next() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.first
}

// take removes and returns the partitions that are due at now.
func (g *expirer) take(now int64) (due []*partition.Partition) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.first = math.MaxInt64
	for p, at := range g.due {
		if at <= now {
			due = append(due, p)
			delete(g.due, p)
		} else {
			g.first = min(g.first, at)
		}
	}
	return due
}

func (g *expirer) run(ctx context.Context) {
	last := g.now() - int64(expireEvery) // when the last pass ran
	for {
		at := g.next()
		if at == math.MaxInt64 {
			select {
			case <-g.poke:
				continue
			case <-ctx.Done():
				return
			}
		}
		if at = max(at, last+int64(expireEvery)); at > g.now() {
			if !g.sleep(ctx, at) {
				return
			}
			continue
		}
		last = g.now()
		for _, p := range g.take(last) {
			if at, ok := p.Expire(); ok {
				g.schedule(p, max(at, last+1))
			}
		}
	}
}

// sleep waits until at, or until an earlier deadline is scheduled. It returns false
// when ctx ends.
func (g *expirer) sleep(ctx context.Context, at int64) bool {
	timer := clock.TimerAt(g.clk, g.epoch.Add(time.Duration(at)))
	defer timer.Stop()
	select {
	case <-timer.C():
	case <-g.poke:
	case <-ctx.Done():
		return false
	}
	return true
}
