package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Swept is what one retention pass deleted.
type Swept struct {
	Segments int
	Messages int64 // offsets, gaps included
	Bytes    int64
}

// Due reports whether Sweep has work to do. It does no I/O.
func (l *Log) Due(now time.Time) bool {
	l.mu.Lock()
	s, active := &l.view.segs[0], len(l.view.segs) == 1
	at, some := s.last, !active || s.size > 0
	if active {
		at = s.first
	}
	some = some && l.segmentEnd(s) <= l.hwm.Load()
	l.mu.Unlock()
	if !some {
		return false
	}
	cutoff, ok := l.cutoff(now)
	return ok && at < cutoff
}

// cutoff is the time before which records have expired; ok is false when none do.
func (l *Log) cutoff(now time.Time) (at int64, ok bool) {
	age := l.opt.Retention()
	return now.Add(-age).UnixNano(), age > 0
}

// Sweep runs one retention pass, using the retention in effect once it holds the write lock. It seals the
// active segment if its first record has expired. It then deletes sealed segments whose last write has
// expired, oldest first, and stops at the first one that has not expired or holds uncommitted records.
//
// Segments are detached under the write lock. Their files are removed after unlocking, through a directory
// handle opened under the lock. This is safe if the topic is deleted and recreated in the meantime: the
// log is closed first, and the new topic gets a different directory. A failed removal is logged and
// counted, and retried before newer segments are removed; the next open also finds the file again.
func (l *Log) Sweep(now time.Time) (Swept, error) {
	return l.drop(func() int { return l.expired(now) })
}

// DropBefore applies the leader's retention on a follower. It removes the segments that lie entirely below
// oldest, the leader's first offset. If that removes everything, the log is empty and continues at oldest.
// After a power loss in between, offsets that this log never had read as damaged until the next call.
func (l *Log) DropBefore(oldest int64) error {
	if oldest > offsetMax {
		return fmt.Errorf("%w: log of %s cannot begin at offset %d", model.ErrInvalid, l.opt.Dir, oldest)
	}
	l.write.Lock()
	err := l.writable() // a poisoned log recovers here or returns its error
	l.write.Unlock()
	if err == nil {
		_, err = l.drop(func() int { return l.below(oldest) })
	}
	return err
}

// Purge removes the committed segments that lie entirely below before, regardless of their age. Unlike
// Sweep, it fails while any file remains, including one from an earlier call. The segments that it reports
// are no longer readable even then.
func (l *Log) Purge(before int64) (Swept, error) {
	swept, err := l.drop(func() int { return l.below(min(before, l.deletable())) })
	if err != nil {
		return swept, err
	}
	return swept, l.unlinkRetired()
}

// unlinkRetired retries the removals that unlink could not finish.
func (l *Log) unlinkRetired() error {
	l.sweep.Lock()
	defer l.sweep.Unlock()
	if len(l.retired) == 0 {
		return nil
	}
	l.write.Lock()
	if l.closed.Load() { // the directory may be another log's
		defer l.write.Unlock()
		return l.writable()
	}
	dir, err := l.opt.FS.OpenDir(l.opt.Dir)
	l.write.Unlock()
	if err != nil {
		return err
	}
	return l.unlink(dir)
}

// drop removes the oldest segments. count is called under the write lock and returns how many.
func (l *Log) drop(count func() int) (Swept, error) {
	l.sweep.Lock()
	defer l.sweep.Unlock()
	began := l.opt.Clock.Now()
	l.write.Lock()
	gone, dir, err := l.retire(count)
	if err != nil || len(gone) == 0 {
		l.write.Unlock()
		return Swept{}, err
	}
	sw := Swept{Segments: len(gone), Messages: l.oldest.Load() - gone[0].base}
	for i := range gone {
		sw.Bytes += gone[i].size
	}
	l.series.swept(l.opt.Clock.Now().Sub(began), sw)
	l.write.Unlock()
	for i := range gone {
		l.retired = append(l.retired, gone[i].base)
	}
	_ = l.unlink(dir) // logged, and tried again
	return sw, nil
}

// expired returns the number of expired segments. It first seals the active segment if its first record
// has expired. Caller holds write.
func (l *Log) expired(now time.Time) (n int) {
	cutoff, ok := l.cutoff(now)
	if !ok {
		return 0
	}
	committed := l.hwm.Load()
	if a := l.view.active(); l.tail.poison == nil && a.size > 0 && a.first < cutoff && l.next.Load() == committed {
		l.roll(committed)
	}
	for segs := l.view.segs; n < len(segs)-1 && segs[n].last < cutoff && segs[n+1].base <= l.deletable(); {
		n++
	}
	return n
}

