package broker

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// expireEvery is the grain of lease expiry: passes are at least this far apart, so a
// record is back within V + 1 s of its last lease (LSE-5).
const expireEvery = time.Second

// expirer ends due leases, node-wide. It sleeps until the earliest expiry it was told
// of and holds no timer while no lease is out. Leases settled meanwhile only make it
// look in vain, once per partition and lease length.
type expirer struct {
	clk   clock.Clock
	epoch time.Time     // the broker's; deadlines count from it
	poke  chan struct{} // one slot: the earliest deadline moved forward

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

// schedule has p expired at the time at, unless that happens earlier anyway.
func (g *expirer) schedule(p *partition.Partition, at int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if was, ok := g.due[p]; ok && was <= at {
		return
	}
	g.due[p] = at
	if at < g.first {
		g.first = at
		select {
		case g.poke <- struct{}{}:
		default:
		}
	}
}

// next is the earliest deadline.
func (g *expirer) next() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.first
}

// take takes out the partitions that are due at now.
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

// sleep waits until at or an earlier deadline; false = stop.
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
