package commitlog

import (
	"context"
	"encoding/binary"
	"iter"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of the index of sources.
const (
	runRecordsMax = 4096     // of one run
	runPayloadMax = 16 << 20 // bytes read for one, and one record more
	runOverhead   = 96       // what one costs besides its content, in bytes
	sourcesMax    = 4 << 20  // bytes of all; past it a search drops those that it does not need
	refusalsMax   = 1024     // the newest
)

// span is the offsets [from, to).
type span struct{ from, to int64 }

func (s span) overlaps(o span) bool { return s.from < o.to && o.from < s.to }

// sourceRun has the sources of consecutive committed records, in two or three bytes each. It does not
// change once it is in an index.
type sourceRun struct {
	span
	origins []uint64
	coded   []byte // for each record: its origin's place in origins, and how far its number is from that origin's last
}

func (r *sourceRun) size() int { return runOverhead + 8*len(r.origins) + len(r.coded) }

// all yields the offset and the source of each record.
func (r *sourceRun) all() iter.Seq2[int64, model.Source] {
	return func(yield func(int64, model.Source) bool) {
		last := make([]uint64, len(r.origins))
		for offset, b := r.from, r.coded; offset < r.to; offset++ {
			i, n := binary.Uvarint(b)
			step, m := binary.Varint(b[n:])
			b, last[i] = b[n+m:], last[i]+uint64(step)
			if !yield(offset, model.Source{Origin: r.origins[i], Seq: last[i]}) {
				return
			}
		}
	}
}

// readRun reads the first run of a span: it begins behind what Walk passes over, and ends before more of that.
// With an error it has what was read until then.
func (l *Log) readRun(ctx context.Context, in span) (*sourceRun, error) {
	run, payload := &sourceRun{span: span{in.to, in.to}}, 0
	place, last := map[uint64]int{}, []uint64(nil)
	err := l.walk(ctx, in, findSlab, &l.sources.refused, func(r *Stored) bool {
		if run.coded == nil {
			run.from = r.Offset
		} else if r.Offset != run.to {
			return false
		}
		i, known := place[r.Source.Origin]
		if !known {
			i, place[r.Source.Origin] = len(last), len(last)
			run.origins, last = append(run.origins, r.Source.Origin), append(last, 0)
		}
		run.coded = binary.AppendVarint(binary.AppendUvarint(run.coded, uint64(i)), int64(r.Source.Seq-last[i]))
		run.to, last[i] = r.Offset+1, r.Source.Seq
		payload += len(r.Key) + len(r.Payload)
		return run.to-run.from < runRecordsMax && payload < runPayloadMax
	})
	run.coded = slices.Clone(run.coded) // without spare capacity
	return run, err
}

// sourceIndex has the sources of the records that searches have read. What is committed does not change, so
// it serves whoever asks next, whatever for: a backlog is delivered batch by batch with one reading of the log,
// and a search that takes longer than its askers wait comes to an end. It may forget anything at any time.
type sourceIndex struct {
	refused refusals
	memory  *memory.Entry // its size among the indexes of all logs

	mu       sync.Mutex   // guards the rest; not held across I/O
	runs     []*sourceRun // ascending, none overlaps another
	bytes    int
	searches int  // under way
	used     bool // since the last Rest
}

// use notes a search, until the answer is called.
func (x *sourceIndex) use() (done func()) {
	count := func(n int) {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.searches, x.used = x.searches+n, true
		x.memory.Set(int64(x.bytes))
	}
	count(1)
	return func() { count(-1) }
}

// at answers the run that has the first offset of a span, or else how much of the span no run has.
func (x *sourceIndex) at(s span) (*sourceRun, span) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if i := x.after(s.from); i < len(x.runs) {
		if x.runs[i].from <= s.from {
			return x.runs[i], span{}
		}
		s.to = min(s.to, x.runs[i].from)
	}
	return nil, s
}

// after is the place of the first run that ends behind an offset. Caller holds mu.
func (x *sourceIndex) after(offset int64) int {
	return sort.Search(len(x.runs), func(i int) bool { return x.runs[i].to > offset })
}

// add keeps a run, unless another search was faster.
func (x *sourceIndex) add(r *sourceRun) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if i := x.after(r.from); r.from < r.to && (i == len(x.runs) || !x.runs[i].overlaps(r.span)) {
		x.runs, x.bytes = slices.Insert(x.runs, i, r), x.bytes+r.size()
		x.memory.Set(int64(x.bytes))
	}
}

// evict drops all runs for the sake of another log's, unless a search is under way.
func (x *sourceIndex) evict() bool {
	if !x.mu.TryLock() {
		return false
	}
	defer x.mu.Unlock()
	if x.searches == 0 {
		x.runs, x.bytes = nil, 0
	}
	return x.searches == 0
}

// makeRoom drops the runs outside some spans, if there are too many.
func (x *sourceIndex) makeRoom(needed []span) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.bytes <= sourcesMax {
		return
	}
	x.runs = slices.DeleteFunc(x.runs, func(r *sourceRun) bool {
		if slices.ContainsFunc(needed, r.overlaps) {
			return false
		}
		x.bytes -= r.size()
		return true
	})
	x.memory.Set(int64(x.bytes))
}

// Rest lets go of what the log keeps for Find, if there was none since the last call. It waits for no disk.
func (l *Log) Rest() {
	x := &l.sources
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.used && x.searches == 0 {
		x.runs, x.bytes = nil, 0
		x.memory.Set(0)
		x.refused.forget()
	}
	x.used = false
}

// slowRefusal is how long the disk takes over a refusal that is remembered. A quick one may not last, and
// to ask again costs little.
const slowRefusal = 100 * time.Millisecond

// refusals are stretches that the disk was slow to refuse: it may take longer than an asker waits.
type refusals struct {
	mu    sync.Mutex
	spans []span // oldest first
}

func (r *refusals) add(s span) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans = append(r.spans[max(0, len(r.spans)+1-refusalsMax):], s)
}

// behind is the first offset from one on that was not refused.
func (r *refusals) behind(offset int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	for {
		i := slices.IndexFunc(r.spans, span{offset, offset + 1}.overlaps)
		if i < 0 {
			return offset
		}
		offset = r.spans[i].to
	}
}

func (r *refusals) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans = nil
}
