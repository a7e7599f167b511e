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

	isDirty        atomic.Bool // queued for the next tick; stays set when stranded
	acked          atomic.Bool // the position has changed since it was last written
	flushes        flushes
	journalFlushes flushes

	// mu is held by the committer while it works on this partition, I/O included,
	// and while it calls src. It guards what follows.
	mu      sync.Mutex
	src     Source // nil once forgotten
	file    stateFile
	journal journal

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
	written  bool      // the window was written since the last sync
	rewrite  bool      // the window must be written again before any sync
	suspect  bool      // priming failed at its sync: the newest slot may not be durable
	since    time.Time // of the first write since the last sync, to the journal too; zero = all durable
}

// Dirty marks the position as changed. It is cheap enough for every ack: two
// atomic loads when the partition is dirty already. The lock that Source.Position takes
// may be held.
func (t *Tracked) Dirty() {
	if !t.acked.Load() {
		t.acked.Store(true)
	}
	t.enqueue()
}

// enqueue has the next tick look at the partition.
func (t *Tracked) enqueue() {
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
	t.file, t.journal = stateFile{}, journal{}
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

// write puts a fresh snapshot into the window if the position has changed, and updates the journal.
func (t *Tracked) write(h *workspace) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.src == nil || t.file.stranded {
		return errGone
	}
	t.isDirty.Store(false) // before the snapshot, so that no later ack is missed
	asked, journalAsked := t.flushes.asked.Load(), t.journalFlushes.asked.Load()
	acked := t.acked.Swap(false) || asked > t.flushes.written
	if err := t.prepare(h); err != nil {
		return t.handleError(err)
	}
	due := t.takeChanges(h.closing || t.journalFlushes.waiting())
	pos, ok := t.src.Position(h.runs)
	if !ok {
		t.file.since = time.Time{}
		return errGone
	}
	h.runs = pos.Ahead[:0]
	h.handled++
	if acked {
		if err := t.writeWindow(h, pos); err != nil {
			t.journal.held = append(due, t.journal.held...)
			return t.handleError(err)
		}
		t.flushes.written = asked
	}
	journaled, err := t.writeJournal(h, due, pos, journalAsked)
	if errors.Is(err, errGone) {
		t.file.since = time.Time{}
		return err
	}
	if err != nil {
		return t.handleError(err)
	}
	if acked || journaled {
		t.src.Written()
	}
	return nil
}

// writeWindow writes pos into the window. Caller holds mu.
func (t *Tracked) writeWindow(h *workspace, pos model.Position) error {
	c := t.c
	large := c.opts.Format != nil && c.opts.Format() >= model.DataFormat3
	h.slot = slot{seq: t.file.seq + 1, incarnation: t.inc, pos: pos, large: large}.append(h.slot[:0])
	if kept := slotRuns(h.slot); kept < len(pos.Ahead) {
		c.limit.Warn(c.opts.Logger, "full", "consumer position has too many gaps to store; the last acked messages would be redelivered after a restart",
			"topic", t.key.Topic, "partition", t.key.Partition, "gaps", len(pos.Ahead), "stored", kept)
	}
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
		return err
	}
	t.file.rewrite, t.file.written = false, true
	if t.file.since.IsZero() {
		t.file.since = c.opts.Clock.Now()
	}
	return nil
}

// sync makes the window and the journal durable. A window that was not written in full since a failure is
// left alone: syncing it again could report success for bytes that never reached the disk.
func (t *Tracked) sync(h *workspace) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.src == nil || t.file.stranded {
		return errGone
	}
	if t.file.since.IsZero() || t.file.rewrite {
		return nil
	}
	h.handled++
	if t.file.written {
		if err := t.syncWindow(); err != nil {
			return t.handleError(err)
		}
	}
	t.syncJournal()
	t.markDurable()
	return nil
}

// syncWindow makes the window durable and turns it into the anchor. Caller holds mu.
func (t *Tracked) syncWindow() error {
	c := t.c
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
		return err
	}
	c.metrics.syncs.Observe(c.opts.Clock.Now().Sub(start).Seconds())
	t.file.window, t.file.written = 1-t.file.window, false
	return nil
}

// markDurable records that nothing waits for a sync. Caller holds mu.
func (t *Tracked) markDurable() {
	t.flushes.synced.Store(t.flushes.written)
	t.file.since = time.Time{}
	t.idle()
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
