package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// ErrVisible means that a truncation would remove records below the high watermark. The log is unchanged.
var ErrVisible = errors.New("records below the high watermark are never cut off")

// Cut durably truncates a log whose end is at, dropping all records from to.End on. If to has no salt, it
// need not be a former log end, and the log goes back to the last frame boundary at or before to.End.
//
// Cut returns ErrEndMismatch if the log does not end at at or never ended at to, and ErrVisible if it would
// remove records below the high watermark. If the disk has lost the last records before to.End, the log
// continues after the last record that it has. A power loss during Cut leaves a prefix of the records.
func (l *Log) Cut(at, to LogEnd) error {
	l.write.Lock()
	defer l.write.Unlock()
	if err := l.at(at); err != nil {
		return err
	}
	if to.End > at.End {
		return fmt.Errorf("%w: %s ends at offset %d, before %d", ErrEndMismatch, l.opt.Dir, at.End, to.End)
	}
	if h := l.hwm.Load(); to.End < h {
		return fmt.Errorf("%w: %s back to offset %d, high watermark %d", ErrVisible, l.opt.Dir, to.End, h)
	}
	if to == at {
		return nil
	}
	l.opt.Logger.Info("storage: records that were not committed are cut off",
		"topic", l.opt.Topic, "partition", l.opt.Partition, "from", to.End, "to", at.End)
	return l.truncateTo(to)
}

// truncateTo moves the log end back to to, making the segment of the preceding record active. It scans the
// segments first, then updates memory, then changes the files. If that last step fails, the log is
// poisoned and completes the truncation before it accepts another write. Caller holds write.
func (l *Log) truncateTo(to LogEnd) error {
	l.mu.Lock()
	segs := slices.Clone(l.view.segs)
	l.mu.Unlock()
	n := len(segs) - 1
	kept, t, err := l.scanSegmentFile(segs[n], to.End)
	for err == nil && t.end == 0 && n > 0 {
		n--
		kept, t, err = l.scanSegmentFile(segs[n], to.End)
	}
	if err != nil {
		return fmt.Errorf("cut %s back to offset %d: %w", l.opt.Dir, to.End, err)
	}
	salt := uint64(0)
	if t.end > 0 {
		salt = t.id.salt
	}
	if salt != to.Salt && to.Salt != 0 {
		return fmt.Errorf("%w: before offset %d %s has segment %016x, not %016x", ErrEndMismatch, to.End, l.opt.Dir, salt, to.Salt)
	}
	if end := kept.idx.scanned.base; end > to.End {
		return fmt.Errorf("%w: of the frame up to offset %d of %s", ErrVisible, end, l.opt.Dir)
	}
	if h := l.hwm.Load(); kept.idx.scanned.base < h {
		kept.idx.skip(h)
	}
	for _, s := range segs[n+1:] {
		t.surplus = append(t.surplus, s.base)
	}
	had := kept.size
	kept.size = t.end
	l.mu.Lock()
	forgotten := l.forget(l.view.segs)
	l.view.segs = append(l.view.segs[:n:n], kept)
	l.view.salt = salt
	l.view.cuts++
	l.next.Store(kept.idx.scanned.base)
	l.mu.Unlock()
	_ = forgotten() // what is kept had its fsync
	l.tail = t
	if err = l.removeSurplus(false); err == nil && kept.syncFailed {
		err = l.rewrite(kept.base)
	} else if err == nil && had > t.end {
		err = l.shorten(kept.base)
	}
	if err != nil && l.tail.poison == nil {
		l.poison(err)
	}
	return l.tail.poison
}

// scanSegmentFile is scanSegment for a segment that may have no file.
func (l *Log) scanSegmentFile(s segment, stop int64) (segment, tail, error) {
	s.file = nil
	if s.size == 0 {
		t := l.tail
		t.end, t.fileDurable, s.idx = 0, false, newIndex(s.base)
		return s, t, nil
	}
	f, err := l.opt.FS.Open(l.segmentPath(s.base), os.O_RDONLY)
	if err != nil {
		return s, tail{}, err
	}
	defer f.Close()
	t, err := l.scanSegment(f, &s, stop)
	return s, t, err
}

// removeSurplus durably removes the files of truncated segments, newest first. again is set on a retry: an
// earlier attempt may have removed the files and then failed its fsync, which discards the pending
// directory change. Each file is therefore recreated and removed again.
func (l *Log) removeSurplus(again bool) error {
	if len(l.tail.surplus) == 0 {
		return nil
	}
	for _, base := range slices.Backward(l.tail.surplus) {
		name := l.segmentPath(base)
		if again {
			f, err := l.opt.FS.Open(name, os.O_RDWR|os.O_CREATE)
			if err != nil {
				return err
			}
			_ = f.Close() // nothing was written
		}
		if err := disk.RemoveIfExists(l.opt.FS, name); err != nil {
			return err
		}
	}
	if err := disk.SyncDir(l.opt.FS, l.opt.Dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	l.tail.surplus = nil
	return nil
}

// shorten truncates the active segment's file to the log end.
func (l *Log) shorten(base int64) error {
	h, err := l.acquire(base)
	if err != nil {
		return err
	}
	defer l.release(h)
	l.cut(h.f)
	return l.tail.poison
}

// rewrite copies the confirmed part of the active segment to a new file with the same name. The old file
// had a failed fsync and must not be written again, but a follower has to store the leader's frames in
// this same segment. The bytes that are copied were fsynced successfully.
func (l *Log) rewrite(base int64) error {
	name := l.segmentPath(base)
	from, err := l.opt.FS.Open(name, os.O_RDONLY)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := l.opt.FS.Open(name+".tmp", os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	n, err := io.Copy(io.NewOffsetWriter(to, 0), io.NewSectionReader(from, 0, l.tail.end))
	if err == nil && n < l.tail.end {
		err = fmt.Errorf("%s has %d bytes, %d were confirmed: %w", name, n, l.tail.end, io.ErrUnexpectedEOF)
	}
	if err == nil {
		err = to.Sync()
	}
	if err = errors.Join(err, to.Close()); err != nil {
		return err
	}
	if err := l.opt.FS.Rename(name+".tmp", name); err != nil {
		return err
	}
	if err := disk.SyncDir(l.opt.FS, l.opt.Dir); err != nil {
		return err
	}
	l.mu.Lock()
	l.view.active().syncFailed = false
	l.mu.Unlock()
	return nil
}