// deletable returns the offset below which the leader may delete records. Caller holds write.
func (l *Log) deletable() int64 {
	if l.opt.Keep == nil {
		return l.hwm.Load()
	}
	return min(l.hwm.Load(), l.opt.Keep())
}

// below returns the number of segments that end at or before oldest. If all do, it starts an empty segment
// after them. Caller holds write.
func (l *Log) below(oldest int64) (n int) {
	if a := l.view.active(); l.next.Load() <= oldest && l.tail.poison == nil && (l.tail.end > 0 || a.base < oldest) {
		l.roll(oldest)
	}
	for segs := l.view.segs; n < len(segs)-1 && segs[n+1].base <= oldest; {
		n++
	}
	return n
}

// retire detaches the count() oldest segments and opens their directory. Caller holds write.
func (l *Log) retire(count func() int) (gone []segment, dir disk.Dir, err error) {
	if l.closed.Load() {
		return nil, nil, l.writable()
	}
	n, segs := count(), l.view.segs
	if n == 0 {
		return nil, nil, nil
	}
	if n == len(segs)-1 && !l.tail.fileDurable {
		// Once the other segments are gone, only this file's name records the next offset.
		if err := l.create(segs[n].base); err != nil {
			return nil, nil, fmt.Errorf("roll segment of %s: %w", l.opt.Dir, err)
		}
	}
	if dir, err = l.opt.FS.OpenDir(l.opt.Dir); err != nil {
		return nil, nil, fmt.Errorf("sweep: %w", err)
	}
	return l.detach(n), dir, nil
}

// detach takes the first n segments out of the view, with everything cached of them.
// Caller holds write.
func (l *Log) detach(n int) []segment {
	l.mu.Lock()
	v := &l.view
	forgotten := l.forget(v.segs[:len(v.segs)-1])
	gone := v.segs[:n:n]
	v.segs = append([]segment(nil), v.segs[n:]...)
	oldest := v.segs[0].base
	l.oldest.Store(oldest)
	l.next.Store(max(l.next.Load(), oldest))
	if !slices.ContainsFunc(v.segs, func(s segment) bool { return s.size > 0 }) {
		v.salt = 0
	}
	l.mu.Unlock()
	l.advance(oldest) // a follower may not have learned the high watermark yet
	_ = forgotten()   // sealed: synced long ago
	return gone
}

// unlink removes the files of expired segments, oldest first, and makes that durable. It stops
// at the first that cannot be removed: the next open must find no hole. Caller holds sweep.
func (l *Log) unlink(dir disk.Dir) (err error) {
	marked := l.markStart(dir) == nil // on failure, retry after removing the segments has freed space
	for len(l.retired) > 0 && err == nil {
		if err = l.removeOwn(dir, l.retired[0]); err == nil {
			l.retired = l.retired[1:]
		}
	}
	if !marked && err == nil {
		err = l.markStart(dir)
	}
	if err = errors.Join(err, dir.Sync(), dir.Close()); err != nil {
		l.warn("storage: retention could not delete segments", "segments", len(l.retired), "err", err)
		l.series.failed("retention_unlink")
	}
	return err
}

// removeOwn removes a segment's file, unless the file belongs to another log.
func (l *Log) removeOwn(dir disk.Dir, base int64) error {
	f, err := dir.Open(segmentName(base), os.O_RDONLY)
	if err == nil {
		_, err = l.identify(f, base)
		_ = f.Close() // only read
	}
	switch {
	case errors.Is(err, errForeign):
		l.warn("storage: retention keeps a foreign segment", "err", err)
		return nil
	case err == nil:
		err = dir.Remove(segmentName(base))
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// HasExpired reports whether a closed log holds a segment, the active one
// included, whose last write (by file time) is older than maxAge. It opens nothing.
func HasExpired(fsys disk.FS, dir string, maxAge time.Duration, now time.Time) (bool, error) {
	if maxAge <= 0 {
		return false, nil
	}
	segs, err := listSegments(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("list segments: %w", err)
	}
	cutoff := now.Add(-maxAge).UnixNano()
	for i := range segs {
		sealed := i < len(segs)-1
		if segs[i].last < cutoff && (sealed || segs[i].size > 0) {
			return true, nil
		}
	}
	return false, nil
}
