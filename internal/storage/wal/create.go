package wal

import (
	"crypto/rand"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// sparesMax is how many fully dispatched segments are kept for recycling.
const sparesMax = 2

// spares are the files that will be recycled as new segments. They keep their old names until then, so
// after a crash they are the oldest segments of the log, with all their records done.
type spares struct {
	mu    sync.Mutex // guards files; held while one is removed, so that what is left has no hole
	files []spare    // the first goes first
	bytes atomic.Int64
}

// spare is a file of size bytes to recycle. Size 0 marks a file that never held a frame; it is truncated
// before use.
type spare struct {
	path string
	size int64
}

// put adds a file: at the front of the queue if next is set, otherwise at the back.
func (s *spares) put(sp spare, next bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := len(s.files)
	if next {
		at = 0
	}
	s.files = slices.Insert(s.files, at, sp)
	s.bytes.Add(sp.size)
}

// take removes and returns the next file. The path is empty if there is none.
func (s *spares) take() (sp spare) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.files) > 0 {
		sp = s.files[0]
		s.files = s.files[1:]
		s.bytes.Add(-sp.size)
	}
	return sp
}

// create creates the segment that starts at base, from a spare if there is one. The name is durable before
// any frame is written. Only a failed directory sync fails the log permanently, because the state on disk
// is then unknown. After any other failure the next attempt reuses the same file, so two segments never
// have the same base.
func (l *Log) create(base uint64) (tail, error) {
	s := &segment{base: base}
	rand.Read(s.salt[:])
	s.path = l.catalog.pathOf(segmentName(base, s.salt))
	from := l.spares.take()
	if from.path != "" {
		if err := l.opt.FS.Rename(from.path, s.path); err != nil {
			l.spares.put(from, true)
			return tail{}, err
		}
	}
	flag, zeros := os.O_RDWR, l.zeros[:blockBytes]
	if from.size == 0 {
		flag |= os.O_CREATE | os.O_TRUNC
		zeros = l.zeros[:min(zeroStep, l.opt.SegmentBytes)]
		if l.opt.Growing {
			zeros = nil
		}
	}
	f, err := l.opt.FS.Open(s.path, flag)
	if err != nil {
		if from.path != "" {
			l.spares.put(spare{path: s.path}, true)
		}
		return tail{}, err
	}
	if _, err = f.WriteAt(zeros, 0); err == nil && from.path != "" {
		err = f.Sync() // no old data may remain where the frames begin
	}
	if err != nil {
		l.spares.put(spare{path: s.path}, true)
		return tail{}, errors.Join(err, f.Close())
	}
	if err := l.catalog.home.Sync(); err != nil {
		return tail{}, errors.Join(l.latch(err), f.Close())
	}
	s.size.Store(max(from.size, int64(len(zeros))))
	return tail{seg: s, file: f, ready: int64(len(zeros)), growing: l.opt.Growing}, nil
}

// compact retires every segment that lies entirely below the synced checkpoint, oldest first, and keeps up
// to sparesMax for recycling. Only the maintenance goroutine calls it, and Close after that has ended.
func (l *Log) compact() error {
	for l.Failed() == nil {
		s, err := l.catalog.retire(l.check.synced)
		if s != nil {
			l.spares.put(spare{s.path, s.size.Load()}, false)
		}
		if err != nil {
			return err
		}
		if s == nil {
			break
		}
	}
	if l.opt.Growing {
		return l.trim(0)
	}
	return l.trim(sparesMax)
}

// trim removes the oldest spares until n are left. Each removal is durable before the next, so that a
// crash leaves no gap between segments.
func (l *Log) trim(n int) error {
	s := &l.spares
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.files) > n && l.Failed() == nil {
		if err := disk.RemoveIfExists(l.catalog.fs, s.files[0].path); err != nil {
			return err
		}
		if err := l.catalog.home.Sync(); err != nil {
			return l.latch(err)
		}
		s.bytes.Add(-s.files[0].size)
		s.files = s.files[1:]
	}
	return nil
}
