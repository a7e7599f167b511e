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

// ErrVisible: records would be cut off that could be read. Nothing was changed.
var ErrVisible = errors.New("records below the high watermark are never cut off")

// Cut takes a log at place at back to an earlier one: all records from to.End on are dropped,
// durably. Without a salt to is no place that the log was at: it goes back to the last one before. It is refused with ErrPlace when the log is not at the one, or never was at the other,
// and with ErrVisible below the high watermark. Where the disk has lost the last records before
// to.End the log goes on behind what it has. A power cut on the way leaves the records up to some offset.
func (l *Log) Cut(at, to Place) error {
	l.write.Lock()
	defer l.write.Unlock()
	if err := l.at(at); err != nil {
		return err
	}
	if to.End > at.End {
		return fmt.Errorf("%w: %s ends at offset %d, before %d", ErrPlace, l.opt.Dir, at.End, to.End)
	}
	if h := l.hwm.Load(); to.End < h {
		return fmt.Errorf("%w: %s back to offset %d, high watermark %d", ErrVisible, l.opt.Dir, to.End, h)
	}
	if to == at {
		return nil
	}
	l.opt.Logger.Info("storage: records that were not committed are cut off",
		"topic", l.opt.Topic, "partition", l.opt.Partition, "from", to.End, "to", at.End)
	return l.cutBack(to)
}

// cutBack has the log go on at to, in the segment that the record before it is in. Memory
// changes first, once the disk has said how: should it fail then, the log is poisoned and
// finishes the cut before it takes anything else. Caller holds write.
func (l *Log) cutBack(to Place) error {
	l.mu.Lock()
	segs := slices.Clone(l.view.segs)
	l.mu.Unlock()
	n := len(segs) - 1
	kept, t, err := l.surveyFile(segs[n], to.End)
	for err == nil && t.end == 0 && n > 0 {
		n--
		kept, t, err = l.surveyFile(segs[n], to.End)
	}
	if err != nil {
		return fmt.Errorf("cut %s back to offset %d: %w", l.opt.Dir, to.End, err)
	}
	salt := uint64(0)
	if t.end > 0 {
		salt = t.id.salt
	}
	if salt != to.Salt && to.Salt != 0 {
		return fmt.Errorf("%w: before offset %d %s has segment %016x, not %016x", ErrPlace, to.End, l.opt.Dir, salt, to.Salt)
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
	if err = l.removeSurplus(false); err == nil && kept.spoiled {
		err = l.rewrite(kept.base)
	} else if err == nil && had > t.end {
		err = l.shorten(kept.base)
	}
	if err != nil && l.tail.poison == nil {
		l.poison(err)
	}
	return l.tail.poison
}

// surveyFile is survey of a segment that may have no file.
func (l *Log) surveyFile(s segment, stop int64) (segment, tail, error) {
	s.file = nil
	if s.size == 0 {
		t := l.tail
		t.end, t.entered, s.idx = 0, false, newIndex(s.base)
		return s, t, nil
	}
	f, err := l.opt.FS.Open(l.segmentPath(s.base), os.O_RDONLY)
	if err != nil {
		return s, tail{}, err
	}
	defer f.Close()
	t, err := l.survey(f, &s, stop)
	return s, t, err
}

// removeSurplus removes the files of the segments that were cut off, newest first, and makes that
// durable. Again: an earlier try may have removed them, and its fsync that failed has let go of
// that, so that each needs a change of its own.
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
		if err := l.opt.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := disk.SyncDir(l.opt.FS, l.opt.Dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	l.tail.surplus = nil
	return nil
}

// shorten cuts the active segment where the log goes on.
func (l *Log) shorten(base int64) error {
	h, err := l.acquire(base)
	if err != nil {
		return err
	}
	defer l.release(h)
	l.cut(h.f)
	return l.tail.poison
}

// rewrite puts what was confirmed of the active segment into a new file of the same name. The
// old one had a failed fsync and takes nothing more, but only there can the frames go that
// other nodes have of the segment. What is read back had an fsync that succeeded.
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
	l.view.active().spoiled = false
	l.mu.Unlock()
	return nil
}
