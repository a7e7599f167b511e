package commitlog

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Options configure a log. All are required but those with a zero value said here.
type Options struct {
	FS           disk.FS
	Dir          string            // partition directory
	Topic        string            // for log lines and series
	Partition    int               // with Incarnation: whose segments these are
	Incarnation  model.Incarnation // life of the topic; "" = by name
	Clock        clock.Clock
	Logger       *slog.Logger
	Metrics      *Metrics
	Cache        *Cache // shared by all logs of the process
	Codec        Codec  // shared by all logs of the process
	SegmentBytes int64  // roll past this size; 0 = SegmentBytesDefault

	// Copied: other nodes hold copies, and may lack the last Append. An open leaves its records
	// invisible until Advance; all before it was committed.
	Copied bool

	// Follows: another node's log is copied here. Records that are missing at the end are not
	// passed over as damaged, so that they are sent again.
	Follows bool

	// Reached answers how far the readers have come that keep their place beside the log:
	// offsets below it were visible. It is asked by an open whose files do not vouch for
	// the end.
	Reached func() int64

	// Changed is called when the high watermark has moved, and at the end of Close, under the
	// write lock: it must not block nor call what takes that lock, as Commit, Sweep and Close do.
	Changed func()

	// Retention answers how long records are kept as of now; 0 keeps them. It is
	// asked by each Sweep, under the log's write lock.
	Retention func() time.Duration
}

// Log is the log of one partition. It is safe for concurrent use.
//
// Lock order: sweep, write, then mu, then the cache's locks. Readers never take write.
type Log struct {
	opt    Options
	fs     disk.Watched // what opt.FS is
	series *series

	hwm    atomic.Int64 // exclusive bound of what may be read, at most next
	next   atomic.Int64 // offset of the next record; moved under write and mu
	oldest atomic.Int64
	unread atomic.Int32 // commits since the last read, see unreadCommitsMax
	closed atomic.Bool  // set under write and mu

	lender  atomic.Pointer[Lender] // nil = there are no other copies
	sources sourceIndex            // for Find

	write sync.Mutex // serialises whatever changes files; held across I/O; guards tail
	tail  tail

	sweep   sync.Mutex // one Sweep or DropBefore at a time; guards what follows
	retired []int64    // bases of the segments that are out of view and whose files are to go, ascending
	starts  []int64    // marks that are in the directory, see startSuffix

	mu   sync.Mutex // guards view and every handle's refs; never held across I/O
	view view
}

// tail is the writing end.
type tail struct {
	end      int64     // position of the next frame in the active segment; 0 = its header is still to be written
	id       identity  // of the active segment, once end is above 0
	epoch    uint64    // of the newest frame, carried on by the next
	stint    uint64    // epoch that Begin named: new frames have no lower one
	fresh    bool      // the next append goes into a new segment
	floor    int64     // newest commit time known, Unix milliseconds
	taken    bool      // floor does not know the newest records: they came from another node
	entered  bool      // the active segment's file exists and its directory entry is durable
	vouched  int64     // the high watermark that the hwm file stands for; 0 = none
	released bool      // the hwm file is known to be durably empty
	poison   error     // the failed fsync, wrapped: the active segment's file takes nothing more
	rested   time.Time // when a poisoned log may go on in another file
	surplus  []int64   // bases of segments that were cut off and whose files are still to go, ascending
	closeErr error     // what the first Close returned
}

// view is what readers look at.
type view struct {
	segs   []segment  // ascending; the last one is active
	blocks []*block   // most recently used first
	nav    []framePos // recent frame boundaries, oldest first
	recent []int64    // bases of the sealed segments read last, latest first
	salt   uint64     // of the newest segment that has records; changed under write too
	cuts   int        // grows when records are cut off: what was read of the disk before is forgotten
}

func (v *view) active() *segment { return &v.segs[len(v.segs)-1] }

// find returns the segment that covers offset, nil when it is below the oldest.
func (v *view) find(offset int64) *segment {
	i := v.after(offset)
	if i == 0 {
		return nil
	}
	return &v.segs[i-1]
}

// after is the index of the first segment whose base is above offset.
func (v *view) after(offset int64) int {
	return sort.Search(len(v.segs), func(i int) bool { return v.segs[i].base > offset })
}

// behind is the offset behind a segment: its successor's base, the end of the log for the
// active one. Caller holds mu.
func (l *Log) behind(s *segment) int64 {
	if i := l.view.after(s.base); i < len(l.view.segs) {
		return l.view.segs[i].base
	}
	return l.next.Load()
}

// HighWatermark is the exclusive upper bound of what may be read. Lock-free; still answered
// after Close.
func (l *Log) HighWatermark() int64 { return l.hwm.Load() }

// End is the offset that the next record gets: the high watermark, or above it where records
// are durable and not yet committed. Lock-free; still answered after Close.
func (l *Log) End() int64 { return l.next.Load() }

// OldestOffset is the base of the first retained segment. Lock-free.
func (l *Log) OldestOffset() int64 { return l.oldest.Load() }

// Stats describe a log.
type Stats struct {
	Segments        int // that hold records
	OldestOffset    int64
	HighWatermark   int64
	SizeBytes       int64     // of all segments
	OldestSegmentAt time.Time // last write of the oldest segment with records; zero when there is none
	LastWrite       time.Time // zero when nothing was ever written
}

