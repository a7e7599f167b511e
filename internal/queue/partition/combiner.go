package partition

import (
	"context"
	"errors"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
)

// Limits of one commit cycle. The first batch is always taken, whatever its size
// (COM-1).
const (
	CycleRecordsMax = 65_536
	CycleBytesMax   = 64 << 20 // keys and payloads
)

var errCommitPanicked = errors.New("commit cycle panicked")

// batch holds one caller's records during a commit cycle. The combiner owns it from
// when it is queued until the caller receives from wake with done set.
type batch struct {
	ctx   context.Context
	recs  []model.Record
	nth   uint64 // arrival number
	bytes int    // keys and payloads of recs
	first int64
	err   error

	taken bool          // a cycle has taken it, so it cannot be cancelled; guarded by combiner.mu
	done  bool          // set by the combiner's leader before it sends on wake
	wake  chan struct{} // capacity 1; signals that the result is ready or that this caller now leads
}

// set resets b to carry recs.
func (b *batch) set(ctx context.Context, recs []model.Record) *batch {
	b.ctx, b.recs, b.bytes, b.first, b.err = ctx, recs, 0, 0, nil
	b.taken, b.done = false, false
	for i := range recs {
		b.bytes += recs[i].Size()
	}
	return b
}

// produceLock is the type of the produce lock; see the package comment. It is a
// channel rather than a mutex because its holder may be waiting for other nodes, so
// waiting for the lock can also mean waiting for the network.
type produceLock chan struct{}

func newProduceLock() produceLock { return make(produceLock, 1) }

// Lock takes the lock, like sync.Mutex.Lock.
func (l produceLock) Lock() { l <- struct{}{} }

// LockWithin is like Lock, but gives up when ctx ends.
func (l produceLock) LockWithin(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Unlock releases the lock.
func (l produceLock) Unlock() { <-l }

// TryLock takes the lock if it is free.
func (l produceLock) TryLock() bool {
	select {
	case l <- struct{}{}:
		return true
	default:
		return false
	}
}

// combiner implements group commit. The first caller becomes the combiner's leader
// (unrelated to the partition leader): it takes the produce lock, drains the queue
// and runs one cycle for all batches. When it finishes, the caller with the oldest
// queued batch becomes the leader.
type combiner struct {
	produce produceLock
	buffers *Buffers
	cycle   func(run []*batch) // called under the produce lock; sets first and err of each batch

	mu      sync.Mutex    // guards the fields up to run, and batch.taken
	queue   []*batch      // arrival order; the leader's own batch is at its head
	leader  *batch        // nil while no cycle runs
	arrived uint64        // batches so far
	shrinks chan struct{} // closed when the queue shrinks; nil = nobody is waiting

	run []*batch // the batches of the running cycle; owned by the leader
}

// do commits recs and returns the offset of the first record. If ctx ends while the
// batch is still queued, do returns the context's error and nothing is appended.
// Once a cycle has taken the batch, do waits for the result.
func (c *combiner) do(ctx context.Context, recs []model.Record) (int64, error) {
	b := c.buffers.batch().set(ctx, recs)
	defer c.buffers.putBatch(b)
	c.mu.Lock()
	c.arrived++
	b.nth, c.queue = c.arrived, append(c.queue, b)
	lead := c.leader == nil
	if lead {
		c.leader = b
	}
	c.mu.Unlock()
	if !lead {
		select {
		case <-b.wake:
		case <-ctx.Done():
			if c.leave(b) {
				return 0, ctx.Err()
			}
			<-b.wake
		}
	}
	if !b.done {
		c.lead(b)
	}
	return b.first, b.err
}

// leave removes a queued batch. It returns false if a cycle has already taken the
// batch.
func (c *combiner) leave(b *batch) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if b.taken {
		return false
	}
	for i, q := range c.queue {
		if q == b {
			c.queue = append(c.queue[:i], c.queue[i+1:]...)
			break
		}
	}
	c.signalDequeued()
	if c.leader == b {
		select {
		case <-b.wake: // b was elected just as it was cancelled; elect the next batch
		default:
		}
		c.elect()
	}
	return true
}

// lead runs one cycle whose first batch is own.
func (c *combiner) lead(own *batch) {
	finished := false
	defer func() {
		if !finished {
			for _, b := range c.run {
				b.err = errCommitPanicked
			}
		}
		c.finish(own)
	}()
	c.produce.Lock()
	defer c.produce.Unlock()
	c.take()
	c.cycle(c.run)
	finished = true
}

// take moves batches from the head of the queue into run, up to the limits of a
// cycle.
func (c *combiner) take() {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, records, bytes := 0, 0, 0
	for _, b := range c.queue {
		if n > 0 && (records+len(b.recs) > CycleRecordsMax || bytes+b.bytes > CycleBytesMax) {
			break
		}
		n, records, bytes = n+1, records+len(b.recs), bytes+b.bytes
		b.taken = true
	}
	c.run = append(c.run[:0], c.queue[:n]...)
	rest := copy(c.queue, c.queue[n:])
	clear(c.queue[rest:])
	c.queue = c.queue[:rest]
	c.signalDequeued()
}

// awaitQueued waits until every batch that is queued now has been cancelled or
// taken by a cycle. A cycle holds the produce lock until its batches are decided.
func (c *combiner) awaitQueued(ctx context.Context) error {
	c.mu.Lock()
	for last := c.arrived; len(c.queue) > 0 && c.queue[0].nth <= last; c.mu.Lock() {
		if c.shrinks == nil {
			c.shrinks = make(chan struct{})
		}
		shrinks := c.shrinks
		c.mu.Unlock()
		select {
		case <-shrinks:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	c.mu.Unlock()
	return nil
}

// signalDequeued wakes awaitQueued. The caller holds mu.
func (c *combiner) signalDequeued() {
	if c.shrinks != nil {
		close(c.shrinks)
		c.shrinks = nil
	}
}

// finish wakes the cycle's callers and then elects the next leader. The order
// matters, because the next leader reuses run.
func (c *combiner) finish(own *batch) {
	for _, b := range c.run {
		b.done = true
		if b != own {
			b.wake <- struct{}{}
		}
	}
	clear(c.run)
	c.run = c.run[:0]
	c.mu.Lock()
	c.elect()
	c.mu.Unlock()
}

// elect makes the oldest queued batch the leader. The caller holds mu.
func (c *combiner) elect() {
	c.leader = nil
	if len(c.queue) > 0 {
		c.leader = c.queue[0]
		c.leader.wake <- struct{}{}
	}
}
