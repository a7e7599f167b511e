package httpserver

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
)

// sweepEvery is how often the connections of running requests are put under watch. It covers a request that
// is held up where it does not select on its context, such as by a disk.
const sweepEvery = 100 * time.Millisecond

// fastConns is the set of connections on the fast path.
type fastConns struct {
	clock    clock.Clock // always the system's, which the deadlines of sockets follow
	stopping atomic.Bool // written under mu
	drained  chan struct{}
	buffers  outBuffers
	classes  *byteClasses

	sweeping atomic.Bool // the sweep's goroutine runs
	used     atomic.Bool // a request has begun since the last sweep

	mu   sync.Mutex // guards open
	open map[*fastConn]struct{}
}

func newFastConns() *fastConns {
	return &fastConns{clock: clock.Real(), classes: newByteClasses(), drained: make(chan struct{}), open: map[*fastConn]struct{}{}}
}

// add returns false once the server is stopping.
func (f *fastConns) add(c *fastConn) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopping.Load() {
		return false
	}
	f.open[c] = struct{}{}
	return true
}

func (f *fastConns) remove(c *fastConn) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if delete(f.open, c); f.stopping.Load() && len(f.open) == 0 {
		close(f.drained)
	}
}

// stop makes every connection close after its current request, and returns them all.
func (f *fastConns) stop() []*fastConn {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.stopping.Swap(true) && len(f.open) == 0 {
		close(f.drained)
	}
	return slices.Collect(maps.Keys(f.open))
}

// wait follows stop, and returns when no connection is left.
func (f *fastConns) wait(ctx context.Context) error {
	select {
	case <-f.drained:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// requestBegan keeps the sweep running.
func (f *fastConns) requestBegan() {
	if !f.used.Load() {
		f.used.Store(true)
	}
	if !f.sweeping.Load() && f.sweeping.CompareAndSwap(false, true) {
		go f.sweep()
	}
}

// sweep runs while requests arrive, so neither an idle node nor its parked consumers wake it.
func (f *fastConns) sweep() {
	timer := f.clock.NewTimer(sweepEvery)
	defer timer.Stop()
	for {
		select {
		case <-timer.C():
		case <-f.drained:
			return
		}
		if !f.used.Swap(false) {
			f.sweeping.Store(false)
			if !f.used.Load() || !f.sweeping.CompareAndSwap(false, true) { // a request may have begun in between
				return
			}
		}
		f.mu.Lock()
		for c := range f.open {
			c.watch()
		}
		f.mu.Unlock()
		timer.Reset(sweepEvery)
	}
}
