package fanout

import (
	"context"
	"runtime"
	"sync"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/memory"
)

// admission decides when a cursor may read a batch, and how large. It bounds the memory and the concurrent
// commits of all cursors (FO-18), and keeps stalled children from starving the others (FO-19).
//
// Half of its memory is for active batches, and cursors queue for it. A batch that is still held after
// overdueAfter waits for something that hangs. It cannot be freed, so it moves to the other half, and the queue
// moves on. When that half is full the node is congested: each child then gets one small batch at a time, so a
// stalled child gets no more, and healthy children go on.
//
// Nothing deadlocks, because a cursor queues in the order retries, commits, active, holds no batch meanwhile, and
// every batch leaves all three within overdueAfter.
type admission struct {
	clk  clock.Clock
	pool *memory.Pool // the node's pool, which is charged for active and overdue batches

	retries *memory.Pool // commits of batches that failed before: half of all, so that others never queue behind many
	commits *memory.Pool // counts commits, not bytes
	active  *memory.Pool

	mu       sync.Mutex // guards the rest, and the fields of grants that say so
	overdue  usage
	children map[string]*childUsage // by attach epoch; those that hold a batch
	relieved chan struct{}          // closed when the congestion ends; nil = nobody waits for that
}

// usage is what batches hold.
type usage struct{ memory, commits int64 }

type childUsage struct {
	batches int
	idle    chan struct{} // closed when batches is 0; nil = nobody waits for that
}

// newAdmissions divides a pool between local and remote children. They are apart because a remote batch often
// takes longer than overdueAfter when all is well.
func newAdmissions(pool *memory.Pool, clk clock.Clock) (local, remote *admission) {
	commits := int64(max(commitsMin, commitsPerCore*runtime.GOMAXPROCS(0)))
	part := func(size int64) *admission {
		return &admission{
			clk: clk, pool: pool, children: map[string]*childUsage{},
			retries: memory.NewPool("retries", commits/2), commits: memory.NewPool("commits", commits), active: memory.NewPool("active", max(size/2, 1)),
		}
	}
	return part(pool.Size() / 3 * 2), part(pool.Size() / 3)
}

// demand is the batch that a cursor asks for.
type demand struct {
	records, bytes int  // at most; bytes of keys and payloads
	commits        int  // in flight at once
	retry          bool // the last try failed
}

// batchMemory is the memory of a batch. Keys and payloads count twice: as read, and as encoded for the child.
func batchMemory(records, bytes int) int64 { return int64(records)*batchRecordBytes + 2*int64(bytes) }

// within reduces a demand to limit bytes of memory. A batch has one record at least, whatever its size.
func (d demand) within(limit int64) demand {
	if batchMemory(d.records, d.bytes) > limit {
		d.records = int(max(min(int64(d.records), limit/2/batchRecordBytes), 1))
		d.bytes = int(max(min(int64(d.bytes), (limit-batchMemory(d.records, 0))/2), 1))
	}
	return d
}

// congested reports whether overdue batches have used up their share. Caller holds mu.
func (a *admission) congested() bool {
	return a.overdue.memory >= a.active.Size() || a.overdue.commits >= overdueCommits*a.commits.Size()
}

