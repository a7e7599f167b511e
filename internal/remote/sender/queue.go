package sender

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/narad-mq/narad/internal/base/clock"
)

// queue is where the streams of one link wait for room at the gate. Only the first of them stands in the
// gate's own line, so links take turns there however many partitions they have (RC-25).
type queue struct {
	lanes, retries *semaphore.Weighted // held by that first one
	recoveries     atomic.Int64        // turns that got through after an unavailable one
	late           atomic.Int64        // slabs that are read, or have been, and have no room at the gate
}

func newQueue() *queue {
	return &queue{lanes: semaphore.NewWeighted(1), retries: semaphore.NewWeighted(1)}
}

// begin waits for room. Retries get only a share of it: a target whose partition is down takes seconds to
// say so, and would keep all requests from the other links.
func (t *turn) begin(ctx context.Context) bool {
	q, n := t.stream.link.queue, int64(len(t.stream.lanes))
	if t.retry && !t.joinRetries(ctx, q, n) {
		return false
	}
	err := q.lanes.Acquire(ctx, 1)
	if err == nil {
		err = t.route.lanes.Acquire(ctx, n)
		q.lanes.Release(1)
	}
	if err != nil && t.retry {
		t.route.retries.Release(n)
	}
	return err == nil
}

// joinRetries waits for that share, unless another stream of the link has got through since this one failed:
// then the trouble is likely over.
func (t *turn) joinRetries(ctx context.Context, q *queue, n int64) bool {
	if q.retries.Acquire(ctx, 1) != nil {
		return false
	}
	defer q.retries.Release(1)
	t.retry = t.stream.recoveries == q.recoveries.Load()
	return !t.retry || t.route.retries.Acquire(ctx, n) == nil
}

// release gives the room back.
func (t *turn) release() {
	n := int64(len(t.stream.lanes))
	t.route.lanes.Release(n)
	if t.retry {
		t.route.retries.Release(n)
	}
}

// read runs the read of a slab in the turn's room, and reports whether the turn has room afterwards. A read
// that takes long loses it to the other links, and its slab waits for it anew: to read that again might never end.
func (t *turn) read(ctx context.Context, read func()) bool {
	q := t.stream.link.queue
	if q.late.Load() >= lateMax { // since it got in line
		t.release()
		return false
	}
	held := lend(t.stream.link.s.opts.Clock, readTurn, func() { q.late.Add(1); t.release() })
	t.stream.SetSourceBusy(true)
	read()
	t.stream.SetSourceBusy(false)
	if held() {
		return true
	}
	defer q.late.Add(-1)
	return t.begin(ctx)
}

// lend bounds how long one link keeps what all share: after d it is taken back, unless held was called
// before. held is to be called once, and reports whether the link still has it.
func lend(clk clock.Clock, d time.Duration, takeBack func()) (held func() bool) {
	timer, answer := clk.NewTimer(d), make(chan bool)
	go func() {
		defer timer.Stop()
		select {
		case answer <- true:
		case <-timer.C():
			takeBack()
			answer <- false
		}
	}()
	return func() bool { return <-answer }
}
