package wal

import (
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	segmentSuffix = ".wal"
	// markSpacing is the distance between two entries of a segment's sparse index,
	// in bytes: what a Seek may have to walk over.
	markSpacing = 16 << 10
)

func segmentName(base uint64, s salt) string {
	return disk.NumberedName(base, fmt.Sprintf("-%x%s", s, segmentSuffix))
}

// parseSegmentName reports false for a file that is no segment.
func parseSegmentName(name string) (base uint64, s salt, ok bool) {
	_, rest, _ := strings.Cut(name, "-")
	b, err := hex.DecodeString(strings.TrimSuffix(rest, segmentSuffix))
	if err != nil || len(b) != len(s) {
		return 0, s, false
	}
	s = salt(b)
	base, ok = disk.ParseNumbered(name, "-"+rest)
	return base, s, ok && name == segmentName(base, s)
}

// mark is one entry of a sparse index: the frame of seq starts at pos.
type mark struct {
	seq uint64
	pos int64
}

// segment is one file of the log.
type segment struct {
	base   uint64
	salt   salt
	path   string
	unread bool // wholly below the checkpoint at start

	// end is the file position after the last durable frame. The committer stores
	// it before it stores Log.next, so whoever loaded next sees an end past it.
	end atomic.Int64
	// until is the base of the next segment, 0 while there is none. It is stored
	// before anything is written there.
	until atomic.Uint64
	// size is the file's length, for the metric.
	size atomic.Int64

	marksMu sync.Mutex // guards marks
	marks   []mark     // ascending; may be empty

	// Below: guarded by catalog.mu.
	file     disk.File // open while the committer or a reader uses the segment
	attached int       // users that keep file open
	pins     int       // reads under way; the file may not be reused or closed
	retired  bool      // taken out of the log
}

// addMark records that the frame of seq starts at pos, unless another mark is near. With needed, it adds
// the mark regardless, so that readers can jump past damage.
func (s *segment) addMark(seq uint64, pos int64, needed bool) {
	s.marksMu.Lock()
	defer s.marksMu.Unlock()
	i := s.above(seq)
	if i == 0 || s.marks[i-1].seq < seq && (needed || pos-s.marks[i-1].pos >= markSpacing) {
		s.marks = slices.Insert(s.marks, i, mark{seq, pos})
	}
}

// above is the index of the first mark above seq. The caller holds marksMu.
func (s *segment) above(seq uint64) int {
	i := len(s.marks)
	if i > 0 && s.marks[i-1].seq > seq {
		i = sort.Search(i, func(i int) bool { return s.marks[i].seq > seq })
	}
	return i
}

// holds reports whether a durable seq belongs to this segment.
func (s *segment) holds(seq uint64) bool {
	until := s.until.Load()
	return s.base <= seq && (until == 0 || seq < until)
}

// near is the last known frame at or before seq.
func (s *segment) near(seq uint64) mark {
	s.marksMu.Lock()
	defer s.marksMu.Unlock()
	if i := s.above(seq); i > 0 {
		return s.marks[i-1]
	}
	return mark{s.base, 0}
}

// catalog is the ordered list of the log's segments, and manages their files. A segment's file is open
// while a user is attached, and a segment is retired only when no read is in progress. The list is never
// empty once the log is open; its last segment is the active one.
type catalog struct {
	fs   disk.FS
	dir  string
	home disk.Dir // dir, kept open so that syncing it needs no free descriptor

	mu     sync.Mutex // guards list and the marked fields of its segments
	list   []*segment // ascending bases
	waited bool       // a retire found a pinned segment
}

// find returns the segment that holds seq or will hold it: the last one whose base
// is at or below. nil means seq is below the oldest.
func (c *catalog) find(seq uint64) *segment {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := len(c.list)
	for i > 0 && c.list[i-1].base > seq {
		i--
	}
	if i == 0 {
		return nil
	}
	return c.list[i-1]
}

// activeEnd is the durable end of the last segment, a file position.
func (c *catalog) activeEnd() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.list[len(c.list)-1].end.Load()
}

// undone estimates the bytes of the records from seq on, accurate to markSpacing.
func (c *catalog) undone(seq uint64) (n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := len(c.list) - 1; i >= 0; i-- {
		s := c.list[i]
		if s.base > seq {
			n += s.end.Load()
			continue
		}
		return n + max(0, s.end.Load()-s.near(seq).pos)
	}
	return n
}

// bytes is the length of all segment files together.
func (c *catalog) bytes() (n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.list {
		n += s.size.Load()
	}
	return n
}

// push makes s the active segment; the caller stays attached to it through f.
func (c *catalog) push(s *segment, f disk.File) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.file, s.attached = f, 1
	if n := len(c.list); n > 0 {
		c.list[n-1].until.Store(s.base)
	}
	c.list = append(c.list, s)
}

// attach opens the segment's file for one more user. false means it left the log.
func (c *catalog) attach(s *segment) (ok bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.retired {
		return false, nil
	}
	if s.file == nil {
		if s.file, err = c.fs.Open(s.path, os.O_RDONLY); err != nil {
			return false, err
		}
	}
	s.attached++
	return true, nil
}

// detach undoes attach or push; the last user closes the file.
func (c *catalog) detach(s *segment) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.attached--
	if s.attached > 0 || s.file == nil {
		return nil
	}
	f := s.file
	s.file = nil
	return f.Close()
}

// pin lets an attached user read; unpin ends it. false means the segment left.
func (c *catalog) pin(s *segment) (io.ReaderAt, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.retired {
		return nil, false
	}
	s.pins++
	return s.file, true
}

// unpin reports whether a retire waits for this.
func (c *catalog) unpin(s *segment) (waited bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.pins--
	if s.pins == 0 && c.waited {
		c.waited = false
		return true
	}
	return false
}

// retire takes the oldest segment out of the log and closes its file, if the segment lies entirely below
// seq and no read is in progress. The segment is returned even if closing fails. No reader touches the
// file afterwards, so the caller may recycle it. The active segment is never retired.
func (c *catalog) retire(seq uint64) (*segment, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.list) < 2 || c.list[1].base > seq {
		return nil, nil
	}
	s := c.list[0]
	if s.pins > 0 {
		c.waited = true
		return nil, nil
	}
	c.list = slices.Delete(c.list, 0, 1)
	s.retired = true
	f := s.file
	s.file = nil
	if f == nil {
		return s, nil
	}
	return s, f.Close()
}

// pathOf is the path of a file of this log.
func (c *catalog) pathOf(name string) string { return path.Join(c.dir, name) }
