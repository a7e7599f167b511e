package wal

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/storage/disk"
)

const (
	checkpointName = "dispatch.checkpoint"
	// checkpointWriteEvery is the minimum interval between writes of the checkpoint to the page cache. It
	// bounds the progress that a killed process loses.
	checkpointWriteEvery = 10 * time.Millisecond
	// checkpointSyncAfter is the delay between writing the checkpoint and syncing it. Together with the
	// write delay it stays below the 250 ms that a power loss may lose.
	checkpointSyncAfter = 200 * time.Millisecond
	// retryEvery is how often maintenance retries storing the checkpoint and retiring segments.
	retryEvery = time.Second
)

var checkpointMagic = [4]byte{'N', 'C', 'P', '1'}

// checkpoint tracks the first seq that is not done. Losing an update only causes records to be dispatched
// again.
type checkpoint struct {
	mu    sync.Mutex // guards the next four
	asked uint64     // the highest seq passed to Advance
	value uint64     // like asked, but frozen while the checkpoint cannot be stored
	dirty bool       // asked was not written yet, and maintenance knows
	err   error      // why the last attempt to store failed; nil once one succeeded

	// The rest belongs to the maintenance goroutine.
	file       disk.File // nil after a failure: the file is then replaced, not reused
	written    uint64
	synced     uint64 // segments below it may be retired
	writtenAt  time.Time
	unsyncedAt time.Time // first write since the last sync
	retryAt    time.Time
}

// Checkpoint returns the first seq that is not done, as last accepted by Advance. The stored value may lag
// by 10 ms after a killed process, and by 250 ms after a power loss.
func (l *Log) Checkpoint() uint64 {
	l.check.mu.Lock()
	defer l.check.mu.Unlock()
	return l.check.value
}

// Advance moves the checkpoint to seq: all records below it are done and will not be read again. It does
// no I/O. A seq at or below the checkpoint changes nothing, and a seq above Next is an error. While the
// checkpoint cannot be stored, it does not move and Advance returns the cause. Storing is retried every
// second and by Close; once it succeeds, the checkpoint moves to the highest requested seq.
func (l *Log) Advance(seq uint64) error {
	if next := l.next.Load(); seq > next {
		return fmt.Errorf("%w: checkpoint %d above the next WAL seq %d", model.ErrInvalid, seq, next)
	}
	c := &l.check
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = max(c.asked, seq)
	if c.err != nil {
		return c.err
	}
	if c.asked == c.value {
		return nil
	}
	c.value = c.asked
	if !c.dirty {
		c.dirty = true
		workers.Wake(l.signals.maintenance)
	}
	return nil
}

// loadCheckpoint reads the stored value. It returns 0 if there is no valid one.
func (l *Log) loadCheckpoint() (uint64, error) {
	stored, err := l.readCheckpoint()
	if errors.Is(err, errCheckpointUnreadable) { // a partial write of that page would fail too
		return 0, l.opt.FS.Remove(l.catalog.pathOf(checkpointName))
	}
	return stored, err
}

var errCheckpointUnreadable = errors.New("the checkpoint cannot be read from the disk")

