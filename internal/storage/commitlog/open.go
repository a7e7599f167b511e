package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Open recovers a log. It reads the newest segment and stats the others; it creates
// nothing, and a missing directory is an empty log.
func Open(opt Options) (*Log, error) {
	opt.SegmentBytes = cmp.Or(opt.SegmentBytes, SegmentBytesDefault)
	l := &Log{opt: opt, fs: disk.Watched{FS: opt.FS}}
	l.opt.FS = &l.fs
	l.sources.memory = opt.Cache.sources.NewEntry(l.sources.evict)
	l.unread.Store(unreadCommitsMax)
	if err := l.recover(); err != nil {
		return nil, fmt.Errorf("open partition log %s: %w", l.opt.Dir, err)
	}
	l.series = l.opt.Metrics.newSeries(model.PartitionKey{Topic: opt.Topic, Partition: opt.Partition})
	return l, nil
}

func (l *Log) recover() error {
	infos, err := l.opt.FS.List(l.opt.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	segs := segmentsIn(infos)
	l.starts = startsIn(infos)
	b, err := readHWM(l.opt.FS, l.opt.Dir)
	if err != nil {
		return err
	}
	if b.damaged {
		l.warn("storage: high watermark file is damaged; treated as empty")
	}
	if b.unreadable {
		if err := errors.Join(l.opt.FS.Remove(path.Join(l.opt.Dir, hwmName)), disk.SyncDir(l.opt.FS, l.opt.Dir)); err != nil {
			return err
		}
		b.missing = true
	}
	for n := len(segs) - 1; n >= 0; n-- {
		err := l.recoverActive(&segs[n], b)
		if err == nil {
			break
		}
		if !errors.Is(err, errForeign) {
			return err
		}
		if err := l.quarantine(segs[n].base, err); err != nil {
			return err
		}
		segs = segs[:n]
	}
	if len(segs) == 0 {
		segs = []segment{{idx: newIndex(0)}}
	}
	if l.opt.Copied {
		segs = l.withLostStart(segs)
	}
	l.view.segs = segs
	l.oldest.Store(segs[0].base)
	// A process may have died between its first commit and emptying the hwm file. That commit was visible,
	// and the file still holds the earlier log end.
	b.cleanClose = b.cleanClose && l.view.active().idx.scanned.base <= b.value
	l.tail.released = b.missing
	visible := b.value
	if !b.cleanClose {
		visible = max(visible, l.opt.Reached())
	}
	visible = l.reserve(visible)
	a := l.view.active()
	l.next.Store(a.idx.scanned.base)
	if l.opt.Copied {
		l.hwm.Store(max(visible, a.base, a.idx.appended.base))
	} else {
		l.hwm.Store(l.next.Load())
	}
	if b.cleanClose {
		l.tail.storedHWM = l.hwm.Load()
	}
	if ids, err := l.Segments(1); err == nil && len(ids) > 0 {
		l.view.salt = ids[0].Salt // of an earlier segment when the newest is empty
	}
	return nil
}

// reserve prevents the reuse of offsets below bound, which were all visible once. Otherwise a stored
// consumer or cursor position could hide new records. Offsets whose records were lost read as damaged. A
// follower assigns no offsets, so its log simply ends before them. reserve returns the offset up to which
// the log is visible.
func (l *Log) reserve(bound int64) int64 {
	x := l.view.active().idx
	if bound <= x.scanned.base {
		return bound
	}
	l.opt.Logger.Error("storage: records that were visible are missing",
		"topic", l.opt.Topic, "partition", l.opt.Partition, "dir", l.opt.Dir, "from", x.scanned.base, "to", bound)
	if !l.opt.Follows {
		x.skip(bound)
	}
	return x.scanned.base
}

// recoverActive scans the newest segment and truncates a torn tail. Unless the segment ends where the log
// was cleanly closed, it is synced before any record becomes visible: the process that wrote the last
// frames may have died before its fsync.
func (l *Log) recoverActive(a *segment, b boundary) error {
	a.idx = newIndex(a.base)
	if a.size == 0 {
		return nil
	}
	f, err := l.opt.FS.Open(l.segmentPath(a.base), os.O_RDWR)
	if err != nil {
		return err
	}
	defer f.Close()
	if l.tail, err = l.scanSegment(f, a, math.MaxInt64); err != nil {
		return err
	}
	for _, d := range a.idx.damage {
		if d.readErr != nil {
			l.warn("storage: part of the active segment is unreadable; its records are retried on the next read",
				"segment", segmentName(a.base), "position", d.pos, "from", d.from, "to", d.next, "err", d.readErr)
			continue
		}
		l.warn("storage: damaged bytes in the active segment; their offsets are lost",
			"segment", segmentName(a.base), "position", d.pos, "from", d.from, "to", d.next)
	}
	if b.cleanClose && a.idx.scanned.base <= b.value && l.tail.end == a.size {
		return nil
	}
	return l.trim(f, a)
}

// scanSegment scans segment a up to the first frame that extends past stop, and returns the writer's state
// for continuing there. A frame that contains any visible record is kept whole.
func (l *Log) scanSegment(f disk.File, a *segment, stop int64) (t tail, err error) {
	t = l.tail
	t.end, t.fileDurable = 0, false
	a.idx = newIndex(a.base)
	id, err := l.identify(f, a.base)
	if err != nil {
		return t, err
	}
	buf := l.opt.Cache.buffers.window()
	defer l.opt.Cache.buffers.windows.Put(buf)
	k := newWalk(newWindow(f, a.size, windowBytes, *buf), a.idx.begin(), id)
	var last framed
	for {
		before := *k.found
		h, at, ok, err := k.step()
		if err != nil {
			return t, err
		}
		if ok && h.end() > stop && h.base >= l.hwm.Load() {
			*k.found, ok = before, false
		}
		if !ok {
			break
		}
		last = framed{h, at}
	}
	a.idx = k.found
	if last.count > 0 {
		t.end, t.id, t.epoch, t.fileDurable = a.idx.scanned.pos, a.idx.id, last.epoch, true
		err = l.seedFloor(&t, k.w, last)
	}
	return t, err
}

// trim durably truncates the active segment after its last frame.
func (l *Log) trim(f disk.File, a *segment) error {
	if l.tail.end < a.size {
		l.warn("storage: torn tail cut", "segment", segmentName(a.base),
			"position", l.tail.end, "bytes", a.size-l.tail.end, "epoch", l.tail.epoch)
		if err := f.Truncate(l.tail.end); err != nil {
			return fmt.Errorf("cut torn tail: %w", err)
		}
		a.size = l.tail.end
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("sync recovered segment: %w", err)
	}
	return nil
}

// seedFloor takes the newest commit time from the last frame, so that a clock set
// back before the restart does not order new records before old ones.
func (l *Log) seedFloor(t *tail, w *window, last framed) error {
	recs, err := l.decode(w, []framed{last})
	if errors.Is(err, model.ErrCorrupt) || errors.Is(err, model.ErrFormatVersion) {
		return nil // the floor is optional; reads report the error
	}
	if err != nil {
		return err
	}
	t.floor, t.taken = recs[len(recs)-1].CommittedAt, false
	return nil
}

func (l *Log) warn(msg string, args ...any) {
	l.opt.Logger.Warn(msg, append([]any{"topic", l.opt.Topic, "partition", l.opt.Partition, "dir", l.opt.Dir}, args...)...)
}
