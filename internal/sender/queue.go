package sender

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
)

// queue is where the streams of one link wait for room at the gate. Only the first of them stands in the
// gate's own line, so links take turns there however many partitions they have (RC-25).
type queue struct {
	lanes, retries *semaphore.Weighted // held by that first one
	recoveries     atomic.Int64        // turns that got through after an unavailable one
}

func newQueue() *queue {
	return &queue{lanes: semaphore.NewWeighted(1), retries: semaphore.NewWeighted(1)}
}

// begin waits for room. Retries get only a share of it: a target whose partition is down takes seconds to
// say so, and would keep all requests from the other links.
func (t *Turn) begin(ctx context.Context) bool {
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
func (t *Turn) joinRetries(ctx context.Context, q *queue, n int64) bool {
	if q.retries.Acquire(ctx, 1) != nil {
		return false
	}
	defer q.retries.Release(1)
	t.retry = t.stream.recoveries == q.recoveries.Load()
	return !t.retry || t.route.retries.Acquire(ctx, n) == nil
}

// End gives the turn back.
func (t Turn) End() {
	n := int64(len(t.stream.lanes))
	t.route.lanes.Release(n)
	if t.retry {
		t.route.retries.Release(n)
	}
}
