package wal

import (
	"crypto/rand"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
)

// sparesMax is how many segments stay for reuse once all in them is done.
const sparesMax = 2

// spares are the files that the next segments are made of. They keep their names until then:
// a crash leaves them as the oldest segments of the log, all of them done.
type spares struct {
	mu    sync.Mutex // guards files; held while one is removed, so that what is left has no hole
	files []spare    // the first goes first
	bytes atomic.Int64
}

// spare is a file of size bytes to be used again; 0 = it was never begun, and starts out empty.
type spare struct {
	path string
	size int64
}

// put offers a file, as the next one or as the last.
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

// take hands out the next file; none has no path.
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

// create makes the segment that starts at base, of a spare if there is one. It has its name
// durably before a frame goes into it. Nothing is latched by a failure, but for a failed sync
// of the directory: what the volume holds is unknown then. After any other the next attempt
// takes the same file, so there are never two of one base.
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
		err = f.Sync() // nothing of its earlier use may stand where frames begin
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

// compact takes every segment out of the log that lies wholly below the synced checkpoint,
// oldest first, and keeps a few for reuse. For the maintenance goroutine alone.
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

// trim removes spares until n are left, the oldest first, each durably gone before the next,
// so that what a crash leaves has no holes.
func (l *Log) trim(n int) error {
	s := &l.spares
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.files) > n && l.Failed() == nil {
		if err := l.catalog.remove(s.files[0].path); err != nil {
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
