package position

import (
	"container/list"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
)

var (
	// errGone: nothing is to be written for the partition: it was forgotten, its
	// live state is gone, or it is stranded.
	errGone = errors.New("partition is gone")
	// errReplaced: the path is gone or names another object than the one pinned.
	errReplaced = errors.New("directory removed or replaced")
)

// Tracked is a partition that is registered with a Committer. Its methods are safe for concurrent use.
type Tracked struct {
	c    *Committer
	key  model.PartitionKey
	dir  string
	inc  model.Incarnation
	turn int64 // which tick of an interval syncs it

	isDirty atomic.Bool // acked since the last snapshot; stays set when stranded
	flushes flushes

	// mu is held by the committer while it works on this partition, I/O included,
	// and while it calls src. It guards what follows.
	mu   sync.Mutex
	src  Source // nil once forgotten
	file stateFile

	stuck atomic.Bool // the last write or sync has timed out and not returned

	unsynced bool          // in work.unsynced; this and the next fields belong to the committer's goroutine
	backoff  clock.Backoff // reset by a sync that succeeds
	again    time.Time     // when the backoff ends
}

// stateFile is the partition's position file as the committer knows it.
type stateFile struct {
	primed   bool
	stranded bool
	f        disk.File     // nil while not held
	idleAt   *list.Element // element of shared.idle while held and durable
	dirID    disk.ID       // of the directory; zero = not known yet
	fileID   disk.ID
	window   int64     // slot that is written next, 0 or 1
	seq      uint64    // of the newest record
	rewrite  bool      // the window must be written again before any sync
	suspect  bool      // priming failed at its sync: the newest slot may not be durable
	since    time.Time // of the first write since the last sync; zero = all durable
}

// Dirty marks the position as changed. It is cheap enough for every ack: one
// atomic load when the partition is dirty already. The lock that Source.Position takes
// may be held.
func (t *Tracked) Dirty() {
	if !t.isDirty.Load() && t.isDirty.CompareAndSwap(false, true) {
		t.c.dirty(t)
	}
}

// Forget unregisters the partition and closes its descriptor. After it returns, no earlier snapshot is
// written, whatever the path names by then. It waits for a tick that is working on this partition, so the
// caller must not hold a lock that Source.Position takes. It is idempotent.
func (t *Tracked) Forget() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.file.stranded {
		t.c.metrics.stranded.Dec()
	}
	t.src = nil
	t.flushes.forgotten.Store(true)
	t.release()
	t.file = stateFile{}
}

// Saved reports whether the live state is fully durable, so that dropping it loses no ack. It returns
// false instead of waiting for a running tick. It also returns false for a stranded partition (one whose
// directory was removed or replaced), whose state exists only in memory.
func (t *Tracked) Saved() bool {
	if !t.mu.TryLock() {
		return false
	}
	defer t.mu.Unlock()
	return !t.isDirty.Load() && !t.file.stranded && t.file.since.IsZero()
}

// waiting reports whether the window is waiting for a sync, and since when.
func (t *Tracked) waiting() (since time.Time, waiting bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.file.since, !t.file.since.IsZero()
}

// write puts a fresh snapshot into the window.
func (t *Tracked) write(h *workspace) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.src == nil || t.file.stranded {
		return errGone
	}
	t.isDirty.Store(false) // before the snapshot, so that no later ack is missed
	asked := t.flushes.asked.Load()
	if err := t.prepare(h); err != nil {
		return t.handleError(err)
	}
	c := t.c
	pos, ok := t.src.Position(h.runs)
	if !ok {
		t.file.since = time.Time{}
		return errGone
	}
	h.runs = pos.Ahead[:0]
	h.handled++
	h.slot = slot{seq: t.file.seq + 1, incarnation: t.inc, pos: pos}.append(h.slot[:0])
	err := t.withFile(func(f disk.File) error {
		if err := t.checkSameFile(); err != nil {
			return err
		}
		t.busy()
		t.file.seq++
		t.file.rewrite = true
		return writeSlot(f, t.file.window, h.slot)
	})
	if err != nil {
		return t.handleError(err)
	}
	t.file.rewrite, t.flushes.written = false, asked
	if t.file.since.IsZero() {
		t.file.since = c.opts.Clock.Now()
	}
	t.src.Written()
	return nil
}

// sync makes the window durable and turns it into the anchor. A window that was
// not written in full since a failure is left alone: syncing it again could report
// success for bytes that never reached the disk.
func (t *Tracked) sync(h *workspace) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.src == nil || t.file.stranded {
		return errGone
	}
	if t.file.since.IsZero() || t.file.rewrite {
		return nil
	}
	c := t.c
	h.handled++
	start := c.opts.Clock.Now()
	err := t.withFile(func(f disk.File) error {
		if err := t.checkSameFile(); err != nil {
			return err
		}
		err := f.Sync()
		t.file.rewrite = err != nil
		return err
	})
	if err != nil {
		return t.handleError(err)
	}
	c.metrics.syncs.Observe(c.opts.Clock.Now().Sub(start).Seconds())
	t.file.window = 1 - t.file.window
	t.flushes.synced.Store(t.flushes.written)
	t.file.since = time.Time{}
	t.idle()
	return nil
}

// finish syncs the last write. It first writes the position again if it is still dirty, as after a hung
// write.
func (t *Tracked) finish(h *workspace) error {
	if t.isDirty.Load() {
		if err := t.write(h); err != nil {
			return err
		}
	}
	return t.sync(h)
}

// handleError marks the partition as permanently stranded if its directory was replaced, and otherwise as
// dirty for a retry. Caller holds mu, so that Saved never sees a failed write as done.
func (t *Tracked) handleError(err error) error {
	if !errors.Is(err, errReplaced) {
		t.Dirty()
		return err
	}
	t.file.stranded = true
	t.file.since = time.Time{}
	t.release()
	t.isDirty.Store(true) // no further Dirty queues it
	t.c.metrics.stranded.Inc()
	if t.c.limit.Allow("stranded " + t.key.String()) {
		t.c.opts.Logger.Error("consumer offsets: partition directory removed or replaced under its persisted state; its acks are not persisted until the partition is dropped",
			"topic", t.key.Topic, "partition", t.key.Partition)
	}
	return errGone
}

func (t *Tracked) failure(err error) error {
	return fmt.Errorf("consumer position of %s: %w", t.key, err)
}
