package wal

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// found is what recovery learned about the directory before it changed anything.
type found struct {
	segments []*segment // ascending bases
	last     lastSegment
}

// lastSegment is the state of the newest segment.
type lastSegment struct {
	next  uint64 // seq after its last valid frame; its base if there is none
	end   int64  // file position after that frame
	group int64  // file position where the last group starts
}

// recover verifies the whole directory. Only then does it make the recovered state durable, start a new
// segment and initialise the log.
func (l *Log) recover() error {
	at, err := l.list()
	if err != nil {
		return err
	}
	stored, err := l.loadCheckpoint()
	if err != nil {
		return err
	}
	next := max(stored, 1)
	if len(at.segments) > 0 {
		if next, err = l.verify(&at, stored); err != nil {
			return err
		}
	}
	if stored > next {
		return fmt.Errorf("%w: %s holds %d, above the next seq %d of the WAL in %s; records may be missing. Removing the file replays the whole WAL",
			model.ErrCorrupt, checkpointName, stored, next, l.opt.Dir)
	}
	value := next
	if len(at.segments) > 0 {
		value = l.startAt(stored, at.segments[0].base)
	}
	return l.begin(&at, value, next)
}

// startAt is the first seq to dispatch, given the stored checkpoint (0 = none).
func (l *Log) startAt(stored, oldest uint64) uint64 {
	if stored >= oldest {
		return stored
	}
	if stored > 0 {
		l.opt.Logger.Warn("ingress dispatch checkpoint was below the oldest WAL segment; dispatch starts at that segment",
			"checkpoint", stored, "oldest_segment", oldest)
	}
	return oldest
}

// list returns the directory's segments, sorted by base. It ignores unknown files.
func (l *Log) list() (found, error) {
	infos, err := l.opt.FS.List(l.opt.Dir)
	if err != nil {
		return found{}, err
	}
	if err := checkNames(l.opt.Dir, infos, l.opt.Logger); err != nil {
		return found{}, err
	}
	var at found
	for _, info := range infos {
		if base, salt, ok := parseSegmentName(info.Name); ok && !info.IsDir {
			s := &segment{base: base, salt: salt, path: l.catalog.pathOf(info.Name)}
			s.size.Store(info.Size)
			at.segments = append(at.segments, s)
		}
	}
	slices.SortFunc(at.segments, func(a, b *segment) int {
		if a.base < b.base {
			return -1
		}
		return 1
	})
	return at, nil
}

// verify checks every segment that is not wholly below the checkpoint, and returns
// the next seq.
func (l *Log) verify(at *found, stored uint64) (next uint64, err error) {
	n := len(at.segments)
	for i, s := range at.segments[:n-1] {
		until := at.segments[i+1].base
		s.until.Store(until)
		if until <= stored {
			s.unread = true
			continue
		}
		if err := l.scanFile(&scan{seg: s, done: stored, synced: until, until: until}, (*scan).sealed); err != nil {
			return 0, err
		}
	}
	err = l.scanFile(&scan{seg: at.segments[n-1], done: stored, synced: stored, until: endless}, func(sc *scan) error {
		at.last, err = sc.newest(l.opt.Logger)
		return err
	})
	return at.last.next, err
}

// scanFile runs check on a segment and logs any damage found.
func (l *Log) scanFile(sc *scan, check func(*scan) error) error {
	f, err := l.opt.FS.Open(sc.seg.path, os.O_RDONLY)
	if err != nil {
		return err
	}
	sc.open(f, sc.seg.salt, sc.seg.size.Load())
	if err := errors.Join(check(sc), f.Close()); err != nil {
		return err
	}
	for _, r := range sc.badRanges {
		l.opt.Logger.Error("ingress WAL: part of a segment is unreadable", "file", sc.seg.path, "position", r.from, "err", r.err)
	}
	for _, h := range sc.holes {
		l.opt.Logger.Error("ingress WAL: accepted records are damaged", "file", sc.seg.path, "position", h.pos,
			"seq", h.from, "records", h.to-h.from, "err", h.reason)
	}
	return nil
}

// begin makes the recovered state durable and starts a new segment after it. The newest segment is never
// appended to again. Anything that a torn group left after its last valid frame is then outside the log,
// because the next segment's base marks the end. A newest segment without frames is replaced.
func (l *Log) begin(at *found, value, next uint64) error {
	if n := len(at.segments); n > 0 {
		s := at.segments[n-1]
		if at.last.next == s.base {
			at.segments = at.segments[:n-1]
			l.spares.put(spare{path: s.path}, true)
		} else if err := l.resync(s, at.last); err != nil {
			return err
		}
	}
	if err := l.startCheckpoint(value); err != nil {
		return err
	}
	l.catalog.list = at.segments
	l.next.Store(next)
	return l.roll()
}

// resync rewrites the last group in place and syncs it. The scan read the page cache, which may be ahead
// of the disk: a killed process may not have synced that group, and a failed sync leaves pages marked
// clean that only a new write gets onto the disk. Every earlier group was synced before the next was
// written.
func (l *Log) resync(s *segment, last lastSegment) error {
	f, err := l.opt.FS.Open(s.path, os.O_RDWR)
	if err != nil {
		return err
	}
	err = rewrite(f, last.group, last.end)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// rewrite copies a stretch of a file onto itself.
func rewrite(f disk.File, from, to int64) error {
	b := make([]byte, min(windowSize, to-from))
	for from < to {
		n, err := f.ReadAt(b[:min(int64(len(b)), to-from)], from)
		if err != nil {
			return err
		}
		if _, err := f.WriteAt(b[:n], from); err != nil {
			return err
		}
		from += int64(n)
	}
	return nil
}
