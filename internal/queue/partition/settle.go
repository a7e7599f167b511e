package partition

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// Settle applies an ack, extend or nack to the lease the handle names. ErrNoLease: no
// live lease carries it, whatever the reason.
func (p *Partition) Settle(ctx context.Context, h model.Handle, op model.SettleOp) error {
	s := p.queue.Load()
	if s == nil {
		return model.ErrNoLease // nobody ever took a lease here
	}
	if err := p.lockToSettle(ctx, s); err != nil {
		return err
	}
	var (
		ev lease.Event
		ok bool
		at int64 = never
	)
	if !s.gone {
		s.table.Grow(p.log.HighWatermark())
		ev, ok = s.table.Settle(p.opts.Now(), op, h.Offset, h.Nonce)
		if ev.Dirty {
			s.tracked.Dirty() // before EndQueue can return, after which the committer takes no more
		}
		if op == model.Extend {
			at = s.nextExpire() // the lease may end earlier than before: visibility can be shortened
		}
	}
	s.mu.Unlock()
	p.schedule(at)
	p.after(s, ev) // a refusal can have noticed an expiry
	if !ok {
		return model.ErrNoLease
	}
	switch op {
	case model.Extend:
		p.counters.Extended.Inc()
	case model.Nack:
		p.counters.Nacked.Inc()
	}
	return nil
}

// lockToSettle takes the lock of the queue, if that is this node's to change.
func (p *Partition) lockToSettle(ctx context.Context, s *queue) error {
	doubt := p.leads() // a hand-over that is under way may end it
	waited, err := s.lock(ctx)
	switch {
	case err != nil:
		return err
	case s.moved:
		err = fmt.Errorf("%w: %s went to another node", model.ErrNotOwner, p.key)
	case s.ended:
		err = model.ErrShuttingDown
	case waited || doubt != nil:
		err = p.leads() // the hand-over may have ended undecided (RS-9)
	}
	if err != nil {
		s.mu.Unlock()
	}
	return err
}

// leads is nil unless another node may lead the partition by now (RS-8).
func (p *Partition) leads() error {
	switch l := p.leader.Load(); {
	case l == nil || l.Leads():
		return nil
	case l.Succeeded():
		return fmt.Errorf("%w: %s went to another node", model.ErrNotOwner, p.key)
	}
	return fmt.Errorf("%w: %s may be led by another node by now", model.ErrUnavailable, p.key)
}

// Release gives back deliveries that reached nobody. They are handed out again as if they had
// not been before.
func (p *Partition) Release(hs []model.Handle) {
	leases := make([]lease.Lease, len(hs))
	for i, h := range hs {
		leases[i] = lease.Lease{Offset: h.Offset, Nonce: h.Nonce}
	}
	p.counters.Nacked.Add(float64(p.Unreserve(leases)))
}
