package dedup

import (
	"context"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Limits on the stream state of a partition. Beyond them a duplicate is stored
// again, but nothing is lost.
const (
	streamsMax         = 1 << 14
	streamSearchMax    = 1 << 30 // bytes at the log end that are searched for a stream's last record
	streamSearchFirst  = 16      // records in the first backward step; each further step doubles
	streamSearchStep   = 1024    // records in the longest step
	streamSearchCharge = 128     // bytes counted per record in addition to key and payload
	streamBytes        = 48      // memory per stream, including the map's spare capacity
)

// streamGapKeep is how long, from its last step, the result of a search that
// skipped unreadable records stays valid. Those records may become readable again.
// If they never do, commits wait for at most one search per interval.
const streamGapKeep = time.Minute

// streams holds the last record of each stream (model.StreamDedupID) that has a
// record at or after the offset from. The log is the source of truth: after the
// partition is opened, a commit fails or Budget evicts this state, the log is read
// backwards as far as an incoming stream requires. Failover and restarts therefore
// need nothing but the log. It is guarded by the produce lock.
type streams struct {
	last     map[uint64]model.DedupID // by origin
	from     int64
	searched int64 // bytes
	complete bool  // the search has ended, so an unknown stream is new

	gap     bool      // the search skipped records, which may be the last of their streams
	expires time.Time // applies only if gap is set

	search *streamSearch // guarded by Index.reading; nil = no search in progress
}

func streamsFrom(offset int64) *streams {
	return &streams{last: map[uint64]model.DedupID{}, from: offset}
}

// streamSearch holds what has been read of the log before streams.from but not
// merged yet. It outlives its callers, because with large records one step can take
// longer than a request's timeout.
type streamSearch struct {
	read   *streams // the completed steps
	step   *streams // the current step, which precedes them in the log and is read up to next
	next   int64
	length int64 // records in step
}

// stepBack begins the next step.
func (h *streamSearch) stepBack() {
	h.length = min(max(2*h.length, streamSearchFirst), streamSearchStep)
	h.next = max(0, h.read.from-h.length)
	h.step = streamsFrom(h.next)
}

func (s *streams) knows(origin uint64) bool {
	if s == nil {
		return false
	}
	_, ok := s.last[origin]
	return ok || s.complete
}

// bytes returns the memory that s uses.
func (s *streams) bytes() int64 {
	if s == nil {
		return 0
	}
	return int64(len(s.last)) * streamBytes
}

// unlessExpired returns s, or nil if the log must be searched again.
func (s *streams) unlessExpired(now time.Time) *streams {
	if s != nil && s.gap && !now.Before(s.expires) {
		return nil
	}
	return s
}

// admit returns the records that follow the last stored record of their stream, and
// notes them as stored. All of recs belong to one stream.
func (s *streams) admit(recs []model.Record) ([]model.Record, error) {
	origin := recs[0].DedupID.Origin
	if !s.knows(origin) {
		return recs, ErrNotLoaded
	}
	last, known := s.last[origin]
	for known && len(recs) > 0 && !recs[0].DedupID.Follows(last) {
		recs = recs[1:]
	}
	if len(recs) > 0 {
		s.last[origin] = recs[len(recs)-1].DedupID
	}
	return recs, nil
}

// evictStreams drops the stream state, unless a commit or a search of the log is in
// progress.
func (x *Index) evictStreams() bool {
	if !x.reading.TryAcquire(1) {
		return false
	}
	defer x.reading.Release(1)
	return x.p.BetweenCommits(func() { x.streams = nil })
}

// readStream reads the log backwards until the stream is known, while commits
// continue. If a caller times out, the next caller continues where it stopped.
func (x *Index) readStream(ctx context.Context, origin uint64) error {
	if err := x.reading.Acquire(ctx, 1); err != nil {
		return err
	}
	defer x.reading.Release(1)
	var s *streams
	for {
		known := false
		err := x.p.AfterCommits(ctx, func() error {
			if x.streams == nil {
				x.streams = streamsFrom(x.log.HighWatermark())
			} else if x.streams == s {
				s.prepend(s.search.read)
				s.search = nil
			} else if h := x.streams.search; h != nil && (h.read.gap || h.step.gap) && !x.clk.Now().Before(x.streams.expires) {
				x.streams.search = nil // abandoned long ago, and it has a gap
			}
			s, known = x.streams, x.streams.knows(origin)
			s.expires = x.clk.Now().Add(streamGapKeep) // must not expire during a search
			x.streamsMemory.Set(s.bytes())
			return nil
		})
		if err != nil || known {
			return err
		}
		if err := x.searchBefore(ctx, s, origin); err != nil {
			return fmt.Errorf("read the origins of %s: %w", x.p.Key(), err)
		}
	}
}

// searchBefore reads the log before s.from into s.search, until it finds the stream
// or has read a fixed share of streamSearchMax. Only the holder of x.reading
// changes s.from.
func (x *Index) searchBefore(ctx context.Context, s *streams, origin uint64) error {
	if s.search == nil {
		s.search = &streamSearch{read: streamsFrom(s.from)}
		s.search.stepBack()
	}
	for h := s.search; !h.read.knows(origin) && h.read.searched < streamSearchMax/32; h.stepBack() {
		err := x.log.Walk(ctx, h.next, h.read.from, func(r *commitlog.Stored) bool {
			x.noteGap(h, r.Offset)
			if r.DedupID.InStream() {
				h.step.last[r.DedupID.Origin] = r.DedupID
			}
			h.step.searched += int64(streamSearchCharge + r.Size())
			h.next = r.Offset + 1
			return true
		})
		if err != nil {
			return err
		}
		x.noteGap(h, h.read.from)
		h.step.complete = h.step.from <= x.log.OldestOffset()
		h.read.prepend(h.step)
	}
	return nil
}

// noteGap records a gap if the search skipped records before offset. Records that
// retention deleted are not a gap.
func (x *Index) noteGap(h *streamSearch, offset int64) {
	if offset > h.next && offset > x.log.OldestOffset() {
		h.step.gap = true
	}
}

// prepend merges the state of the log range that directly precedes s.
func (s *streams) prepend(earlier *streams) {
	for origin, last := range earlier.last {
		if _, later := s.last[origin]; !later {
			s.last[origin] = last
		}
	}
	s.from, s.searched, s.gap = earlier.from, s.searched+earlier.searched, s.gap || earlier.gap
	s.complete = earlier.complete || s.searched >= streamSearchMax || len(s.last) >= streamsMax/4
}
