package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// Settle applies an ack, extend or nack to the lease that the handle names. It
// returns ErrNoLease if no live lease matches the handle, whatever the reason
// . For a settlement by offset, ErrNoLease means that the record is settled.
func (p *Partition) Settle(ctx context.Context, req model.Settlement) error {
	if err := req.Check(); err != nil {
		return err
	}
	s := p.queue.Load()
	if s == nil && req.NeedsPosition() {
		return fmt.Errorf("%w: the consumer position of %s is still being read", model.ErrUnavailable, p.key)
	}
	if s == nil {
		return model.ErrNoLease // no lease was ever taken here
	}
	if err := p.lockToSettle(ctx, s); err != nil {
		return err
	}
	switch {
	case s.gone && req.NeedsPosition():
		s.mu.Unlock()
		return fmt.Errorf("%w: %s was just closed", model.ErrUnavailable, p.key)
	case req.Dead && !s.table.DeadLetters():
		s.mu.Unlock()
		return model.ErrNoDeadLetterTopic
	}
	var (
		ev lease.Event
		ok bool
		at int64 = never
	)
	if !s.gone {
		s.table.Grow(p.log.HighWatermark())
		if req.SentAt != 0 && s.table.OutlivedLease(req.Handle) {
			s.mu.Unlock()
			return p.settleIfSameMessage(ctx, req)
		}
		ev, ok = s.table.Settle(p.opts.Now(), req)
		if ev.Dirty {
			s.tracked.Dirty() // must precede the return of EndQueue, after which the committer accepts no changes
		}
		if req.Op != model.Ack {
			at = s.nextExpire() // a shortened lease or a retry may be due before anything else
		}
	}
	s.mu.Unlock()
	p.schedule(at)
	p.applyEvent(s, ev) // a rejected settlement may also have expired leases
	if !ok {
		if req.NeedsPosition() && req.Handle.Offset >= p.log.HighWatermark() {
			return cmp.Or(p.checkEnd(req.Handle.Offset), model.ErrNoLease)
		}
		return model.ErrNoLease
	}
	switch req.Op {
	case model.Ack:
		p.opts.Traffic.countAcked(1)
	case model.Extend:
		p.counters.Extended.Inc()
	case model.Nack:
		p.counters.Nacked.Inc()
		p.opts.Traffic.Changed()
	}
	return nil
}

// settleIfSameMessage settles by offset if the record is the one that was delivered. Otherwise that message
// was lost, and its offset has been reused (RS-15).
func (p *Partition) settleIfSameMessage(ctx context.Context, req model.Settlement) error {
	r, err := p.log.Read(req.Handle.Offset)
	switch _, aged := errors.AsType[*model.AgedOutError](err); {
	case aged, errors.Is(err, model.ErrDamaged): // nobody will get this record
	case err != nil:
		return err
	case new(p.message(&r)).SentAt() != req.SentAt:
		return model.ErrNoLease
	}
	req.SentAt = 0
	return p.Settle(ctx, req)
}

// lockToSettle takes the queue lock, or returns an error if this node may not
// change the queue.
func (p *Partition) lockToSettle(ctx context.Context, s *queue) error {
	leaderErr := p.checkLeader() // checked again below, since a transfer in progress may resolve it
	waited, err := s.lock(ctx)
	switch {
	case err != nil:
		return err
	case s.moved:
		err = fmt.Errorf("%w: %s moved to another node", model.ErrNotOwner, p.key)
	case s.ended:
		err = model.ErrShuttingDown
	case waited || leaderErr != nil:
		err = p.checkLeader() // the transfer may have ended with an unknown outcome (RS-9)
	}
	if err != nil {
		s.mu.Unlock()
	}
	return err
}

// checkLeader returns an error if another node leads the partition or may do so by
// now (RS-8).
func (p *Partition) checkLeader() error {
	switch l := p.leader.Load(); {
	case l == nil || l.Leads():
		return nil
	case l.Succeeded():
		return fmt.Errorf("%w: %s moved to another node", model.ErrNotOwner, p.key)
	}
	return fmt.Errorf("%w: %s may be led by another node by now", model.ErrUnavailable, p.key)
}

// Release returns deliveries that never reached a consumer. The records are
// delivered again, and the failed delivery is not counted.
func (p *Partition) Release(hs []model.Handle) {
	leases := make([]lease.Lease, len(hs))
	for i, h := range hs {
		leases[i] = lease.Lease{Offset: h.Offset, Nonce: h.Nonce}
	}
	p.counters.Nacked.Add(float64(p.Unreserve(leases)))
}
