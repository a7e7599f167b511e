package replica

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"time"

	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// A partition that was recovered from a copy out of sync (RS-15) has two histories, and its
// offsets and positions mean something else in each. An empty file, named after the epoch of the
// recovery, marks the directories that hold the new one.

func recoveredMark(dir string, epoch uint64) string {
	return path.Join(dir, fmt.Sprint("recovered-", epoch))
}

func markRecovered(fsys disk.FS, dir string, epoch uint64) error {
	if err := disk.MkdirDurable(fsys, dir); err != nil {
		return err
	}
	return disk.WriteFileAtomic(fsys, recoveredMark(dir, epoch), nil)
}

// markRecovered marks the leader's directory before anything is copied from it, and so before
// another can lead whom this node would follow.
func (l *Leader) markRecovered(epoch uint64) error {
	if l.marked.Load() >= epoch {
		return nil
	}
	l.marking.Lock()
	defer l.marking.Unlock()
	// A mark that is there is not written again: a disk that takes nothing has to let the partition go (RS-7b).
	if _, err := l.n.opts.FS.Stat(recoveredMark(l.dir, epoch)); err != nil || l.unsure {
		err := markRecovered(l.n.opts.FS, l.dir, epoch)
		if l.unsure = err != nil; err != nil {
			return err
		}
	}
	l.marked.Store(epoch)
	return nil
}

// leaveOldHistory gives a directory up that is from before a recovery, for reclaim to remove, and
// reports whether there was one.
func leaveOldHistory(fsys disk.FS, dir string, epoch uint64, now time.Time) (left bool, err error) {
	if epoch == 0 {
		return false, nil
	}
	if _, err := fsys.Stat(recoveredMark(dir, epoch)); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if _, err = datadir.GiveUp(fsys, dir, now); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return err == nil, markRecovered(fsys, dir, epoch)
}
