package partition

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/queue/schedule"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Bounds of the commits that release scheduled messages or carry them forward.
const (
	releaseRecordsMax = 16_384
	releaseBytesMax   = 8 << 20               // the record that crosses it is included
	releaseEvery      = 20 * time.Millisecond // between releases that are not full, so that they share fsyncs
	retryFirst        = 50 * time.Millisecond // backoff after a failure
	retryMax          = time.Second
)

// Scheduled messages are carried forward when the log from the oldest of them on is larger than
// carryAfterBytes, and they are fewer than one in carrySparse of its records.
const (
	carryAfterBytes = 128 << 20
	carrySparse     = 4
)

// runSchedule releases scheduled messages when they are due. It holds a timer only while messages wait.
func (p *Partition) runSchedule(ctx context.Context, s *scheduler) {
	if p.opts.Installed != nil {
		select {
		case <-p.opts.Installed:
		case <-ctx.Done():
		}
	}
	var backoff clock.Backoff
	for ctx.Err() == nil {
		err := p.stepSchedule(ctx, s)
		if err == nil {
			backoff.Reset()
			p.awaitDue(ctx, s)
			continue
		}
		if backoff.Delay == retryMax && ctx.Err() == nil {
			p.opts.Limiter.Warn(p.logger, "schedule "+p.key.String(), "cannot release scheduled messages; retrying",
				"topic", p.key.Topic, "partition", p.key.Partition, "err", err)
		}
		clock.Sleep(ctx, p.clk, backoff.Next(retryFirst, retryMax))
	}
}

// awaitDue waits until a message is due or the scheduler is poked.
func (p *Partition) awaitDue(ctx context.Context, s *scheduler) {
	var due <-chan time.Time
	s.mu.Lock()
	at, ok := s.state.NextDue()
	if s.wakeAt = at; !ok {
		s.wakeAt = math.MaxInt64
	}
	s.mu.Unlock()
	if ok {
		now := p.clk.Now()
		timer := clock.TimerAt(p.clk, now.Add(time.UnixMilli(at).Sub(now)))
		defer timer.Stop()
		due = timer.C()
	}
	select {
	case <-due:
	case <-s.poke:
	case <-ctx.Done():
	}
}

// stepSchedule does one bounded piece of each kind of work that the schedule has.
func (p *Partition) stepSchedule(ctx context.Context, s *scheduler) error {
	if err := p.catchUp(ctx, s); err != nil {
		return err
	}
	if err := p.hideAgain(ctx, s); err != nil {
		return err
	}
	began := p.clk.Now()
	released, full, err := p.release(ctx, s, began.UnixMilli())
	if err == nil && s.tend.Swap(false) {
		err = p.tendSchedule(ctx, s)
	}
	if err == nil && released && !full && s.pending.Load() > 0 {
		clock.SleepUntil(ctx, p.clk, began.Add(releaseEvery))
	}
	return err
}

// hideAgain does the work that rehideFrom asked for.
func (p *Partition) hideAgain(ctx context.Context, s *scheduler) error {
	from := s.rehide.Load()
	if from < 0 {
		return nil
	}
	// A second seek to the same offset must not be taken for this one.
	if !s.rehide.CompareAndSwap(from, math.MaxInt64) {
		return nil
	}
	var hidden []int64
	err := p.scan(ctx, from, func(recs []commitlog.Stored, _ int64) {
		hidden = hidden[:0]
		for i := range recs {
			if recs[i].Attrs.Hidden() {
				hidden = append(hidden, recs[i].Offset)
			}
		}
		p.hide(hidden)
	})
	if err == nil {
		from = -1
	}
	s.rehide.CompareAndSwap(math.MaxInt64, from)
	return err
}

// release commits the visible copies of one batch of messages that are due at now.
func (p *Partition) release(ctx context.Context, s *scheduler, now int64) (released, full bool, err error) {
	var due []schedule.Entry
	s.with(func(state *schedule.Schedule) {
		if due, err = state.Take(now, releaseRecordsMax, releaseBytesMax); err != nil {
			s.loaded.Store(false)
		}
		at, ok := state.NextDue()
		full = ok && at <= now
	})
	if len(due) == 0 {
		return false, full, err
	}
	defer s.with(func(state *schedule.Schedule) { state.Return(due) })
	byOffset := make([]*schedule.Entry, len(due)) // so that each frame is read once
	for i := range due {
		byOffset[i] = &due[i]
	}
	slices.SortFunc(byOffset, func(a, b *schedule.Entry) int { return cmp.Compare(a.Offset, b.Offset) })
	copies := make(map[int64]commitlog.Record, len(due))
	_, ordered := p.delay()
	ahead := due // of the first unreadable message, if the order matters
	picker := p.log.Picker()
	defer picker.Close()
	for _, e := range byOffset {
		r, err := picker.Read(e.Offset)
		if err == nil {
			copies[e.Offset] = p.successor(&r, model.Released)
		} else if retry, ok := p.unreadableScheduled(s, e.Offset, err); !ok {
			return false, false, err
		} else if ordered && retry > 0 {
			// Its key is unknown, so all that are due after it wait too.
			ahead = ahead[:min(len(ahead), slices.Index(due, *e))]
			s.with(func(state *schedule.Schedule) { state.Pause(now + retry.Milliseconds()) })
		} else {
			e.Due = now + retry.Milliseconds()
		}
	}
	picker.Close() // the commit may wait for replicas
	recs := make([]commitlog.Record, 0, len(copies))
	for _, e := range ahead {
		if r, ok := copies[e.Offset]; ok {
			recs = append(recs, r)
		}
	}
	return true, full, p.commitSuccessors(ctx, s, recs)
}

