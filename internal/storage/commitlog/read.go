package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// ErrPastEnd: the offset is at or above the high watermark; nothing is there yet.
var ErrPastEnd = errors.New("offset is at or past the high watermark")

// DamageError reports that the record at Offset is permanently lost, because its bytes are damaged or
// missing. It matches model.ErrDamaged.
type DamageError struct {
	Offset int64
	Next   int64 // the first offset after the damage; everything before it is lost too
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("offset %d: %v (next readable offset %d)", e.Offset, model.ErrDamaged, e.Next)
}

// Is makes the error match model.ErrDamaged.
func (e *DamageError) Is(target error) bool { return target == model.ErrDamaged }

// ReadError reports an I/O error while reading the record at Offset. The record is not known to be lost,
// and a later read may succeed.
type ReadError struct {
	Offset int64
	Next   int64 // the first offset after what could not be read
	Err    error
}

// Delays before readers retry a record that could not be read.
const (
	RetryUnreadable = 30 * time.Second // medium error; such a read can take seconds to fail
	retryFailed     = time.Second      // anything else, such as running out of descriptors
)

// Unreadable reports whether the read failed with a medium error or because the file is missing. Only in
// these cases may a reader with a stored position skip the range.
func (e *ReadError) Unreadable() bool {
	return disk.IsMediumError(e.Err) || errors.Is(e.Err, fs.ErrNotExist)
}

// RetryAfter returns how long readers should wait before they retry the range.
func (e *ReadError) RetryAfter() time.Duration {
	if e.Unreadable() {
		return RetryUnreadable
	}
	return retryFailed
}

func (e *ReadError) Error() string {
	return fmt.Sprintf("offsets %d to %d cannot be read: %v", e.Offset, e.Next-1, e.Err)
}

// Unwrap returns the underlying error.
func (e *ReadError) Unwrap() error { return e.Err }

// Read returns the record at offset. Errors: *model.AgedOutError below the oldest
// retained offset, ErrPastEnd, *DamageError (matches model.ErrDamaged),
// model.ErrLogClosed, *model.FormatError, which no reader may skip, or *ReadError,
// which fails this read only.
func (l *Log) Read(offset int64) (Stored, error) {
	var one [1]Stored
	recs, err := l.ReadRun(one[:0], offset, 1, 0)
	if err != nil {
		return Stored{}, err
	}
	return recs[0], nil
}

// ReadRun appends consecutive readable records from offset from on to dst: at
// least one, or an error as Read's; at most maxRecords, and no more than maxBytes
// of keys and payloads past the first (0 = no such bound). It stops before a gap
// or damage, which the read at that offset reports.
func (l *Log) ReadRun(dst []Stored, from int64, maxRecords, maxBytes int) ([]Stored, error) {
	r := run{dst: dst, next: from, had: len(dst), records: max(maxRecords, 1), bytes: maxBytes}
	err := l.read(&r)
	if len(r.dst) > r.had {
		return r.dst, nil
	}
	return dst, err
}

// run collects consecutive records until a limit is met.
type run struct {
	dst     []Stored
	had     int   // records dst came with
	next    int64 // offset wanted next
	end     int64 // high watermark as last loaded
	records int   // still wanted
	bytes   int   // bound of keys and payloads; 0 = none
	size    int   // collected
	gate    int64 // hold back records committed later; 0 = none
	gated   int64 // commit time of the record the gate held back
	bad     bool  // stopped at an envelope that does not decode
	unknown error // stopped at an envelope of another version
}

func (r *run) full() bool { return r.records == 0 || r.gated != 0 || r.bad }

// take reports whether the record at next is within the run's limits, and counts it if so.
func (r *run) take(s *Stored) bool {
	n := s.Size()
	first := len(r.dst) == r.had && r.size == 0
	switch {
	case r.records == 0:
		return false
	case s.damaged:
		r.bad = true
		return false
	case s.unknown:
		r.unknown = s.formatError()
		return false
	case r.gate != 0 && s.CommittedAt > r.gate:
		r.gated = s.CommittedAt
		return false
	case r.bytes > 0 && !first && r.size+n > r.bytes:
		r.records = 0
		return false
	}
	r.records--
	r.size += n
	return true
}

