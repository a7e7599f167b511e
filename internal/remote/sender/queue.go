package sender

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/narad-mq/narad/internal/base/clock"
)

// queue is where the streams of one link wait for capacity at the gate. Only the first of them waits at the gate
// itself, so links take turns there however many partitions they have (RC-25).
type queue struct {
	lanes, retries *semaphore.Weighted // held by the first stream
	recoveries     atomic.Int64        // turns that got through after an unavailable one
	late           atomic.Int64        // read batches, finished or not, that have lost their capacity at the gate
}

func newQueue() *queue {
	return &queue{lanes: semaphore.NewWeighted(1), retries: semaphore.NewWeighted(1)}
}

// begin waits for capacity. Retries get only a share of it: a target whose partition is down takes seconds to
// respond, and would starve the other links.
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

// joinRetries waits for that share, unless another stream of the link has succeeded since this one failed, in which
// case the problem is probably over.
func (t *turn) joinRetries(ctx context.Context, q *queue, n int64) bool {
	if q.retries.Acquire(ctx, 1) != nil {
		return false
	}
	defer q.retries.Release(1)
	t.retry = t.stream.recoveries == q.recoveries.Load()
	return !t.retry || t.route.retries.Acquire(ctx, n) == nil
}

// release returns the capacity.
func (t *turn) release() {
	n := int64(len(t.stream.lanes))
	t.route.lanes.Release(n)
	if t.retry {
		t.route.retries.Release(n)
	}
}

// read reads a batch within the turn's capacity, and reports whether the turn still has capacity afterwards. A slow
// read loses it to the other links, and its batch then waits for capacity again, because repeating the read might
// never finish.
func (t *turn) read(ctx context.Context, read func()) bool {
	q := t.stream.link.queue
	if q.late.Load() >= lateMax { // reached while it was waiting
		t.release()
		return false
	}
	held := holdAtMost(t.stream.link.s.opts.Clock, readTurn, func() { q.late.Add(1); t.release() })
	t.stream.SetSourceBusy(true)
	read()
	t.stream.SetSourceBusy(false)
	if held() {
		return true
	}
	defer q.late.Add(-1)
	return t.begin(ctx)
}

// holdAtMost bounds how long one link keeps a shared resource: after d it is released, unless held was called first. Call
// held once; it reports whether the link still has the resource.
func holdAtMost(clk clock.Clock, d time.Duration, takeBack func()) (held func() bool) {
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
