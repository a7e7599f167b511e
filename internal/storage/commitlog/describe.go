package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// Describe returns the Stats of a closed log from its directory, without opening the log. trusted reports
// that the high watermark is exact, because the log was closed cleanly or is empty. Otherwise it is a
// lower bound derived from the file names, and only opening the log finds the true value. A missing
// directory is an empty log.
func Describe(fsys disk.FS, dir string) (s Stats, trusted bool, err error) {
	segs, err := listSegments(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return Stats{}, true, nil
	}
	if err != nil {
		return Stats{}, false, fmt.Errorf("describe partition log: %w", err)
	}
	b, err := readHWM(fsys, dir)
	if err != nil {
		return Stats{}, false, fmt.Errorf("describe partition log: %w", err)
	}
	s = statsOf(segs)
	if len(segs) > 0 {
		s.HighWatermark = segs[len(segs)-1].base
	}
	s.HighWatermark = max(s.HighWatermark, b.value)
	return s, b.cleanClose || s.SizeBytes == 0, nil
}

// CommittedAt returns the commit time of one record, in Unix milliseconds. The call does not count as a
// read: it caches no records and does not turn on write-through caching.
func (l *Log) CommittedAt(offset int64) (int64, error) {
	r := run{next: offset, end: l.hwm.Load(), records: 1}
	if err := l.readable(offset, r.end); err != nil {
		return 0, err
	}
	if b := l.cached(offset); b != nil && b.copyTo(&r) && len(r.dst) == 1 {
		return r.dst[0].CommittedAt, nil
	}
	p, err := l.plan(offset)
	if err != nil {
		return 0, err
	}
	defer l.release(p.file)
	at, found, err := l.readTime(p.file.f, p, offset)
	if err == nil {
		l.mergeIndex(p, found)
	}
	return at, err
}

// CommittedAt is Log.CommittedAt for a closed log. It reads the record's segment up to the record, and
// neither writes nor caches anything.
func CommittedAt(opt Options, offset int64) (int64, error) {
	segs, err := listSegments(opt.FS, opt.Dir)
	if err != nil {
		return 0, err
	}
	l := &Log{opt: opt}
	l.view.segs = segs
	s := l.view.find(offset)
	if s == nil {
		return 0, fmt.Errorf("%s has no segment with offset %d: %w", opt.Dir, offset, fs.ErrNotExist)
	}
	f, err := opt.FS.Open(l.segmentPath(s.base), os.O_RDONLY)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	id, err := l.identify(f, s.base)
	if err != nil {
		return 0, err
	}
	at, _, err := l.readTime(f, plan{id: id, end: offsetMax, limit: s.size, start: newIndex(s.base).begin()}, offset)
	return at, err
}

// readTime reads the commit time at offset from a segment. It also returns the index built on the way.
func (l *Log) readTime(f disk.File, p plan, offset int64) (int64, *index, error) {
	buf := l.opt.Cache.buffers.window()
	defer l.opt.Cache.buffers.windows.Put(buf)
	k := newWalk(newWindow(f, p.limit, readAheadBytes, *buf), p.start, p.id)
	frame, err := k.seek(offset, p.end)
	if err != nil {
		return 0, nil, err
	}
	recs, err := l.decode(k.w, []framed{frame})
	if err != nil {
		return 0, nil, err
	}
	r := &recs[offset-frame.base]
	if r.damaged {
		return 0, nil, &DamageError{Offset: offset, Next: offset + 1}
	}
	return r.CommittedAt, k.found, r.formatError()
}
