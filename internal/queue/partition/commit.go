package partition

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// clockSkewMax is how far the clocks of two nodes are taken to be apart where one says since when
// the other may have a record. With more it may store one twice.
const clockSkewMax = 2 * time.Second

// Commit stores recs behind what is stored, durable and visible when it returns, and
// answers the offset of the first; they are consecutive. Concurrent callers share one
// fsync. Errors: what Options.Gate says, ErrIncarnation for records accepted for another
// life of the topic, the context's error when the caller gave up before its records were
// taken, ErrRepeated where one has an idempotency key that is known (see Find) or was stored since it was
// searched for, and what the log says. An empty batch is a caller's mistake and answers ErrInvalid.
//
// Records of a stream come with no others. Those that are stored already are left out, and the offset says
// nothing then.
func (p *Partition) Commit(ctx context.Context, recs []model.Record) (first int64, err error) {
	if len(recs) == 0 {
		return 0, fmt.Errorf("%w: commit of no records into %s", model.ErrInvalid, p.key)
	}
	if err := p.short(); err != nil {
		return 0, err
	}
	first, err = p.combiner.do(ctx, recs)
	for errors.Is(err, errKeysUnread) {
		if err = p.readKeys(ctx); err == nil {
			first, err = p.combiner.do(ctx, recs)
		}
	}
	for errors.Is(err, errStreamUnread) {
		if err = p.readStream(ctx, recs[0].Source.Origin); err == nil {
			first, err = p.combiner.do(ctx, recs)
		}
	}
	return first, err
}

// short refuses what would queue behind a commit that stays open until enough copies are back (RS-6).
func (p *Partition) short() error {
	if l := p.leader.Load(); l != nil {
		return l.Short()
	}
	return nil
}

// cycle checks and commits the batches of one run. The combiner calls it under the
// produce lock, which is never released between check and commit.
func (p *Partition) cycle(run []*batch) {
	live, err := p.opts.Gate()
	buffer := p.opts.Buffers.records()
	recs := *buffer
	began := p.clk.Now()
	now := began.UnixMilli()
	var withKey map[model.Source]bool // names of what this run commits; nil = none has one
	streams, sought := p.streams.unlessExpired(began), p.sought.unlessExpired(began)
	p.streams, p.sought = nil, nil // until the run is stored: after a failure only the log knows
	for _, b := range run {
		b.err = err
		if b.err == nil {
			b.err = b.ctx.Err()
		}
		if b.err == nil {
			b.err = p.sameLife(b.recs, live)
		}
		if b.err == nil {
			b.keyed, b.err = p.newKeysOf(b.recs, withKey, now)
		}
		if sent := len(b.recs); b.err == nil && b.recs[0].Source.InStream() {
			b.recs, b.err = streams.admit(b.recs)
			p.counters.Repeats.Add(float64(sent - len(b.recs)))
		}
		if b.err == nil && sought != nil {
			b.err = sought.admit(b)
		}
		if b.err != nil {
			continue
		}
		if b.keyed {
			withKey = addNames(withKey, b.recs)
		}
		b.first = int64(len(recs))
		for i := range b.recs {
			r := &b.recs[i]
			recs = append(recs, commitlog.Record{Key: r.Key, Payload: r.Payload, CommittedAt: now, Source: r.Source})
		}
	}
	stored := len(recs) == 0 || p.commit(run, recs)
	if stored && streams != nil && len(streams.last) <= streamsMax {
		p.streams = streams
	}
	if sought != nil {
		sought.note(run, stored)
		p.sought = sought
	}
	if withKey != nil {
		p.noteKeys(run, now)
	}
	*buffer = recs
	p.opts.Buffers.putRecords(buffer)
}

// commit writes the accepted records as one run and tells each batch its share.
func (p *Partition) commit(run []*batch, recs []commitlog.Record) (stored bool) {
	first, err := p.store(recs)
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
	}
	return err == nil
}

// store commits records where the partition has them: in this log alone, or in enough copies.
func (p *Partition) store(recs []commitlog.Record) (first int64, err error) {
	l := p.leader.Load()
	if l == nil {
		return p.log.Commit(recs)
	}
	if err := l.Ready(); err != nil {
		return 0, err
	}
	if first, err = p.log.Append(recs); err != nil {
		l.Abandon(err)
		return 0, err
	}
	if err = l.Confirm(first + int64(len(recs))); errors.Is(err, model.ErrLogClosed) {
		// ErrLogClosed has callers commit again, unasked, and these records may stay.
		err = fmt.Errorf("%w: %s was closed under a commit", model.ErrNotOwner, p.key)
	}
	return first, err
}

// Find answers the offsets of the records that came from sources, -1 for each that is not stored:
// those that were committed since a time (Unix ms), see commitlog.Log.Find. Whoever does not know
// what became of a commit asks here before the next try.
//
// Sources that stand for idempotency keys are not asked for together with others. They are known for
// keyWindow, and model.OtherStored where another message came with the key.
func (p *Partition) Find(ctx context.Context, sources []model.Source, since int64) (offsets []int64, err error) {
	if len(sources) > 0 && sources[0].HasKey() {
		offsets, err = p.findKeys(ctx, sources)
	} else {
		offsets, err = p.findSources(ctx, sources, since)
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

// settled calls f between two commits, once all that came before are decided.
func (p *Partition) settled(ctx context.Context, f func() error) error {
	if err := p.short(); err != nil {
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

// sameLife refuses records that were accepted for another life of the topic than the
// live one or the log's.
func (p *Partition) sameLife(recs []model.Record, live model.Incarnation) error {
	for i := range recs {
		id := recs[i].Incarnation
		if id.Differs(live) || id.Differs(p.opts.Log.Incarnation) {
			p.logger.Info("commit produce batch refused: records accepted for another topic incarnation",
				"topic", p.key.Topic, "partition", p.key.Partition, "accepted_for", id, "live", live)
			return fmt.Errorf("%w: accepted for %s, %s is now %s", model.ErrIncarnation, id, p.key.Topic, live)
		}
	}
	return nil
}
