package partition

import (
	"context"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// Freeze pauses the partition for a leadership transfer. It waits for the running
// commit; then no commit starts, nothing is delivered, and acks, extends and nacks
// wait. It returns the queue state that the new leader needs, or nil if the queue
// is not loaded. Calling thaw ends the pause; moved says whether the other node
// became the leader.
func (p *Partition) Freeze() (left *lease.State, thaw func(moved bool)) {
	p.produce.Lock()
	frozen, decided := context.WithTimeout(context.Background(), frozenMax)
	left = p.setTransferState(transferState{frozen: frozen})
	return left, func(moved bool) {
		p.setTransferState(transferState{moved: moved})
		decided()
		p.produce.Unlock()
		p.opts.Wake()
	}
}

// transferState says whether a partition's queue is being transferred or has moved.
type transferState struct {
	frozen context.Context // done when the transfer is decided or after frozenMax; nil = no transfer
	moved  bool            // another node serves the queue now
}

// setTransferState applies f to the queue, or to a queue that is created later. If
// f freezes an existing queue, it returns that queue's state.
func (p *Partition) setTransferState(f transferState) *lease.State {
	p.state.Lock()
	defer p.state.Unlock()
	p.transferState = f
	s := p.queue.Load()
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.transferState = f; f.frozen == nil {
		s.table.WakeWatches()
		return nil
	}
	state := s.table.State(p.opts.Now())
	return &state
}

// frozenMax is how long requests wait for a leadership transfer, counted from its
// start. It is long enough for a transfer that is rejected.
const frozenMax = 5 * time.Second

var errUndecided = fmt.Errorf("%w: a leadership transfer of the partition is not decided yet", model.ErrUnavailable)

// lock takes mu once no leadership transfer is in progress, and reports whether it
// had to wait. A transfer cannot be decided without a Raft leader, so lock gives up
// when ctx ends or after frozenMax.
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
