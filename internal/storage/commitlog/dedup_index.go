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
	runRecordsMax      = 4096     // of one run
	runPayloadMax      = 16 << 20 // bytes read for one, and one record more
	runOverhead        = 96       // what one costs besides its content, in bytes
	sourcesMax         = 4 << 20  // bytes of all; past it a search drops those that it does not need
	unreadableSpansMax = 1024     // the newest
)

// span is the offsets [from, to).
type span struct{ from, to int64 }

func (s span) overlaps(o span) bool { return s.from < o.to && o.from < s.to }

// sourceRun holds the dedup ids (model.DedupID) of consecutive committed records, in two or three bytes
// each. It is immutable once it is in an index.
type sourceRun struct {
	span
	origins []uint64
	coded   []byte // for each record: its origin's index in origins, and its sequence as a delta from that origin's previous one
}

func (r *sourceRun) size() int { return runOverhead + 8*len(r.origins) + len(r.coded) }

// all yields the offset and the source of each record.
func (r *sourceRun) all() iter.Seq2[int64, model.DedupID] {
	return func(yield func(int64, model.DedupID) bool) {
		last := make([]uint64, len(r.origins))
		for offset, b := r.from, r.coded; offset < r.to; offset++ {
			i, n := binary.Uvarint(b)
			step, m := binary.Varint(b[n:])
			b, last[i] = b[n+m:], last[i]+uint64(step)
			if !yield(offset, model.DedupID{Origin: r.origins[i], Seq: last[i]}) {
				return
			}
		}
	}
}

// readRun reads the first run of a span. The run starts at the first readable record and ends before the
// next gap. On error it holds the records read so far.
func (l *Log) readRun(ctx context.Context, in span) (*sourceRun, error) {
	run, payload := &sourceRun{span: span{in.to, in.to}}, 0
	place, last := map[uint64]int{}, []uint64(nil)
	err := l.walk(ctx, in, findBatchRecords, &l.sources.unreadable, func(r *Stored) bool {
		if run.coded == nil {
			run.from = r.Offset
		} else if r.Offset != run.to {
			return false
		}
		i, known := place[r.DedupID.Origin]
		if !known {
			i, place[r.DedupID.Origin] = len(last), len(last)
			run.origins, last = append(run.origins, r.DedupID.Origin), append(last, 0)
		}
		run.coded = binary.AppendVarint(binary.AppendUvarint(run.coded, uint64(i)), int64(r.DedupID.Seq-last[i]))
		run.to, last[i] = r.Offset+1, r.DedupID.Seq
		payload += r.Size()
		return run.to-run.from < runRecordsMax && payload < runPayloadMax
	})
	run.coded = slices.Clone(run.coded) // without spare capacity
	return run, err
}

// sourceIndex caches the dedup ids of the records that searches have read. Committed records never change,
// so any later search can use them. As a result, delivering a backlog batch by batch reads the log only
// once, and a search that outlasts its callers' timeouts still completes over several retries. Entries may
// be dropped at any time.
type sourceIndex struct {
	unreadable unreadableSpans
	memory     *memory.Entry // its size among the indexes of all logs

	mu       sync.Mutex   // guards the rest; not held across I/O
	runs     []*sourceRun // ascending, none overlaps another
	bytes    int
	searches int  // under way
	used     bool // since the last Rest
}

// use marks a search as running until done is called.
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

// at returns the run that contains the first offset of s. If there is none, it returns the prefix of s
// that no run covers.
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

// after returns the index of the first run that ends after offset. Caller holds mu.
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

// evict drops all runs to make room for another log's index, unless a search is running.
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

// makeRoom drops the runs outside needed if the index exceeds sourcesMax.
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

// ReleaseIdleIndex frees the index used by Find if Find was not called since the previous ReleaseIdleIndex. It does no I/O.
func (l *Log) ReleaseIdleIndex() {
	x := &l.sources
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.used && x.searches == 0 {
		x.runs, x.bytes = nil, 0
		x.memory.Set(0)
		x.unreadable.forget()
	}
	x.used = false
}

// slowReadFailure is how long a failed read must take for its range to be remembered. A quick failure may
// be transient and is cheap to retry.
const slowReadFailure = 100 * time.Millisecond

// unreadableSpans are the offset ranges whose reads were slow to fail. Reading them again could outlast a
// caller's timeout.
type unreadableSpans struct {
	mu    sync.Mutex
	spans []span // oldest first
}

func (r *unreadableSpans) add(s span) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans = append(r.spans[max(0, len(r.spans)+1-unreadableSpansMax):], s)
}

// skip returns the first offset at or after offset that is in none of the ranges.
func (r *unreadableSpans) skip(offset int64) int64 {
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

func (r *unreadableSpans) forget() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spans = nil
}
