package partition

import (
	"context"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/dedup"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Commit appends recs to the log at consecutive offsets and returns the first
// offset. The records are durable and visible when it returns. Concurrent callers
// share one fsync. Besides the errors of Options.Gate, the log and replication, it
// returns:
//   - ErrInvalid for an empty batch;
//   - ErrIncarnation for records accepted for another incarnation of the topic;
//   - the context's error if ctx ended before a cycle took the records;
//   - ErrDuplicate or ErrUnavailable; see dedup.Cycle.Admit.
//
// A batch of records from a stream must contain no other records. Those that are
// already stored are skipped, and the returned offset is then meaningless.
func (p *Partition) Commit(ctx context.Context, recs []model.Record) (first int64, err error) {
	if len(recs) == 0 {
		return 0, fmt.Errorf("%w: commit of no records into %s", model.ErrInvalid, p.key)
	}
	if err := p.checkEnoughReplicas(); err != nil {
		return 0, err
	}
	first, err = p.combiner.do(ctx, recs)
	for errors.Is(err, dedup.ErrNotLoaded) || errors.Is(err, errScheduleNotReady) {
		if errors.Is(err, errScheduleNotReady) {
			err = p.prepareSchedule(ctx)
		} else {
			err = p.dedup.Load(ctx, recs)
		}
		if err == nil {
			first, err = p.combiner.do(ctx, recs)
		}
	}
	return first, err
}

// checkEnoughReplicas fails a request that would queue behind a commit that is
// blocked until enough replicas are back (RS-6).
func (p *Partition) checkEnoughReplicas() error {
	if l := p.leader.Load(); l != nil {
		return l.CheckMinInSync()
	}
	return nil
}

// cycle checks and commits a run of batches. The combiner calls it under the
// produce lock, which is not released between the check and the commit.
func (p *Partition) cycle(run []*batch) {
	live, err := p.opts.Gate()
	buffer := p.opts.Buffers.records()
	recs := *buffer
	began := p.clk.Now()
	now := began.UnixMilli()
	duplicates, plan := p.dedup.Begin(began), p.beginPlan(now)
	for _, b := range run {
		b.err = err
		if b.err == nil {
			b.err = b.ctx.Err()
		}
		if b.err == nil {
			b.err = p.checkIncarnation(b.recs, live)
		}
		if b.err == nil {
			b.err = plan.check(b.recs)
		}
		sent := len(b.recs)
		if b.err == nil {
			b.recs, b.err = duplicates.Admit(b.recs)
		}
		if b.err != nil {
			continue
		}
		if len(b.recs) < sent {
			p.counters.Repeats.Add(float64(sent - len(b.recs)))
		}
		b.first = int64(len(recs))
		for i := range b.recs {
			r := commitlog.Record{Content: b.recs[i].Content, CommittedAt: now, DedupID: b.recs[i].DedupID}
			r.Attrs = plan.Plan(r.Attrs)
			recs = append(recs, r)
		}
	}
	duplicates.End(p.commit(run, recs))
	*buffer = recs
	p.opts.Buffers.putRecords(buffer)
}

// commit writes the accepted records together and sets each batch's first offset or
// error.
func (p *Partition) commit(run []*batch, recs []commitlog.Record) (first int64, committed bool) {
	if len(recs) == 0 {
		return 0, true
	}
	first, err := p.store(recs)
	p.noteCommit(first, recs, err)
	bytes := 0
	for _, b := range run {
		if b.err != nil {
			continue
		}
		if b.err = err; err != nil {
			continue
		}
		b.first += first
		for i := range b.recs {
			bytes += len(b.recs[i].Payload)
		}
	}
	if err == nil {
		p.counters.MessagesProduced.Add(float64(len(recs)))
		p.counters.BytesProduced.Add(float64(bytes))
		p.opts.Traffic.countProduced(len(recs))
	}
	return first, err == nil
}

// store commits records to the local log and, if the partition is replicated, waits
// for enough followers.
func (p *Partition) store(recs []commitlog.Record) (first int64, err error) {
	l := p.leader.Load()
	if l == nil {
		return p.log.Commit(recs)
	}
	if err := l.Ready(); err != nil {
		return 0, err
	}
	if first, err = l.Append(recs); err != nil {
		return 0, err
	}
	if err = l.Confirm(first + int64(len(recs))); errors.Is(err, model.ErrLogClosed) {
		// Callers retry ErrLogClosed automatically, but these records may be stored
		// already.
		err = fmt.Errorf("%w: %s was closed during a commit", model.ErrNotOwner, p.key)
	}
	return first, err
}

// Find returns the result of dedup.Index.Find, and counts the duplicates.
func (p *Partition) Find(ctx context.Context, sources []model.DedupID, since int64) ([]int64, error) {
	offsets, err := p.find(ctx, sources, since)
	if err == nil {
		err = p.markCancelled(sources, offsets)
	}
	for _, o := range offsets {
		if o >= 0 {
			p.counters.Repeats.Inc()
			if sources[0].HasKey() {
				p.counters.Duplicates.Inc()
			}
		}
	}
	return offsets, err
}

// AfterCommits calls f under the produce lock, once all earlier commits are
// decided.
func (p *Partition) AfterCommits(ctx context.Context, f func() error) error {
	if err := p.checkEnoughReplicas(); err != nil {
		return err
	}
	if err := p.combiner.awaitQueued(ctx); err != nil {
		return err
	}
	if err := p.produce.LockWithin(ctx); err != nil {
		return err
	}
	defer p.produce.Unlock()
	if _, err := p.opts.Gate(); err != nil {
		return err
	}
	if l := p.leader.Load(); l != nil {
		if err := l.Settled(); err != nil {
			return err
		}
	}
	return f()
}

// BetweenCommits calls f under the produce lock if the lock is free, and reports
// whether it did.
func (p *Partition) BetweenCommits(f func()) bool {
	if !p.produce.TryLock() {
		return false
	}
	defer p.produce.Unlock()
	f()
	return true
}

// FreeExpired frees the dedup state that has expired. It does not block.
func (p *Partition) FreeExpired() { p.dedup.FreeExpired() }

// checkIncarnation rejects records that were accepted for an incarnation other than
// the live one or the log's.
func (p *Partition) checkIncarnation(recs []model.Record, live model.Incarnation) error {
	for i := range recs {
		id := recs[i].Incarnation
		if id.Differs(live) || id.Differs(p.opts.Log.Incarnation) {
			p.logger.Info("commit produce batch rejected: records accepted for another topic incarnation",
				"topic", p.key.Topic, "partition", p.key.Partition, "accepted_for", id, "live", live)
			return fmt.Errorf("%w: accepted for %s, %s is now %s", model.ErrIncarnation, id, p.key.Topic, live)
		}
	}
	return nil
}