// copy takes the records of recs, which covers next, as far as the limits go.
func (r *run) copy(recs []Stored) {
	for i := int(r.next - recs[0].Offset); i < len(recs) && r.next < r.end && r.take(&recs[i]); i++ {
		r.dst = append(r.dst, recs[i])
		r.next++
	}
}

// read fills r from the cache and, where that ends, from the segments. The error
// is what stopped it before a limit did.
func (l *Log) read(r *run) error {
	if l.unread.Load() != 0 {
		l.unread.Store(0)
	}
	for {
		r.end = l.hwm.Load()
		if err := l.readable(r.next, r.end); err != nil {
			return err
		}
		if b := l.cached(r.next); b != nil && b.copyTo(r) {
			// Taken from memory; nothing when it was dropped since the look-up.
		} else if recs, err := l.loadOrReadReplica(r.next, r.end); err != nil {
			return err
		} else {
			r.copy(recs)
		}
		if r.unknown != nil {
			return l.inSegment(r.unknown, r.next)
		}
		if r.bad {
			return &DamageError{Offset: r.next, Next: r.next + 1}
		}
		if r.full() {
			return nil
		}
	}
}

// readable returns an error if the log is closed or offset is outside [oldest, end).
func (l *Log) readable(offset, end int64) error {
	if l.closed.Load() {
		return fmt.Errorf("%s: %w", l.opt.Dir, model.ErrLogClosed)
	}
	if oldest := l.oldest.Load(); offset < oldest {
		return &model.AgedOutError{Offset: offset, Oldest: oldest}
	}
	if offset >= end {
		return ErrPastEnd
	}
	return nil
}

// readFailed turns the error of a failed load into the error for the reader. If the log was closed or the
// segment expired in the meantime, it reports that instead of the file system error. Next is capped at
// end, because uncommitted records may still be replaced.
func (l *Log) readFailed(offset, end int64, err error) error {
	if d, ok := errors.AsType[*DamageError](err); ok {
		d.Next = min(d.Next, end)
		return err
	}
	if rerr := l.readable(offset, end); rerr != nil {
		return rerr
	}
	if ferr := l.inSegment(err, offset); ferr != nil {
		return ferr
	}
	var r *ReadError
	if !errors.As(err, &r) {
		r = &ReadError{Offset: offset, Next: offset + 1, Err: err}
		err = r
	}
	r.Next = min(r.Next, end)
	return fmt.Errorf("read %s at offset %d: %w", l.opt.Dir, offset, err)
}

// plan describes where a read from the disk begins.
type plan struct {
	file  *handle
	base  int64    // of the segment
	id    identity // of the segment; zero when its header was not read yet
	end   int64    // offset after the segment
	limit int64    // its readable bytes
	start framePos // nearest known frame boundary
	ahead int      // bytes to read at once: more when an earlier read ended here
	cuts  int      // view.cuts when planned; results are cached only if it is unchanged
}

// plan finds the segment of offset and the nearest known frame boundary before it. Caller releases the
// file.
func (l *Log) plan(offset int64) (plan, error) {
	l.mu.Lock()
	s := l.view.find(offset)
	if s == nil {
		l.mu.Unlock()
		return plan{}, &model.AgedOutError{Offset: offset, Oldest: l.oldest.Load()}
	}
	p := plan{base: s.base, end: l.segmentEnd(s), limit: s.size, cuts: l.view.cuts}
	if s.size == 0 && s != l.view.active() { // it may have no file
		l.mu.Unlock()
		return plan{}, &DamageError{Offset: offset, Next: p.end}
	}
	if s.idx == nil {
		s.idx = newIndex(s.base)
	}
	p.id = s.idx.id
	if d, lost := s.idx.lost(offset); lost {
		l.mu.Unlock()
		return plan{}, &DamageError{Offset: offset, Next: d.next}
	}
	var files []disk.File
	if s != l.view.active() {
		files = l.touch(s.base)
	}
	p.start = s.idx.start(offset)
	p.ahead = readAheadBytes
	for _, n := range l.view.nav {
		if n.base <= offset && n.base > p.start.base && n.base >= p.base {
			p.start = n
		}
	}
	if p.start.base == offset {
		p.ahead = blockBytesMax
	}
	l.mu.Unlock()
	_ = closeAll(files) // only ever read, see release
	var err error
	if p.file, err = l.acquire(p.base); err != nil {
		return p, &ReadError{Offset: offset, Next: p.end, Err: err}
	}
	if p.id != (identity{}) {
		return p, nil
	}
	if p.id, err = l.identify(p.file.f, p.base); err == nil {
		return p, nil
	}
	l.release(p.file)
	if errors.Is(err, errForeign) {
		return p, l.rejectForeign(p, offset, err)
	}
	return p, &ReadError{Offset: offset, Next: p.end, Err: err}
}

