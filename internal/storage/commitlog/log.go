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

// Options configure a log. Every field is required unless its comment describes the zero value.
type Options struct {
	FS           disk.FS
	Dir          string            // partition directory
	Topic        string            // for log lines and series
	Partition    int               // with Incarnation, identifies the log's segments
	Incarnation  model.Incarnation // of the topic; "" = identified by name only
	Clock        clock.Clock
	Logger       *slog.Logger
	Metrics      *Metrics
	Cache        *Cache // shared by all logs of the process
	Codec        Codec  // shared by all logs of the process
	SegmentBytes int64  // roll past this size; 0 = SegmentBytesDefault

	// Copied means that the partition has replicas on other nodes, which may lack the last Append. Open
	// keeps the records of that append invisible until Advance; all earlier records were committed.
	Copied bool

	// Follows means that this log is a follower. Records missing at the end are not marked as damaged, so
	// the leader sends them again.
	Follows bool

	// Reached returns the highest offset that consumers and fan-out cursors have recorded in their sidecar
	// files; offsets below it were once visible. Open calls it if the log was not closed cleanly.
	Reached func() int64

	// Changed is called when the high watermark moves and at the end of Close. It may run under the write
	// lock, so it must not block or call methods that take that lock, such as Commit, Sweep and Close.
	Changed func()

	// Retention returns how long records are currently kept; 0 keeps them forever. Each Sweep calls it
	// under the log's write lock.
	Retention func() time.Duration
	// Keep returns an offset from which Sweep and Purge delete nothing; nil = there is none. It is called
	// under the log's write lock.
	Keep func() int64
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

	lender  atomic.Pointer[ReplicaReader] // nil = there are no other replicas
	sources sourceIndex                   // for Find

	write sync.Mutex // serialises whatever changes files; held across I/O; guards tail
	tail  tail

	sweep   sync.Mutex // one Sweep or DropBefore at a time; guards what follows
	retired []int64    // bases of the segments that left the view and whose files await removal, ascending
	starts  []int64    // start markers in the directory, see startSuffix

	mu   sync.Mutex // guards view and every handle's refs; never held across I/O
	view view
}

// tail is the writer's state.
type tail struct {
	end           int64     // position of the next frame in the active segment; 0 = its header is still to be written
	id            identity  // of the active segment, once end is above 0
	epoch         uint64    // of the newest frame, carried on by the next
	leaderEpoch   uint64    // set by Begin; the minimum epoch of new frames
	fresh         bool      // the next append goes into a new segment
	floor         int64     // newest commit time known, Unix milliseconds
	taken         bool      // floor is stale: the newest records came from another node
	fileDurable   bool      // the active segment's file exists and its directory entry is durable
	storedHWM     int64     // the high watermark that the hwm file represents; 0 = none
	released      bool      // the hwm file is known to be durably empty
	poison        error     // the failed fsync, wrapped: the active segment's file must not be written again
	poisonedUntil time.Time // when a poisoned log may continue in another file
	surplus       []int64   // bases of truncated segments whose files await removal, ascending
	closeErr      error     // what the first Close returned
}

// view is the state that readers use.
type view struct {
	segs   []segment  // ascending; the last one is active
	blocks []*block   // most recently used first
	nav    []framePos // recent frame boundaries, oldest first
	recent []int64    // bases of the sealed segments read last, latest first
	salt   uint64     // of the newest segment that has records; changed under write too
	cuts   int        // counts truncations; reads that began before one are not cached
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

// segmentEnd returns the offset after a segment: the base of the next segment, or the log end for the
// active one. Caller holds mu.
func (l *Log) segmentEnd(s *segment) int64 {
	if i := l.view.after(s.base); i < len(l.view.segs) {
		return l.view.segs[i].base
	}
	return l.next.Load()
}

// HighWatermark returns the exclusive upper bound of the readable offsets. It is lock-free and works after
// Close.
func (l *Log) HighWatermark() int64 { return l.hwm.Load() }

// End returns the offset that the next record gets. It is above the high watermark while records are
// durable but not yet committed. It is lock-free and works after Close.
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

// SizeFrom estimates the bytes stored from offset on. It assumes that the records within a segment have
// equal size.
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

// Hung reports whether a file system call of this log has been blocked since before the previous call to
// Hung.
func (l *Log) Hung() bool { return l.fs.Hung() }

// Close stores the high watermark and makes the log unusable. Reads in flight finish. Segments need no
// fsync here, because every append synced its bytes. Close is idempotent: later calls return the result of
// the first.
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

// storeHWM writes the high watermark file unless it is up to date. It writes nothing for a poisoned log,
// because only the next open can tell what the last commit left on disk. It also writes nothing if there
// are records above the high watermark, because another node may have committed them.
func (l *Log) storeHWM() error {
	if hwm := l.hwm.Load(); l.tail.storedHWM == hwm || l.tail.poison != nil || hwm == 0 || hwm < l.next.Load() {
		return nil
	}
	began := l.opt.Clock.Now()
	err := storeHWM(l.opt.FS, l.opt.Dir, l.hwm.Load())
	l.series.hwmPersisted(l.opt.Clock.Now().Sub(began), err)
	return err
}

// acquire returns the shared handle of the segment at base, opening the file if necessary. The caller must
// release it. If two callers open the file at once, one gets a private handle that release closes.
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

// release drops a reference to h and closes the file after its last user. The close error is ignored,
// because the file was only read or is already synced.
func (l *Log) release(h *handle) {
	l.mu.Lock()
	h.refs--
	last := h.refs == 0
	l.mu.Unlock()
	if last {
		_ = h.f.Close()
	}
}

// dropHandle drops the segment's own reference to its file, and returns the file if that was the last
// reference. Caller holds mu and closes the file after unlocking.
func (l *Log) dropHandle(s *segment) []disk.File {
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

// forget drops the indexes and file handles of segs, and all of the log's cached records. Caller holds mu
// and calls the returned function after unlocking.
func (l *Log) forget(segs []segment) func() error {
	var files []disk.File
	for i := range segs {
		files = append(files, l.dropHandle(&segs[i])...)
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
