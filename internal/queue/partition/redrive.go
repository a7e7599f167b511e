package partition

import (
	"context"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// The methods in this file take messages out of the queue without delivering them. A hold is a lease
// that no consumer has, and that counts as no delivery.

// Outstanding lists unsettled messages, at most limit: first those among again, then those from next up
// to end. It returns end, lowered to the log's end if the log has lost records.
func (p *Partition) Outstanding(ctx context.Context, again []int64, next, end int64, limit int) (list []lease.Outstanding, _ int64, err error) {
	if err := p.ConfirmEnd(ctx); err != nil {
		return nil, 0, err
	}
	hwm := p.log.HighWatermark()
	if hwm < end {
		if err := p.checkEnd(hwm); err != nil {
			return nil, 0, err
		}
		end = hwm
	}
	next = max(next, p.log.OldestOffset())
	err = p.withTable(ctx, func(t *lease.Table) {
		t.Grow(hwm)
		for _, offset := range again {
			if o, ok := t.Outstanding(offset); ok && len(list) < limit {
				list = append(list, o)
			}
		}
		for next = t.NextOutstanding(next); next < end && len(list) < limit; next = t.NextOutstanding(next + 1) {
			o, _ := t.Outstanding(next)
			list = append(list, o)
		}
	})
	return list, end, err
}

// ReadAt is Read for exactly one offset. ok is false if the record there is hidden.
func (p *Partition) ReadAt(offset int64) (m model.Message, ok bool, err error) {
	if offset >= p.log.HighWatermark() {
		return m, false, nil
	}
	r, err := p.log.Read(offset)
	if err != nil || isHidden(r) {
		return m, false, err
	}
	return p.message(&r), true, nil
}

// Hold holds messages for d, up to the first that is busy or settled, and returns how many it held. It
// also counts the unsettled messages in [from, to).
func (p *Partition) Hold(ctx context.Context, offsets []int64, d time.Duration, from, to int64) (held int, left int64, err error) {
	err = p.changeWithin(ctx, func(t *lease.Table) {
		left = t.CountOutstanding(from, to)
		for _, offset := range offsets {
			if o, ok := t.Outstanding(offset); !ok || o.Busy {
				return
			}
			p.hold(t, offset, d)
			held++
		}
	})
	return held, left, err
}

// Rehold holds messages for d from now, whether they are held, leased or neither. It fails unless all
// of them are committed as far as this leader knows.
func (p *Partition) Rehold(ctx context.Context, offsets []int64, d time.Duration) error {
	if err := p.ConfirmEnd(ctx); err != nil {
		return err
	}
	hwm := p.log.HighWatermark()
	if n := len(offsets); n > 0 && offsets[n-1] >= hwm {
		if err := p.checkEnd(hwm); err != nil {
			return err
		}
	}
	return p.changeWithin(ctx, func(t *lease.Table) {
		t.Grow(hwm)
		for _, offset := range offsets {
			p.hold(t, offset, d)
		}
	})
}

// Unhold makes held messages available again.
func (p *Partition) Unhold(offsets []int64) {
	if len(offsets) > 0 {
		p.change(func(t *lease.Table) lease.Event {
			for _, offset := range offsets {
				p.hold(t, offset, 0)
			}
			return lease.Event{Wake: true}
		})
	}
}

func (p *Partition) hold(t *lease.Table, offset int64, d time.Duration) {
	t.Settle(p.opts.Now(), model.Settlement{Handle: model.Handle{Offset: offset}, Op: model.Extend, ByOffset: true, Timed: true, After: d})
}

// changeWithin is withTable for a change that may start or end leases.
func (p *Partition) changeWithin(ctx context.Context, f func(*lease.Table)) error {
	err := p.withTable(ctx, f)
	if err == nil {
		p.change(func(*lease.Table) lease.Event { return lease.Event{Wake: true} }) // schedules the next expiry
	}
	return err
}

// RemoveDurably settles messages in any state. It returns once that is durable here and on every
// replica that can become the leader.
func (p *Partition) RemoveDurably(ctx context.Context, offsets []int64) error {
	return p.rewrite(ctx, p.flushSuccessors, func(t *lease.Table) {
		for _, offset := range offsets {
			t.Remove(offset)
		}
	})
}
