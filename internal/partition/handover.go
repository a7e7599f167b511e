package partition

import (
	"context"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/lease"
	"github.com/narad-mq/narad/internal/model"
)

// Freeze stops the partition for a hand-over: no commit is under way and none begins, nothing is
// handed out, and who settles waits. It answers what another node
// needs to go on, nil when nobody ever took anything here. Thaw ends it,
// and says whether the other one does.
func (p *Partition) Freeze() (left *lease.State, thaw func(moved bool)) {
	p.produce.Lock()
	s := p.queue.Load()
	if s != nil {
		s.mu.Lock()
		s.frozen = make(chan struct{})
		state := s.table.State(p.opts.Now())
		left = &state
		s.mu.Unlock()
	}
	return left, func(moved bool) {
		if s != nil {
			s.mu.Lock()
			s.moved = moved
			close(s.frozen)
			s.frozen = nil
			s.mu.Unlock()
		}
		p.produce.Unlock()
		p.opts.Wake()
	}
}

// frozenMax is how long a request waits for a hand-over: enough for one that is refused.
const frozenMax = 5 * time.Second

var errUndecided = fmt.Errorf("%w: a hand-over of the partition is not decided yet", model.ErrUnavailable)

// lock takes mu once nothing is in question, and reports whether it waited for a hand-over. Without a Raft leader
// that is not decided, so it gives up with ctx, or after frozenMax.
func (s *queue) lock(ctx context.Context) (waited bool, err error) {
	s.mu.Lock()
	if s.frozen == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, frozenMax, errUndecided)
	defer cancel()
	for s.frozen != nil {
		decided := s.frozen
		s.mu.Unlock()
		select {
		case <-decided:
		case <-ctx.Done():
			return true, context.Cause(ctx)
		}
		s.mu.Lock()
	}
	return true, nil
}
