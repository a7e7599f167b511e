package partition

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Bounds of what a partition knows of streams. Past them a repeat is stored again; nothing is lost.
const (
	streamsMax         = 1 << 14
	streamSearchMax    = 1 << 30 // bytes at the end of the log in which the last record of a stream is looked for
	streamSearchFirst  = 16      // records of the first step back; the next ones double
	streamSearchStep   = 1024    // records of the longest
	streamSearchCharge = 128     // bytes that a record counts for besides key and payload
	streamBytes        = 48      // of memory for one stream, with the map's spare capacity
)

// streamGapKeep is how long after its last step a search holds that has passed over something. The disk may give
// that again; if it never does, commits wait for one search in this time at most.
const streamGapKeep = time.Minute

var errStreamUnread = errors.New("the last record of a stream has to be read from the log")

// streams has the last record of each stream (model.StreamSource) that has one from an offset on. The log
// says what they are: it is read backwards as far as a stream that comes needs it, after the partition
// was opened, a commit failed or Dedup evicted them. So copies and restarts need nothing but the log.
// Guarded by the produce lock.
type streams struct {
	last     map[uint64]model.Source // by origin
	from     int64
	searched int64 // bytes
	complete bool  // the search has ended: a stream that is not known is new

	gap     bool      // the search has passed over records, which may be the last of their streams
	expires time.Time // if so

	search *streamSearch // guarded by Partition.reading; nil = none is under way
}

func streamsFrom(offset int64) *streams {
	return &streams{last: map[uint64]model.Source{}, from: offset}
}

// streamSearch is what has been read of the log before a streams and is not part of it yet. It outlasts
// its callers: of large records one step takes longer than a request may.
type streamSearch struct {
	read   *streams // the whole steps
	step   *streams // the one before them, up to next
	next   int64
	length int64 // of step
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

// bytes is the memory that s takes.
func (s *streams) bytes() int64 {
	if s == nil {
		return 0
	}
	return int64(len(s.last)) * streamBytes
}

// unlessExpired is s, or nil if the log has to be asked anew.
func (s *streams) unlessExpired(now time.Time) *streams {
	if s != nil && s.gap && !now.Before(s.expires) {
		return nil
	}
	return s
}

// admit answers those records of one stream that follow its last one, and notes them as stored.
func (s *streams) admit(recs []model.Record) ([]model.Record, error) {
	origin := recs[0].Source.Origin
	if !s.knows(origin) {
		return recs, errStreamUnread
	}
	last, known := s.last[origin]
	for known && len(recs) > 0 && !recs[0].Source.Follows(last) {
		recs = recs[1:]
	}
	if len(recs) > 0 {
		s.last[origin] = recs[len(recs)-1].Source
	}
	return recs, nil
}

// readStream reads the log backwards until a stream is known, while commits go on. What one caller has
// read when its time is over the next need not read again.
func (p *Partition) readStream(ctx context.Context, origin uint64) error {
	if err := p.reading.LockWithin(ctx); err != nil {
		return err
	}
	defer p.reading.Unlock()
	var s *streams
	for {
		known := false
		err := p.settled(ctx, func() error {
			if p.streams == nil {
				p.streams = streamsFrom(p.log.HighWatermark())
			} else if p.streams == s {
				s.prepend(s.search.read)
				s.search = nil
			} else if h := p.streams.search; h != nil && (h.read.gap || h.step.gap) && !p.clk.Now().Before(p.streams.expires) {
				p.streams.search = nil // its caller gave up long ago
			}
			s, known = p.streams, p.streams.knows(origin)
			s.expires = p.clk.Now().Add(streamGapKeep) // not under a search that goes on
			p.streamsMemory.Set(s.bytes())
			return nil
		})
		if err != nil || known {
			return err
		}
		if err := p.searchBefore(ctx, s, origin); err != nil {
			return fmt.Errorf("read the origins of %s: %w", p.key, err)
		}
	}
}

// searchBefore reads a stretch of the log before what s stands for into s.search: until it meets a stream,
// or for a share of the whole search. Only who holds p.reading changes s.from.
func (p *Partition) searchBefore(ctx context.Context, s *streams, origin uint64) error {
	if s.search == nil {
		s.search = &streamSearch{read: streamsFrom(s.from)}
		s.search.stepBack()
	}
	for h := s.search; !h.read.knows(origin) && h.read.searched < streamSearchMax/32; h.stepBack() {
		err := p.log.Walk(ctx, h.next, h.read.from, func(r *commitlog.Stored) bool {
			p.noteGap(h, r.Offset)
			if r.Source.InStream() {
				h.step.last[r.Source.Origin] = r.Source
			}
			h.step.searched += int64(streamSearchCharge + len(r.Key) + len(r.Payload))
			h.next = r.Offset + 1
			return true
		})
		if err != nil {
			return err
		}
		p.noteGap(h, h.read.from)
		h.step.complete = h.step.from <= p.log.OldestOffset()
		h.read.prepend(h.step)
	}
	return nil
}

// noteGap is told the offset that a search has come to. What has aged out before it is no gap.
func (p *Partition) noteGap(h *streamSearch, offset int64) {
	if offset > h.next && offset > p.log.OldestOffset() {
		h.step.gap = true
	}
}

// prepend adds what stands in the log right before s.
func (s *streams) prepend(earlier *streams) {
	for origin, last := range earlier.last {
		if _, later := s.last[origin]; !later {
			s.last[origin] = last
		}
	}
	s.from, s.searched, s.gap = earlier.from, s.searched+earlier.searched, s.gap || earlier.gap
	s.complete = earlier.complete || s.searched >= streamSearchMax || len(s.last) >= streamsMax/4
}