// await waits while the node is congested and the child holds a batch; false = ctx ended.
func (a *admission) await(ctx context.Context, epoch string) bool {
	a.mu.Lock()
	child := a.children[epoch]
	if child == nil || !a.congested() {
		a.mu.Unlock()
		return true
	}
	idle, relieved := ensure(&child.idle), ensure(&a.relieved)
	a.mu.Unlock()
	a.pool.CountWait()
	select {
	case <-idle:
	case <-relieved:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

func ensure(c *chan struct{}) <-chan struct{} {
	if *c == nil {
		*c = make(chan struct{})
	}
	return *c
}

func broadcast(c *chan struct{}) {
	if *c != nil {
		close(*c)
		*c = nil
	}
}

// grant is the right to hold one batch. Its demand says how large that may be.
type grant struct {
	demand
	a        *admission
	epoch    string
	reduced  bool // by congestion
	released chan struct{}

	held    usage // guarded by a.mu
	overdue bool  // guarded by a.mu: held counts in a.overdue, not in the queues
}

// admit queues for a batch. It returns nil if ctx ended, or if the cursor has to await its child first.
func (a *admission) admit(ctx context.Context, epoch string, d demand) *grant {
	d = d.within(a.active.Size() / 2)
	g := &grant{demand: d, a: a, epoch: epoch, released: make(chan struct{}), held: usage{batchMemory(d.records, d.bytes), int64(d.commits)}}
	if !g.queue(ctx) {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	child, congested := a.children[epoch], a.congested()
	if ctx.Err() != nil || congested && child != nil {
		g.adjustQueues(usage{}, g.held)
		return nil
	}
	a.pool.Adjust(g.held.memory)
	if congested {
		// Halved with each further share that is overdue, so that very many stalled children add up to little.
		g.demand, g.reduced = d.within(a.active.Size()/8>>max(a.overdue.memory/a.active.Size(), 1)), true
		g.resize(usage{batchMemory(g.records, g.bytes), min(g.held.commits, congestedCommits)})
	}
	if child == nil {
		child = new(childUsage)
		a.children[epoch] = child
	}
	child.batches++
	go g.watch(a.clk.NewTimer(overdueAfter))
	return g
}

// queue takes what g holds from the queues, or nothing if ctx ends.
func (g *grant) queue(ctx context.Context) bool {
	a := g.a
	if g.retry && a.retries.Acquire(ctx, g.held.commits) != nil {
		return false
	}
	if g.held.commits == 0 || a.commits.Acquire(ctx, g.held.commits) == nil {
		if a.active.TryAcquire(g.held.memory) {
			return true
		}
		if a.pool.CountWait(); a.active.Acquire(ctx, g.held.memory) == nil {
			return true
		}
		a.commits.Release(g.held.commits)
	}
	if g.retry {
		a.retries.Release(g.held.commits)
	}
	return false
}

// adjustQueues changes the grant's share of the queues; from is the old share and to is the new one.
func (g *grant) adjustQueues(to, from usage) {
	g.a.active.Adjust(to.memory - from.memory)
	g.a.commits.Adjust(to.commits - from.commits)
	if g.retry {
		g.a.retries.Adjust(to.commits - from.commits)
	}
}

// resize changes what g holds. Caller holds mu.
func (g *grant) resize(to usage) {
	a := g.a
	a.pool.Adjust(to.memory - g.held.memory)
	if g.overdue {
		a.overdue.memory += to.memory - g.held.memory
		a.overdue.commits += to.commits - g.held.commits
		if !a.congested() {
			broadcast(&a.relieved)
		}
	} else {
		g.adjustQueues(to, g.held)
	}
	g.held = to
}

// watch makes the batch overdue if the timer fires before the release.
func (g *grant) watch(timer clock.Timer) {
	defer timer.Stop()
	select {
	case <-g.released:
		return
	case <-timer.C():
	}
	g.a.mu.Lock()
	defer g.a.mu.Unlock()
	held := g.held // nothing if it was released meanwhile
	g.resize(usage{})
	g.overdue = true
	g.resize(held)
}

// setMemory gives back what the batch turned out not to need. It takes more for one record that is larger than
// the grant.
func (g *grant) setMemory(bytes int64) {
	g.a.mu.Lock()
	defer g.a.mu.Unlock()
	g.resize(usage{bytes, g.held.commits})
}

// limitCommits gives back all but n commits.
func (g *grant) limitCommits(n int) {
	g.a.mu.Lock()
	defer g.a.mu.Unlock()
	g.resize(usage{g.held.memory, min(g.held.commits, int64(n))})
}

// release ends the grant. It must be called once.
func (g *grant) release() {
	a := g.a
	close(g.released)
	a.mu.Lock()
	defer a.mu.Unlock()
	g.resize(usage{})
	child := a.children[g.epoch]
	if child.batches--; child.batches == 0 {
		broadcast(&child.idle)
		delete(a.children, g.epoch)
	}
}
