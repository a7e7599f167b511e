package client

import (
	"context"
	"sync"
	"sync/atomic"
)

// slots is a semaphore that bounds how many messages a consumer holds. A poller takes slots before it asks for
// messages, and a slot is freed when its message is acked or nacked.
type slots struct {
	total   int
	waiting atomic.Int64 // messages that no worker has started

	mu   sync.Mutex // guards free
	cond sync.Cond  // free grew, or waiting reached zero
	free int
}

func newSlots(n int) *slots {
	s := &slots{total: n, free: n}
	s.cond.L = &s.mu
	return s
}

// take waits until a receive request is worthwhile: a quarter of the slots are free, or some are free and no
// message is waiting for a worker. It takes at most max slots, and returns 0 if ctx ended.
func (s *slots) take(ctx context.Context, max int) int {
	defer context.AfterFunc(ctx, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.cond.Broadcast()
	})()
	s.mu.Lock()
	defer s.mu.Unlock()
	worth := min(max, s.total/4)
	for ctx.Err() == nil && (s.free < 1 || s.free < worth && s.waiting.Load() > 0) {
		s.cond.Wait()
	}
	if ctx.Err() != nil {
		return 0
	}
	n := min(max, s.free)
	s.free -= n
	if s.free > 0 {
		s.cond.Signal() // enough for another poller, perhaps
	}
	return n
}

// give frees n slots.
func (s *slots) give(n int) {
	if n == 0 {
		return
	}
	s.mu.Lock()
	s.free += n
	s.mu.Unlock()
	s.cond.Signal()
}

// taken records that a worker has started a message.
func (s *slots) taken() {
	if s.waiting.Add(-1) > 0 {
		return
	}
	s.mu.Lock() // ensures that a poller that just checked is in Wait
	defer s.mu.Unlock()
	s.cond.Signal()
}
