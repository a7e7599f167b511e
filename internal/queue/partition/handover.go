package partition

import (
	"context"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// Freeze stops the partition for a hand-over: no commit is under way and none begins, nothing is
// handed out, and who settles waits. It answers what another node
// needs to go on, nil when nobody ever took anything here. Thaw ends it,
// and says whether the other one does.
func (p *Partition) Freeze() (left *lease.State, thaw func(moved bool)) {
	p.produce.Lock()
	frozen, decided := context.WithTimeout(context.Background(), frozenMax)
	left = p.setFate(fate{frozen: frozen})
	return left, func(moved bool) {
		p.setFate(fate{moved: moved})
		decided()
		p.produce.Unlock()
		p.opts.Wake()
	}
}

// fate is who goes on with the queue of a partition.
type fate struct {
	frozen context.Context // done once that is known, or after frozenMax; nil = it is not in question
	moved  bool            // another node does
}

// setFate holds for the queue, also for one that is only made later. It answers the state of one that it freezes.
func (p *Partition) setFate(f fate) *lease.State {
	p.state.Lock()
	defer p.state.Unlock()
	p.fate = f
	s := p.queue.Load()
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fate = f; f.frozen == nil {
		return nil
	}
	state := s.table.State(p.opts.Now())
	return &state
}

// frozenMax is for how long from its beginning requests wait for a hand-over: enough for one that is refused.
const frozenMax = 5 * time.Second

var errUndecided = fmt.Errorf("%w: a hand-over of the partition is not decided yet", model.ErrUnavailable)

// lock takes mu once nothing is in question, and reports whether it waited for a hand-over. Without a Raft leader
// that is not decided, so it gives up with ctx, or after frozenMax.
func (s *queue) lock(ctx context.Context) (waited bool, err error) {
	s.mu.Lock()
	for s.frozen != nil {
		decided := s.frozen
		s.mu.Unlock()
		select {
		case <-decided.Done():
		case <-ctx.Done():
			return true, ctx.Err()
		}
		s.mu.Lock()
		if waited = true; s.frozen == decided {
			s.mu.Unlock()
			return true, errUndecided
		}
	}
	return waited, nil
}
