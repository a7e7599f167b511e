package commitlog

import (
	"context"
	"errors"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of a search.
const (
	findRecordsMax   = 1 << 18 // records searched from the start time on, and again at the log end
	findBatchRecords = 4096    // read at once
)

// Find returns, for each of sources (dedup ids), the offset of its record, or model.NotStored.
//
// It searches at most findRecordsMax records committed from since on (Unix milliseconds), plus those
// committed within skew before that time. A record may be much newer than since, so it also searches the
// newest findRecordsMax records. Records that Walk skips count as not stored. What Find has read, even
// before an error, stays in the sourceIndex for later searches.
func (l *Log) Find(ctx context.Context, sources []model.DedupID, since int64, skew time.Duration) ([]int64, error) {
	if l.closed.Load() {
		return nil, model.ErrLogClosed
	}
	defer l.sources.use()()
	spans, err := l.searchSpans(ctx, since, skew)
	if err != nil {
		return nil, err
	}
	l.sources.makeRoom(spans)
	missing := make(map[model.DedupID][]int, len(sources)) // their places in sources
	offsets := make([]int64, len(sources))
	for i, source := range sources {
		if offsets[i] = model.NotStored; source != (model.DedupID{}) {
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

// searchSpans returns the offset ranges that Find searches.
func (l *Log) searchSpans(ctx context.Context, since int64, skew time.Duration) ([]span, error) {
	probe := func(offset, end int64) (first Stored, ok bool, err error) {
		err = l.walk(ctx, span{offset, end}, 1, &l.sources.unreadable, func(r *Stored) bool {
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
	first, ok, err := probe(from, end) // skipped records do not count toward the limit
	if ok {
		from = first.Offset
	}
	bound := min(end, from+findRecordsMax)
	return []span{{early, bound}, {max(bound, end-findRecordsMax), end}}, err
}

// firstRun returns the run that holds the first records of s, from the index if possible, else from the
// log.
func (l *Log) firstRun(ctx context.Context, s span) (run *sourceRun, err error) {
	if run, s = l.sources.at(s); run == nil {
		run, err = l.readRun(ctx, s)
		l.sources.add(run)
		l.opt.Cache.trim()
	}
	return run, err
}

// Walk calls f for each committed record in [next, end) until f returns false. It skips records that are
// expired, damaged or unreadable. Any other failure, such as running out of file descriptors, is returned.
// The record is valid only during the call to f.
func (l *Log) Walk(ctx context.Context, next, end int64, f func(*Stored) bool) error {
	return l.walk(ctx, span{next, end}, findBatchRecords, new(unreadableSpans), f)
}

// walk is Walk with a batch size of records. It skips the ranges in unreadable, and adds to unreadable any range
// whose read was slow to fail.
func (l *Log) walk(ctx context.Context, in span, records int64, unreadable *unreadableSpans, f func(*Stored) bool) error {
	var recs []Stored
	for next := unreadable.skip(in.from); next < in.to; next = unreadable.skip(next) {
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
		case errors.As(err, &unread) && (unread.Unreadable() || errors.Is(err, model.ErrNotEnoughReplicas)): // no commit waits for a ReplicaReader
			passed := span{next, max(next+1, unread.Next)}
			if next = passed.to; unread.Unreadable() && l.opt.Clock.Now().Sub(asked) >= slowReadFailure {
				unreadable.add(passed)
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

// Since returns an offset such that all records below it were committed before the time at. This is the
// result of Search, or a lower offset if some record cannot be read. Use it as the start of a scan.
func (l *Log) Since(at int64) int64 {
	from, _ := l.bisect(at, func(offset, _ int64) (Stored, bool, error) {
		s, err := l.Read(offset)
		return s, err == nil, nil
	})
	return from
}

// Search returns the first offset committed at or after the time at. A damaged or unreadable record is
// treated as having the commit time of the next readable one. Any other failure, such as running out of
// file descriptors, is returned.
func (l *Log) Search(ctx context.Context, at int64) (int64, error) {
	from, err := l.bisect(at, func(offset, end int64) (Stored, bool, error) { return l.firstReadable(ctx, offset, end) })
	return max(from, l.OldestOffset()), err
}

// bisect does a binary search for the time at. probe returns a record in [offset, end); if it finds none,
// offset is treated as committed at or after that time.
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
