package commitlog

import (
	"errors"
	"os"
	"slices"

	"github.com/narad-mq/narad/internal/storage/disk"
)

// startSuffix ends the name of the start marker, an empty file named for the offset up to which retention
// has deleted the log. Without a marker that offset is 0. It shows whether missing oldest segments were
// deleted or lost.
const startSuffix = ".start"

func startName(offset int64) string { return disk.NumberedName(uint64(offset), startSuffix) }

// startsIn lists the start markers among the entries of a directory, ascending.
func startsIn(infos []disk.Info) (starts []int64) {
	for _, i := range infos {
		if n, ok := disk.ParseNumbered(i.Name, startSuffix); ok && n <= offsetMax {
			starts = append(starts, int64(n))
		}
	}
	return starts
}

// markStart durably records the log's oldest offset in a start marker. Caller holds sweep.
func (l *Log) markStart(dir disk.Dir) error {
	oldest := l.oldest.Load()
	f, err := dir.Open(startName(oldest), os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	if !slices.Contains(l.starts, oldest) {
		l.starts = append(l.starts, oldest)
	}
	if err := errors.Join(f.Close(), dir.Sync()); err != nil {
		return err
	}
	l.starts = slices.DeleteFunc(l.starts, func(old int64) bool { return old != oldest && dir.Remove(startName(old)) == nil })
	return nil
}

// withLostStart inserts an empty placeholder segment if the oldest segments have vanished. Their offsets
// then read as damaged, and are fetched from other replicas, until the next segment expires.
func (l *Log) withLostStart(segs []segment) []segment {
	start := slices.Max(append([]int64{0}, l.starts...))
	if start >= segs[0].base {
		return segs
	}
	l.opt.Logger.Error("storage: the oldest segments are missing, and retention did not remove them",
		"topic", l.opt.Topic, "partition", l.opt.Partition, "dir", l.opt.Dir, "from", start, "to", segs[0].base)
	return slices.Insert(segs, 0, segment{base: start, first: segs[0].last, last: segs[0].last})
}

// HeldFrom returns OldestOffset or, if the oldest segments have vanished, the base of the first remaining
// one. It does no I/O.
func (l *Log) HeldFrom() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if segs := l.view.segs; len(segs) > 1 && segs[0].size == 0 {
		return segs[1].base
	}
	return l.view.segs[0].base
}
