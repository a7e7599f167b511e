package partition

import (
	"context"
	"errors"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
)

// The methods in this file make a partition a deadletter.Source.

// WatchDying has notify called whenever a message starts dying, and now if one is dying already. It is called
// under the queue lock, and must not block. A replicated partition must be led first; see SyncState.
func (p *Partition) WatchDying(notify func(*Partition)) {
	p.onDying.Store(&notify)
	p.watchDying()
}

func (p *Partition) watchDying() {
	notify := p.onDying.Load()
	if notify == nil {
		return
	}
	p.change(func(t *lease.Table) lease.Event {
		t.OnDying(func() { (*notify)(p) })
		if len(t.Dying(nil, 0, 1)) > 0 {
			(*notify)(p)
		}
		return lease.Event{}
	})
}

// Incarnation returns the id of the partition's topic.
func (p *Partition) Incarnation() model.Incarnation { return p.opts.Log.Incarnation }

// Dying returns up to limit dying messages from an offset on, in ascending order.
func (p *Partition) Dying(ctx context.Context, from int64, limit int) (entries []lease.Entry, err error) {
	if s := p.queue.Load(); s != nil && s.dropped() {
		return nil, model.ErrLogClosed // withTable would report a closed partition that moved as ErrNotOwner
	}
	err = p.withTable(ctx, func(t *lease.Table) { entries = t.Dying(nil, from, limit) })
	return entries, err
}

func (s *queue) dropped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gone
}

// ReadDying reads a dying message. ok is false if retention has deleted it or it is damaged.
func (p *Partition) ReadDying(offset int64) (m model.Message, ok bool, err error) {
	r, err := p.log.Read(offset)
	switch {
	case errors.Is(err, model.ErrDamaged):
		p.counters.CorruptSkipped.Inc()
		p.opts.Limiter.Warn(p.logger, "damaged letter "+p.key.String(), "a message for the dead-letter topic is damaged; skipping it",
			"topic", p.key.Topic, "partition", p.key.Partition, "offset", offset, "err", err)
		return m, false, nil
	case errors.Is(err, model.ErrOffsetGone):
		return m, false, nil
	case err != nil:
		return m, false, err
	}
	m = p.message(&r)
	m.Content = m.Clone() // otherwise a batch would keep whole frames alive
	return m, true, nil
}

// SetTickets stores each entry's ticket. It clears the ticket of an entry whose death is over, for example
// because of a seek.
func (p *Partition) SetTickets(ctx context.Context, entries []*lease.Entry) error {
	return p.withTable(ctx, func(t *lease.Table) {
		for _, e := range entries {
			if now, _ := t.Lookup(e.Offset); now.DiedAt != e.DiedAt || !t.SetTicket(e.Offset, e.Ticket) {
				e.Ticket = 0
			}
		}
	})
}

// SettleDead settles the messages that are still dying with their entries' tickets.
func (p *Partition) SettleDead(ctx context.Context, entries []*lease.Entry) error {
	var all lease.Event
	err := p.withTable(ctx, func(t *lease.Table) {
		for _, e := range entries {
			if now, _ := t.Lookup(e.Offset); now.Cause != model.Alive && now.DiedAt == e.DiedAt && now.Ticket == e.Ticket {
				ev, _ := t.Remove(e.Offset)
				all.Dirty, all.Wake = all.Dirty || ev.Dirty, all.Wake || ev.Wake
			}
		}
	})
	if err == nil {
		p.applyEvent(p.queue.Load(), all)
	}
	return err
}
