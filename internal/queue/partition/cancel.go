package partition

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/schedule"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// cancelTriesMax bounds how often Cancel follows a message that was released or carried forward meanwhile.
const cancelTriesMax = 4

// errReplaced means that a scheduled record is no longer pending.
var errReplaced = fmt.Errorf("%w: the message keeps moving", model.ErrUnavailable)

// Cancel makes sure that the message with an idempotency key is never delivered. It returns once that is
// durable here and on every in-sync follower, and succeeds again for a message that is cancelled already. Its
// own errors are model.ErrMessageNotFound and model.ErrDelivered.
func (p *Partition) Cancel(ctx context.Context, q model.CancelRequest) error {
	id := []model.DedupID{model.KeyDedupID(string(q.IdempotencyKey), &model.Content{}).AnyMessage()}
	last, err := int64(-1), errReplaced
	for n := 0; n < cancelTriesMax && errors.Is(err, errReplaced); n++ {
		var offsets []int64
		if offsets, err = p.find(ctx, id, 0); err != nil {
			return err
		}
		if offsets[0] < 0 {
			return model.ErrMessageNotFound
		}
		if offsets[0] == last {
			return model.ErrDelivered // nothing replaced it, so it was purged
		}
		last = offsets[0]
		err = p.cancelAt(ctx, last, q.Key)
	}
	return err
}

// cancelAt cancels the message at offset, if it has the given key.
func (p *Partition) cancelAt(ctx context.Context, offset int64, key []byte) error {
	r, err := p.log.Read(offset)
	mark := r.Attrs.Mark()
	switch {
	case errors.Is(err, model.ErrOffsetGone):
		return errReplaced
	case err != nil:
		return err
	case !bytes.Equal(r.Key, key):
		return model.ErrMessageNotFound
	}
	if mark.Kind != model.Cancelled {
		err = p.commitCancellation(ctx, &r)
	}
	if err != nil || mark.Kind == model.Scheduled || mark.Kind == model.ScheduledInOrder {
		return err
	}
	// The next leader delivers while it still reads its schedule, so the position must say it too.
	return p.rewrite(ctx, p.flushCopies, func(*lease.Table) {})
}

// commitCancellation commits the record that cancels r. A visible message is settled first, so that no consumer
// gets it during the commit.
func (p *Partition) commitCancellation(ctx context.Context, r *commitlog.Stored) error {
	if err := cmp.Or(p.load(), p.prepareSchedule(ctx)); err != nil {
		return err
	}
	s := p.scheduler.Load()
	var refused error
	err := p.commitOwn(ctx, s, func() []commitlog.Record {
		s.with(func(state *schedule.Schedule) {
			switch {
			case state.Pending(r.Offset) || s.cancelling.Has(r.Offset):
			case r.Attrs.Hidden():
				refused = errReplaced
			default:
				if refused = p.settleUndelivered(ctx, r.Offset); refused == nil {
					s.cancelling.Add(r.Offset)
				}
			}
		})
		if refused != nil {
			return nil
		}
		mark := model.Mark{Kind: model.Cancelled, Replaces: r.Offset, First: r.Offset}
		return []commitlog.Record{{Content: model.Content{Key: r.Key, Attrs: model.Attributes(nil).WithMark(mark)}, DedupID: r.DedupID}}
	})
	if errors.Is(refused, model.ErrDelivered) && err == nil {
		if now, _ := p.find(ctx, []model.DedupID{r.DedupID}, 0); len(now) > 0 && now[0] > r.Offset {
			return errReplaced // by a concurrent cancellation
		}
	}
	return cmp.Or(err, refused)
}

// settleUndelivered settles a message that no consumer has got, and otherwise returns model.ErrDelivered.
func (p *Partition) settleUndelivered(ctx context.Context, offset int64) error {
	var ev lease.Event
	removed := false
	err := p.withTable(ctx, func(t *lease.Table) {
		if p.undelivered(t, offset) {
			ev, removed = t.Remove(offset)
		}
	})
	if err == nil && !removed {
		return model.ErrDelivered
	}
	if removed {
		p.applyEvent(p.queue.Load(), ev)
	}
	return err
}

