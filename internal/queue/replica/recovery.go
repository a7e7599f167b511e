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

// A partition that was recovered from an out-of-sync replica (RS-15) has two histories, in which the same offsets and
// consumer positions mean different things. An empty file named after the epoch of the recovery marks the directories
// that hold the new history.

func recoveredMark(dir string, epoch uint64) string {
	return path.Join(dir, fmt.Sprint("recovered-", epoch))
}

func markRecovered(fsys disk.FS, dir string, epoch uint64) error {
	if err := disk.MkdirDurable(fsys, dir); err != nil {
		return err
	}
	return disk.WriteFileAtomic(fsys, recoveredMark(dir, epoch), nil)
}

// markRecovered marks the leader's directory before anything is replicated from it, and therefore before this node can
// become the follower of another leader.
func (l *Leader) markRecovered(epoch uint64) error {
	if l.marked.Load() >= epoch {
		return nil
	}
	l.marking.Lock()
	defer l.marking.Unlock()
	// An existing mark is not rewritten, because a node whose disk fails writes must be able to give up the partition
	// (RS-7b).
	if _, err := l.n.opts.FS.Stat(recoveredMark(l.dir, epoch)); err != nil || l.markNotDurable {
		err := markRecovered(l.n.opts.FS, l.dir, epoch)
		if l.markNotDurable = err != nil; err != nil {
			return err
		}
	}
	l.marked.Store(epoch)
	return nil
}

// discardOldHistory quarantines a directory that predates a recovery, so that package reclaim removes it. It reports
// whether there was such a directory.
func discardOldHistory(fsys disk.FS, dir string, epoch uint64, now time.Time) (left bool, err error) {
	if epoch == 0 {
		return false, nil
	}
	if _, err := fsys.Stat(recoveredMark(dir, epoch)); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if _, err = datadir.RetireReplica(fsys, dir, now); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return err == nil, markRecovered(fsys, dir, epoch)
}