// load reads the frame that covers offset and the small frames directly after it,
// caches them as one block and returns them.
func (l *Log) load(offset int64) ([]Stored, error) {
	p, err := l.plan(offset)
	if err != nil {
		return nil, err
	}
	defer l.release(p.file)
	buf := l.opt.Cache.buffers.window()
	defer l.opt.Cache.buffers.windows.Put(buf)
	k, first, err := l.seek(p, offset, newWindow(p.file.f, p.limit, p.ahead, *buf))
	if err != nil {
		return nil, err
	}
	recs, err := l.decodeFrom(k, first, offset, p.end)
	if err != nil {
		return nil, err
	}
	l.mergeIndex(p, k.found)
	l.cacheRead(p, recs)
	return recs, nil
}

// decodeFrom returns the records of the frame that a walk has found for offset, and of the small
// ones between it and end.
func (l *Log) decodeFrom(k *walk, first framed, offset, end int64) ([]Stored, error) {
	frames, err := k.gather(first, end)
	if err != nil {
		return nil, err
	}
	recs, err := l.decode(k.w, frames)
	if errors.Is(err, model.ErrCorrupt) {
		return nil, &DamageError{Offset: offset, Next: first.end()}
	}
	return recs, err
}

// seek walks to the frame that covers offset. If there is none, it still adds what it found to the index.
func (l *Log) seek(p plan, offset int64, w *window) (*walk, framed, error) {
	k := newWalk(w, p.start, p.id)
	first, err := k.seek(offset, p.end)
	if err != nil {
		l.mergeIndex(p, k.found)
	}
	return k, first, err
}

// rejectForeign logs, once, that a sealed segment belongs to another log, and marks all of its offsets as
// damaged. The file is kept.
func (l *Log) rejectForeign(p plan, offset int64, cause error) error {
	l.opt.Logger.Error("storage: foreign segment is not served", "topic", l.opt.Topic, "partition", l.opt.Partition, "err", cause)
	found := newIndex(p.base)
	found.damage = []damage{{from: p.base, next: p.end, nextPos: p.limit}}
	found.scanned = framePos{p.end, p.limit}
	l.mergeIndex(p, found)
	return &DamageError{Offset: offset, Next: p.end}
}

// decodeCountHint bounds what a record count in a header makes decode allocate.
const decodeCountHint = 1 << 16

// decode returns the records of consecutive frames. They share one buffer of their
// own. When a later frame does not decode, the records before it are returned.
func (l *Log) decode(w *window, frames []framed) ([]Stored, error) {
	var size, count int64
	for i := range frames {
		size, count = size+frames[i].uncompressed, count+int64(frames[i].count)
	}
	arena := make([]byte, 0, size)
	recs := make([]Stored, 0, min(count, decodeCountHint))
	for i := range frames {
		f := &frames[i]
		stored, err := w.payload(f.at, f.frameHeader)
		if err != nil {
			return nil, err
		}
		n, had := len(arena), len(recs)
		if arena, err = l.opt.Codec.decode(arena, f.frameHeader, stored); err == nil {
			recs, err = decodePayload(recs, f.frameHeader, arena[n:])
		}
		if err != nil && i == 0 {
			return nil, err
		}
		if err != nil {
			return recs[:had], nil
		}
	}
	return recs, nil
}