func (p *Partition) undelivered(t *lease.Table, offset int64) bool {
	t.Grow(p.log.HighWatermark())
	e, unsettled := t.Lookup(offset)
	return unsettled && e.Count == 0 && e.Cause == model.Alive
}

// find is dedup.Index.Find, which may need the schedule.
func (p *Partition) find(ctx context.Context, ids []model.DedupID, since int64) ([]int64, error) {
	for {
		offsets, err := p.dedup.Find(ctx, ids, since)
		if !errors.Is(err, errScheduleNotReady) {
			return offsets, err
		}
		if err := p.catchUp(ctx, p.scheduler.Load()); err != nil {
			return nil, err
		}
	}
}

// markCancelled replaces the offsets of cancellations with model.KeyCancelled.
func (p *Partition) markCancelled(ids []model.DedupID, offsets []int64) error {
	if p.scheduler.Load() == nil {
		return nil
	}
	for i, offset := range offsets {
		if offset < 0 || !ids[i].HasKey() {
			continue
		}
		r, err := p.log.Read(offset)
		if errors.Is(err, model.ErrLogClosed) {
			return err
		}
		if r.Attrs.Mark().Kind == model.Cancelled { // an unreadable record counts as a duplicate
			offsets[i] = model.KeyCancelled
		}
	}
	return nil
}

// heldKeys implements dedup.Index.Held: a scheduled message keeps its idempotency key until its first delivery,
// however short the window is.
func (p *Partition) heldKeys(ids []model.DedupID, offsets []int64) (err error) {
	s := p.scheduler.Load()
	if s == nil || !slices.Contains(offsets, model.NotStored) {
		return nil
	}
	s.with(func(state *schedule.Schedule) {
		if !s.loaded.Load() || state.Next() != p.log.End() {
			err = errScheduleNotReady
		} else if state.Len()+s.released.Len() > 0 {
			if err = p.lookUpHeld(s, ids, offsets); err != nil && !errors.Is(err, model.ErrLogClosed) {
				s.keys.Reset() // its scratch file is unreadable
				state.Reset(min(state.Start(), s.released.Next(0)))
				s.loaded.Store(false)
				workers.Wake(s.poke)
				err = errScheduleNotReady
			}
		}
	})
	return err
}

// lookUpHeld does the work of heldKeys. The caller holds s.mu.
func (p *Partition) lookUpHeld(s *scheduler, ids []model.DedupID, offsets []int64) error {
	names := make([]model.DedupID, len(ids))
	for i, id := range ids {
		names[i] = id.AnyMessage()
	}
	found, err := s.keys.Find(names)
	for i := 0; i < len(found) && err == nil; i++ {
		at := found[i]
		if offsets[i] != model.NotStored || at < 0 {
			continue
		}
		held := s.state.Pending(at) || s.cancelling.Has(at)
		if !held && s.released.Has(at) {
			p.change(func(t *lease.Table) lease.Event { held = p.undelivered(t, at); return lease.Event{} })
		}
		if held {
			var exact []int64
			if exact, err = s.keys.Find(ids[i : i+1]); err == nil {
				offsets[i] = exact[0]
			}
		}
	}
	return err
}

// oldestHeld returns an offset below which no record is pending or holds its idempotency key.
func (p *Partition) oldestHeld(s *scheduler) (oldest int64) {
	passed := p.log.OldestOffset()
	p.change(func(t *lease.Table) lease.Event { passed = max(passed, t.Frontier()); return lease.Event{} })
	s.with(func(state *schedule.Schedule) {
		s.released.Remove(0, passed)
		oldest = min(state.Start(), s.released.Next(0))
	})
	return oldest
}

// expireHeld frees the keys that no message holds any more.
func (p *Partition) expireHeld(s *scheduler) {
	oldest, empty := p.oldestHeld(s), false
	s.with(func(state *schedule.Schedule) {
		if empty = state.Len()+s.released.Len() == 0; empty {
			s.keys.Reset()
		}
	})
	if empty {
		return
	}
	if at, err := p.log.CommittedAt(oldest); err == nil {
		s.keys.Expire(at)
	}
}