// readCheckpoint is the part of loadCheckpoint that changes nothing.
func (l *Log) readCheckpoint() (uint64, error) {
	name := l.catalog.pathOf(checkpointName)
	if _, err := l.opt.FS.Stat(name); errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	f, err := l.opt.FS.Open(name, os.O_RDONLY)
	if err != nil {
		return 0, err
	}
	var b [disk.FactSize + 1]byte // one extra byte detects a longer file
	n, err := f.ReadAt(b[:], 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	err = errors.Join(err, f.Close())
	if disk.IsMediumError(err) {
		l.opt.Logger.Warn("the ingress dispatch checkpoint is unreadable; dispatch starts at the oldest WAL segment", "file", name, "err", err)
		return 0, errCheckpointUnreadable
	}
	if err == nil {
		err = checkpointFormatError(name, b[:n])
	}
	if err != nil {
		return 0, err
	}
	v, ok := disk.DecodeFact(checkpointMagic, b[:n])
	if n > 0 && (!ok || v < 1) {
		l.opt.Logger.Warn("ingress dispatch checkpoint is damaged; dispatch starts at the oldest WAL segment", "file", name)
		return 0, nil
	}
	return uint64(v), nil
}

// startCheckpoint stores and syncs the value that recovery determined, so that the segments below it may
// be retired. The caller syncs the directory.
func (l *Log) startCheckpoint(value uint64) error {
	f, err := l.opt.FS.Open(l.catalog.pathOf(checkpointName), os.O_RDWR|os.O_CREATE)
	if err != nil {
		return err
	}
	l.check.file = f
	if info, err := f.Stat(); err != nil {
		return err
	} else if info.Size > disk.FactSize {
		if err := f.Truncate(disk.FactSize); err != nil {
			return err
		}
	}
	b := disk.EncodeFact(checkpointMagic, int64(value))
	if _, err := f.WriteAt(b[:], 0); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	l.check.asked, l.check.value, l.check.written, l.check.synced = value, value, value, value
	return nil
}

// storeCheckpoint writes or syncs the checkpoint if that is due. It returns when to call it again; zero
// means after the next Advance.
func (l *Log) storeCheckpoint(now time.Time) (again time.Time) {
	c := &l.check
	if now.Before(c.retryAt) {
		return c.retryAt
	}
	if c.file == nil {
		if err := l.replaceCheckpoint(); err != nil {
			return l.checkpointFailed(now, err)
		}
	}
	if value := l.Checkpoint(); value != c.written {
		if at := c.writtenAt.Add(checkpointWriteEvery); now.Before(at) {
			return at
		}
		if err := l.writeCheckpoint(now); err != nil {
			return l.checkpointFailed(now, err)
		}
	}
	if c.written == c.synced {
		return time.Time{}
	}
	if at := c.unsyncedAt.Add(checkpointSyncAfter); now.Before(at) {
		return at
	}
	if err := l.syncCheckpoint(); err != nil {
		return l.checkpointFailed(now, err)
	}
	return time.Time{}
}

// writeCheckpoint puts the current value into the page cache.
func (l *Log) writeCheckpoint(now time.Time) error {
	c := &l.check
	value := c.pending()
	b := disk.EncodeFact(checkpointMagic, int64(value))
	if _, err := c.file.WriteAt(b[:], 0); err != nil {
		return err
	}
	if c.written == c.synced {
		c.unsyncedAt = now
	}
	c.written, c.writtenAt = value, now
	return nil
}

func (l *Log) syncCheckpoint() error {
	if err := l.check.file.Sync(); err != nil {
		return err
	}
	l.check.synced = l.check.written
	return nil
}

// pending returns the value to store now; a later Advance wakes maintenance again.
func (c *checkpoint) pending() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dirty = false
	return c.asked
}

// replaceCheckpoint writes a new file in place of one that failed: a file whose
// sync failed is never synced again.
func (l *Log) replaceCheckpoint() error {
	if err := l.rewriteCheckpoint(); err != nil {
		return err
	}
	c := &l.check
	c.mu.Lock()
	c.err, c.value = nil, c.asked
	c.mu.Unlock()
	l.opt.Logger.Info("ingress dispatch checkpoint is stored again", "dir", l.opt.Dir)
	return nil
}

func (l *Log) rewriteCheckpoint() error {
	name := l.catalog.pathOf(checkpointName)
	value := l.check.pending()
	b := disk.EncodeFact(checkpointMagic, int64(value))
	if err := disk.WriteFileAtomic(l.opt.FS, name, b[:]); err != nil {
		return err
	}
	f, err := l.opt.FS.Open(name, os.O_RDWR)
	if err != nil {
		return err
	}
	l.check.file, l.check.written, l.check.synced = f, value, value
	return nil
}

// checkpointFailed closes the failed file and returns when to try a new one.
func (l *Log) checkpointFailed(now time.Time, err error) (again time.Time) {
	c := &l.check
	err = fmt.Errorf("store the dispatch checkpoint: %w", err)
	c.mu.Lock()
	first := c.err == nil
	c.err = err
	c.mu.Unlock()
	if first {
		l.opt.Logger.Error("ingress dispatch checkpoint could not be stored", "dir", l.opt.Dir, "err", err)
	}
	if cerr := c.close(); cerr != nil {
		l.opt.Logger.Warn("closing the dispatch checkpoint", "dir", l.opt.Dir, "err", cerr)
	}
	c.retryAt = now.Add(retryEvery)
	return c.retryAt
}

// finalCheckpoint stores and syncs the last value; maintenance has ended.
func (l *Log) finalCheckpoint() error {
	c := &l.check
	if c.file == nil {
		return l.rewriteCheckpoint()
	}
	if l.Checkpoint() != c.written {
		if err := l.writeCheckpoint(l.opt.Clock.Now()); err != nil {
			return err
		}
	}
	if c.written == c.synced {
		return nil
	}
	return l.syncCheckpoint()
}

// close closes the file, if one is open.
func (c *checkpoint) close() error {
	if c.file == nil {
		return nil
	}
	f := c.file
	c.file = nil
	return f.Close()
}
