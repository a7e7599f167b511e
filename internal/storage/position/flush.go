package position

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// flushPoll is how often Flush checks whether the sync has finished.
const flushPoll = 5 * time.Millisecond

// flushes counts the calls of Flush, and how many of them the file has caught up with.
type flushes struct {
	asked, synced atomic.Uint64
	written       uint64      // guarded by Tracked.mu
	forgotten     atomic.Bool // no further flush will complete
}

func (f *flushes) waiting() bool { return f.synced.Load() < f.asked.Load() }

// Flush requests a write and sync of the position at the next tick, and waits for them. It returns
// model.ErrLogClosed if the partition is forgotten first.
func (t *Tracked) Flush(ctx context.Context) error {
	mine := t.flushes.asked.Add(1)
	t.Dirty()
	return t.await(ctx, &t.flushes, mine)
}

// await waits until f has caught up with call number mine.
func (t *Tracked) await(ctx context.Context, f *flushes, mine uint64) error {
	for f.synced.Load() < mine {
		if t.flushes.forgotten.Load() {
			return t.failure(model.ErrLogClosed)
		}
		if !clock.Sleep(ctx, t.c.opts.Clock, flushPoll) {
			return t.failure(ctx.Err())
		}
	}
	return nil
}
