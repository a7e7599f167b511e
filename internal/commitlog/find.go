package commitlog

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/model"
)

// Bounds of a search.
const (
	findRecordsMax = 1 << 18 // records gone through from its time on, and of the newest
	findSlab       = 4096    // read at once
	searchesMax    = 8       // that were broken off, and are kept
)

// Find answers the offsets of the records that came from sources, model.NotStored for each that is
// not there. It goes through what was committed since a time (Unix milliseconds), findRecordsMax
// records of it at most, and through what was in the skew before; what Walk passes over is not there.
// A source may be much younger than that time, so it goes through as many of the newest records too.
// After an error the same question goes on where it was.
func (l *Log) Find(ctx context.Context, sources []model.Source, since int64, skew time.Duration) ([]int64, error) {
	s := l.searches.take(sources, since)
	end := l.HighWatermark()
	bound := min(end, l.Since(since)+findRecordsMax)
	err := l.Walk(ctx, max(s.next, l.Since(since-skew.Milliseconds())), bound, s.note)
	if err == nil && s.left > 0 {
		err = l.Walk(ctx, max(s.next, bound, end-findRecordsMax), end, s.note)
	}
	if err != nil {
		l.searches.keep(s)
		return nil, err
	}
	offsets := make([]int64, len(sources))
	for i, source := range sources {
		offsets[i] = s.at[source]
	}
	return offsets, nil
}

// search is how far a Find has come. What is committed does not change, so that holds for the next try.
type search struct {
	sources []model.Source
	since   int64
	at      map[model.Source]int64
	left    int   // of at, not found yet
	next    int64 // the first offset that it has not seen
}

func (s *search) note(r *Stored) (more bool) {
	if o, ok := s.at[r.Source]; ok && o < 0 && r.Source != (model.Source{}) {
		s.at[r.Source] = r.Offset
		s.left--
	}
	s.next = r.Offset + 1
	return s.left > 0
}

// searches are those that were broken off. One that takes longer than its asker waits would else never end.
type searches struct {
	mu   sync.Mutex
	kept []*search // oldest first
}

// take is the search for a question: the one that was kept, or a new one.
func (k *searches) take(sources []model.Source, since int64) *search {
	k.mu.Lock()
	defer k.mu.Unlock()
	for i, s := range k.kept {
		if s.since == since && slices.Equal(s.sources, sources) {
			k.kept = slices.Delete(k.kept, i, i+1)
			return s
		}
	}
	s := &search{sources: slices.Clone(sources), since: since, at: make(map[model.Source]int64, len(sources))}
	for _, source := range sources {
		s.at[source] = model.NotStored
	}
	s.left = len(s.at)
	return s
}

func (k *searches) keep(s *search) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.kept = append(k.kept, s)
	k.kept = slices.Delete(k.kept, 0, max(0, len(k.kept)-searchesMax))
}

// Walk calls f for the committed records from an offset up to another one, until it answers false. What
// is gone, damaged or unreadable is passed over; any other failure, like a want of descriptors, is an
// error. A record is f's for the time of the call.
func (l *Log) Walk(ctx context.Context, next, end int64, f func(*Stored) bool) error {
	var recs []Stored
	for next < end {
		if err := ctx.Err(); err != nil {
			return err
		}
		slab, err := l.Slab(recs[:0], next, SlabLimit{MaxRecords: int(min(findSlab, end-next)), MaxBytes: blockBytesMax})
		var aged *model.AgedOutError
		var unread *ReadError
		switch {
		case errors.As(err, &aged):
			next = max(next+1, aged.Oldest)
			continue
		case errors.As(err, &unread) && (unread.Unreadable() || errors.Is(err, model.ErrNotEnoughReplicas)): // no commit waits for a Lender
			next = max(next+1, unread.Next)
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