func statsOf(segs []segment) (s Stats) {
	for i := range segs {
		if segs[i].size == 0 {
			continue
		}
		s.Segments++
		s.SizeBytes += segs[i].size
		s.LastWrite = time.Unix(0, segs[i].last)
		if s.OldestSegmentAt.IsZero() {
			s.OldestSegmentAt = s.LastWrite
		}
	}
	if len(segs) > 0 {
		s.OldestOffset = segs[0].base
	}
	return s
}

// Stats describes the open log without touching the disk.
func (l *Log) Stats() Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := statsOf(l.view.segs)
	s.OldestOffset, s.HighWatermark = l.oldest.Load(), l.hwm.Load()
	return s
}

// SizeFrom is how many bytes the log has from an offset on. Within a segment it takes records for
// equally long.
func (l *Log) SizeFrom(offset int64) (bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.next.Load()
	for i := len(l.view.segs) - 1; i >= 0 && offset < end; i-- {
		s := &l.view.segs[i]
		if s.base < offset {
			return bytes + int64(float64(s.size)*float64(end-offset)/float64(end-s.base))
		}
		bytes, end = bytes+s.size, s.base
	}
	return bytes
}

// Hung reports whether the disk has left a call of this log unanswered since before it was asked last.
func (l *Log) Hung() bool { return l.fs.Hung() }

// Close makes the log unusable and stores the high watermark. Reads in flight finish.
// Nothing needs an fsync here: every byte below the high watermark had one when it got
// there. Close is idempotent: later calls return what the first one did.
func (l *Log) Close() error {
	l.write.Lock()
	defer l.write.Unlock()
	if l.closed.Load() {
		return l.tail.closeErr
	}
	if err := l.storeHWM(); err != nil {
		l.tail.closeErr = fmt.Errorf("store high watermark in %s: %w", l.opt.Dir, err)
	}
	l.mu.Lock()
	l.closed.Store(true)
	forgotten := l.forget(l.view.segs)
	l.mu.Unlock()
	l.tail.closeErr = errors.Join(l.tail.closeErr, forgotten())
	l.sources.memory.Close()
	l.series.close()
	l.opt.Changed()
	return l.tail.closeErr
}

// storeHWM writes the high watermark, unless the file holds it. A poisoned log vouches for
// nothing: what its last commit left on the disk, only the next open can tell. Nor does one with
// records behind its high watermark: another node may have committed them.
func (l *Log) storeHWM() error {
	if hwm := l.hwm.Load(); l.tail.vouched == hwm || l.tail.poison != nil || hwm == 0 || hwm < l.next.Load() {
		return nil
	}
	began := l.opt.Clock.Now()
	err := storeHWM(l.opt.FS, l.opt.Dir, l.hwm.Load())
	l.series.hwmPersisted(l.opt.Clock.Now().Sub(began), err)
	return err
}

// acquire shares the open file of the segment at base, or opens it. The caller
// gives it back with release. Of two callers that open it at once one keeps a file
// of its own, which its release closes.
func (l *Log) acquire(base int64) (*handle, error) {
	l.mu.Lock()
	if s := l.view.find(base); s != nil && s.base == base && s.file != nil {
		s.file.refs++
		h := s.file
		l.mu.Unlock()
		return h, nil
	}
	flag := os.O_RDONLY
	if base == l.view.active().base {
		flag = os.O_RDWR // the writer shares it
	}
	l.mu.Unlock()
	f, err := l.opt.FS.Open(l.segmentPath(base), flag)
	if err != nil {
		return nil, err
	}
	h := &handle{f: f, refs: 1}
	l.mu.Lock()
	if s := l.view.find(base); s != nil && s.base == base && s.file == nil && !l.closed.Load() && l.opt.Cache.keepFile() {
		s.file = h
		h.refs++
	}
	l.mu.Unlock()
	return h, nil
}

// release gives a handle back and closes it behind its last user. A close error
// of a file only read, or already synced, says nothing about its contents.
func (l *Log) release(h *handle) {
	l.mu.Lock()
	h.refs--
	last := h.refs == 0
	l.mu.Unlock()
	if last {
		_ = h.f.Close()
	}
}

// letGo takes the segment's own reference back and returns the file if it was the
// last. Caller holds mu and closes the file after releasing it.
func (l *Log) letGo(s *segment) []disk.File {
	h := s.file
	s.file = nil
	if h == nil {
		return nil
	}
	l.opt.Cache.files.Add(-1)
	if h.refs--; h.refs > 0 {
		return nil
	}
	return []disk.File{h.f}
}

// forget drops what is cached of segs, and all decoded records. Caller holds mu, and calls what
// it returns after releasing it.
func (l *Log) forget(segs []segment) func() error {
	var files []disk.File
	for i := range segs {
		files = append(files, l.letGo(&segs[i])...)
		segs[i].idx = nil
	}
	blocks := l.view.blocks
	l.view.blocks, l.view.nav, l.view.recent = nil, nil, nil
	return func() error {
		for _, b := range blocks {
			l.opt.Cache.drop(b)
		}
		return closeAll(files)
	}
}

func closeAll(files []disk.File) (err error) {
	for _, f := range files {
		err = errors.Join(err, f.Close())
	}
	return err
}
