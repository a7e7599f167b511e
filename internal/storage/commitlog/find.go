package commitlog

import (
	"context"
	"errors"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of a search.
const (
	findRecordsMax = 1 << 18 // records gone through from its time on, and of the newest
	findSlab       = 4096    // read at once
)

// Find answers the offsets of the records that came from sources, model.NotStored for each that is
// not there. It goes through what was committed since a time (Unix milliseconds), findRecordsMax
// records of it at most, and through what was in the skew before; what Walk passes over is not there.
// A source may be much younger than that time, so it goes through as many of the newest records too.
// What it has read, also before an error, no later search reads again (sourceIndex).
func (l *Log) Find(ctx context.Context, sources []model.Source, since int64, skew time.Duration) ([]int64, error) {
	if l.closed.Load() {
		return nil, model.ErrLogClosed
	}
	defer l.sources.use()()
	spans, err := l.searched(ctx, since, skew)
	if err != nil {
		return nil, err
	}
	l.sources.makeRoom(spans)
	missing := make(map[model.Source][]int, len(sources)) // their places in sources
	offsets := make([]int64, len(sources))
	for i, source := range sources {
		if offsets[i] = model.NotStored; source != (model.Source{}) {
			missing[source] = append(missing[source], i)
		}
	}
	for _, s := range spans {
		for s.from < s.to && len(missing) > 0 {
			run, err := l.firstRun(ctx, s)
			if err != nil {
				return nil, err
			}
			for offset, source := range run.all() {
				if places := missing[source]; places != nil && s.from <= offset && offset < s.to {
					for _, i := range places {
						offsets[i] = offset
					}
					delete(missing, source)
				}
			}
			s.from = run.to
		}
	}
	return offsets, nil
}

// searched is what a Find goes through.
func (l *Log) searched(ctx context.Context, since int64, skew time.Duration) ([]span, error) {
	probe := func(offset, end int64) (first Stored, ok bool, err error) {
		err = l.walk(ctx, span{offset, end}, 1, &l.sources.refused, func(r *Stored) bool {
			first, ok = *r, true
			return false
		})
		return first, ok, err
	}
	end := l.HighWatermark()
	early, err := l.bisect(since-skew.Milliseconds(), probe)
	if err != nil {
		return nil, err
	}
	from, err := l.bisect(since, probe)
	if err != nil {
		return nil, err
	}
	first, ok, err := probe(from, end) // what is passed over does not use the search up
	if ok {
		from = first.Offset
	}
	bound := min(end, from+findRecordsMax)
	return []span{{early, bound}, {max(bound, end-findRecordsMax), end}}, err
}

// firstRun is the run with the first records of a span, from the index or else from the log.
func (l *Log) firstRun(ctx context.Context, s span) (run *sourceRun, err error) {
	if run, s = l.sources.at(s); run == nil {
		run, err = l.readRun(ctx, s)
		l.sources.add(run)
		l.opt.Cache.trim()
	}
	return run, err
}

// Walk calls f for the committed records from an offset up to another one, until it answers false. What
// is gone, damaged or unreadable is passed over; any other failure, like a want of descriptors, is an
// error. A record is f's for the time of the call.
func (l *Log) Walk(ctx context.Context, next, end int64, f func(*Stored) bool) error {
	return l.walk(ctx, span{next, end}, findSlab, new(refusals), f)
}

// walk is Walk in slabs of so many records. It does not ask the disk for what that was slow to refuse, and adds to it.
func (l *Log) walk(ctx context.Context, in span, records int64, refused *refusals, f func(*Stored) bool) error {
	var recs []Stored
	for next := refused.behind(in.from); next < in.to; next = refused.behind(next) {
		if err := ctx.Err(); err != nil {
			return err
		}
		asked := l.opt.Clock.Now()
		slab, err := l.Slab(recs[:0], next, SlabLimit{MaxRecords: int(min(records, in.to-next)), MaxBytes: blockBytesMax})
		var aged *model.AgedOutError
		var unread *ReadError
		switch {
		case errors.As(err, &aged):
			next = max(next+1, aged.Oldest)
			continue
		case errors.As(err, &unread) && (unread.Unreadable() || errors.Is(err, model.ErrNotEnoughReplicas)): // no commit waits for a Lender
			passed := span{next, max(next+1, unread.Next)}
			if next = passed.to; unread.Unreadable() && l.opt.Clock.Now().Sub(asked) >= slowRefusal {
				refused.add(passed)
			}
			continue
		case err != nil:
			return err
		}
		for i := range slab.Records {
			if !f(&slab.Records[i]) {
				return nil
			}
		}
		recs, next = slab.Records, max(next+1, slab.Next)
	}
	return nil
}

// Since is an offset before which all was committed earlier than a time: that of Search, or a lower one
// where something cannot be read. It is for those who go through the records from there.
func (l *Log) Since(at int64) int64 {
	from, _ := l.bisect(at, func(offset, _ int64) (Stored, bool, error) {
		s, err := l.Read(offset)
		return s, err == nil, nil
	})
	return from
}

// Search is the first offset that was committed at a time or later. What is damaged or unreadable counts
// as committed with the next record that is not; any other failure, like a want of descriptors, is an error.
func (l *Log) Search(ctx context.Context, at int64) (int64, error) {
	from, err := l.bisect(at, func(offset, end int64) (Stored, bool, error) { return l.firstReadable(ctx, offset, end) })
	return max(from, l.OldestOffset()), err
}

// bisect finds a time by probe, which answers a record of [offset, end). Without one, offset counts as later.
func (l *Log) bisect(at int64, probe func(offset, end int64) (Stored, bool, error)) (int64, error) {
	from, to := l.OldestOffset(), l.HighWatermark()
	for from < to {
		mid := from + (to-from)/2
		switch s, ok, err := probe(mid, to); {
		case err != nil:
			return 0, err
		case ok && s.CommittedAt < at:
			from = s.Offset + 1
		default:
			to = mid
		}
	}
	return from, nil
}

// firstReadable is the first record of [next, end) that is not gone, damaged or unreadable.
func (l *Log) firstReadable(ctx context.Context, next, end int64) (Stored, bool, error) {
	for next < end && ctx.Err() == nil {
		s, err := l.Read(next)
		if aged, ok := errors.AsType[*model.AgedOutError](err); ok {
			next = max(next+1, aged.Oldest)
		} else if damage, ok := errors.AsType[*DamageError](err); ok {
			next = max(next+1, damage.Next)
		} else if unread, ok := errors.AsType[*ReadError](err); ok && unread.Unreadable() {
			next = max(next+1, unread.Next)
		} else {
			return s, err == nil, err
		}
	}
	return Stored{}, false, ctx.Err()
}