// successor returns the record that replaces a scheduled one. It keeps an idempotency key, but no other dedup
// id: a retry finds the first record, and a stream's ids must ascend.
func (p *Partition) successor(r *commitlog.Stored, kind model.MarkKind) commitlog.Record {
	m := p.message(r)
	c := schedule.Successor(&m, kind)
	out := commitlog.Record{Content: c.Clone()} // otherwise a batch would keep whole frames alive
	if r.DedupID.HasKey() {
		out.DedupID = r.DedupID
	}
	return out
}

// unreadableScheduled deals with a failed read of a scheduled message. A damaged one is dropped, and one on a
// bad part of the disk is retried later. ok is false for a failure that concerns more than this record.
func (p *Partition) unreadableScheduled(s *scheduler, offset int64, err error) (retry time.Duration, ok bool) {
	if failed, ok := errors.AsType[*commitlog.ReadError](err); ok && failed.Unreadable() {
		p.counters.ReadErrors.Inc()
		retry = failed.RetryAfter()
	} else if errors.Is(err, model.ErrDamaged) || errors.Is(err, model.ErrOffsetGone) {
		p.counters.CorruptSkipped.Inc()
		s.with(func(state *schedule.Schedule) { state.Drop(offset) })
	} else {
		return 0, false
	}
	p.opts.Limiter.Warn(p.logger, "schedule damage "+p.key.String(), "cannot read a scheduled message",
		"topic", p.key.Topic, "partition", p.key.Partition, "offset", offset, "lost", retry == 0, "err", err)
	return retry, true
}

// commitSuccessors commits those of recs whose predecessors are still pending.
func (p *Partition) commitSuccessors(ctx context.Context, s *scheduler, recs []commitlog.Record) error {
	if p.opts.Admit != nil {
		bytes := 0
		for i := range recs {
			bytes += recs[i].Size()
		}
		done, err := p.opts.Admit(len(recs), bytes)
		if err != nil {
			return err
		}
		defer done()
	}
	return p.commitOwn(ctx, s, func() []commitlog.Record {
		s.with(func(state *schedule.Schedule) {
			recs = slices.DeleteFunc(recs, func(r commitlog.Record) bool { return !state.Pending(r.Attrs.Mark().Replaces) })
		})
		return recs
	})
}

// TendSchedule has the partition's schedule, if it has one, save its start and free the old parts of the log.
// It also makes up for a wall clock that has jumped. It does not block.
func (p *Partition) TendSchedule() {
	if s := p.scheduler.Load(); s != nil {
		s.tend.Store(true)
		workers.Wake(s.poke)
	}
}

// tendSchedule carries one batch forward and asks to be called again, or else finishes the work of TendSchedule.
func (p *Partition) tendSchedule(ctx context.Context, s *scheduler) error {
	now := p.clk.Now()
	if err := p.Sweep(now); err != nil { // first seal an expired segment, so that nothing is carried into it
		return err
	}
	recs, err := p.toCarry(s, now)
	if err != nil {
		return err
	}
	if len(recs) > 0 {
		if err = p.commitSuccessors(ctx, s, recs); err == nil {
			p.TendSchedule()
		}
		return err
	}
	s.with((*schedule.Schedule).Compact)
	p.expireHeld(s)
	return p.saveStart(ctx, s)
}

// toCarry returns new records for the oldest scheduled messages, if these keep other records past their
// retention, or are so sparse that the next start would mostly read other records.
func (p *Partition) toCarry(s *scheduler, now time.Time) (recs []commitlog.Record, err error) {
	var oldest []int64
	s.with(func(state *schedule.Schedule) { oldest = state.Offsets(0, releaseRecordsMax) })
	end, pending, bytes := p.log.HighWatermark(), s.pending.Load(), 0
	expired := int64(math.MinInt64)
	if age := p.opts.Log.Retention(); age > 0 && end-p.log.OldestOffset() > pending && p.log.Due(now) {
		expired = now.Add(-age).UnixMilli()
	}
	for _, offset := range oldest {
		sparse := end-offset > carrySparse*pending && p.log.SizeFrom(offset) > carryAfterBytes
		if !sparse && expired == math.MinInt64 || bytes >= releaseBytesMax {
			break
		}
		r, err := p.log.Read(offset)
		if err != nil {
			if _, ok := p.unreadableScheduled(s, offset, err); ok {
				break
			}
			return nil, err
		}
		if !sparse && r.CommittedAt >= expired {
			break
		}
		recs, bytes = append(recs, p.successor(&r, r.Attrs.Mark().Kind)), bytes+r.Size()
	}
	return recs, nil
}
