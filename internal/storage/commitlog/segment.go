package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Segment names and sizes.
const (
	segmentSuffix       = ".log"
	foreignSuffix       = ".foreign" // appended to the name of a segment that was quarantined
	SegmentBytesDefault = 64 << 20   // size past which the active segment is rolled
	recentSegments      = 2          // sealed segments that keep index and descriptor
)

func segmentName(base int64) string { return disk.NumberedName(uint64(base), segmentSuffix) }

// parseSegmentName reports false for a file that is no segment.
func parseSegmentName(name string) (base int64, ok bool) {
	n, ok := disk.ParseNumbered(name, segmentSuffix)
	return int64(n), ok && n <= offsetMax
}

// segment is one file of the log. The one with the highest base is active, the
// others are sealed: immutable, ending where their successor begins.
type segment struct {
	base  int64
	size  int64 // file position after the last frame; 0 = it holds nothing
	first int64 // Unix nanoseconds of the first write, for the roll age
	last  int64 // Unix nanoseconds of the last write
	idx   *index
	file  *handle // nil while nobody needed it

	syncFailed bool // an fsync of the file failed: it is never written again
}

// handle is an open segment file, closed when its last user releases it.
type handle struct {
	f    disk.File
	refs int // guarded by Log.mu
}

// listSegments returns the segments of a directory, ascending.
func listSegments(fsys disk.FS, dir string) ([]segment, error) {
	infos, err := fsys.List(dir)
	return segmentsIn(infos), err
}

func segmentsIn(infos []disk.Info) (segs []segment) {
	for _, i := range infos {
		base, ok := parseSegmentName(i.Name)
		if !ok || i.IsDir {
			continue
		}
		at := i.ModTime.UnixNano()
		segs = append(segs, segment{base: base, size: i.Size, first: at, last: at})
	}
	slices.SortFunc(segs, func(a, b segment) int { return int(min(max(a.base-b.base, -1), 1)) })
	return segs
}

// quarantine renames a segment that belongs to another log, so that this log ignores it. The file is kept.
func (l *Log) quarantine(base int64, cause error) error {
	name := l.segmentPath(base)
	aside := fmt.Sprintf("%s%s.%d", name, foreignSuffix, l.opt.Clock.Now().UnixNano())
	if err := l.opt.FS.Rename(name, aside); err != nil {
		return fmt.Errorf("quarantine: %w: %w", cause, err)
	}
	l.opt.Logger.Error("storage: foreign segment quarantined",
		"topic", l.opt.Topic, "partition", l.opt.Partition, "path", aside, "err", cause)
	return disk.SyncDir(l.opt.FS, l.opt.Dir)
}

func (l *Log) segmentPath(base int64) string { return path.Join(l.opt.Dir, segmentName(base)) }

// create durably creates the active segment's empty file and the directories above it. It runs before a
// segment's first frame, so an existing file of that name is either empty or not ours. An empty file is
// replaced by a new one, because a failed directory fsync has discarded the pending entry.
func (l *Log) create(base int64) error {
	if l.view.salt == 0 { // only a segment with records proves that the directories are durable
		if err := disk.MkdirDurable(l.opt.FS, l.opt.Dir); err != nil {
			return err
		}
	}
	name := l.segmentPath(base)
	info, err := l.opt.FS.Stat(name)
	if err == nil && info.Size != 0 {
		return fmt.Errorf("%w: new segment %s holds %d bytes already", model.ErrCorrupt, segmentName(base), info.Size)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := l.opt.FS.Open(name+".tmp", os.O_RDWR|os.O_CREATE|os.O_TRUNC)
	if err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := l.opt.FS.Rename(name+".tmp", name); err != nil {
		return err
	}
	l.mu.Lock()
	files := l.dropHandle(l.view.active()) // of what was there before
	l.mu.Unlock()
	_ = closeAll(files)
	if err := disk.SyncDir(l.opt.FS, l.opt.Dir); err != nil {
		return err
	}
	l.tail.fileDurable = true
	return nil
}
