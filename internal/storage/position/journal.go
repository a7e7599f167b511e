package position

import (
	"context"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/deliveries"
)

// DeliverySource is a Source that also has entries for its delivered, unsettled messages. The committer
// keeps them in the partition's journal; see package deliveries.
type DeliverySource interface {
	Source
	// Deliveries returns the entries that changed since the last call, or all of them if all is set. reset
	// means that the earlier entries no longer apply; the result then has all entries too. The committer
	// keeps the slice. Deliveries may take the lock that Position takes.
	Deliveries(all bool) (entries []deliveries.Entry, reset bool)
}

// journal is the partition's journal as the committer knows it. It is guarded by Tracked.mu.
//
// A journal that cannot be written delays neither the position nor Flush, because acks and purges must
// work on a full disk. It has its own backoff.
type journal struct {
	deliveries.Writer
	// held are the changes of the previous tick. They wait for one tick, so that the messages that are acked
	// meanwhile, which is most of them, cost no write.
	held    []deliveries.Entry
	all     []deliveries.Entry // every entry, if this tick has listed them already
	stale   bool               // the file lacks changes that are not in held, so only a snapshot brings it up to date
	tried   uint64             // the calls of FlushDeliveries before the last snapshot; a later call ends the backoff
	backoff clock.Backoff
	again   time.Time // when the backoff ends
}

// DeliveriesChanged marks the entries of a DeliverySource as changed. It is as cheap as Dirty, and the
// same locks may be held.
func (t *Tracked) DeliveriesChanged() { t.enqueue() }

// FlushDeliveries is like Flush, and also waits until the journal is durable.
func (t *Tracked) FlushDeliveries(ctx context.Context) error {
	mine := t.journalFlushes.asked.Add(1)
	if err := t.Flush(ctx); err != nil {
		return err
	}
	return t.await(ctx, &t.journalFlushes, mine)
}

// takeChanges returns the entries that this tick must write, unless they are settled. Caller holds mu.
func (t *Tracked) takeChanges(urgent bool) (due []deliveries.Entry) {
	src, ok := t.src.(DeliverySource)
	if !ok {
		return nil
	}
	j := &t.journal
	changed, reset := src.Deliveries(false)
	if j.all = nil; reset {
		j.Abandon()
		j.held, j.all = nil, changed
	}
	j.stale = j.stale || (reset || t.journalFlushes.waiting()) && j.Inherited()
	if due, j.held = j.held, changed; urgent {
		due, j.held = append(due, changed...), nil
	}
	return due
}

// writeJournal appends the entries in due that pos has not settled, or writes a snapshot. pos must be newer
// than due. asked counts the calls of FlushDeliveries from before due was taken. It reports whether the
// file changed. Caller holds mu.
func (t *Tracked) writeJournal(h *workspace, due []deliveries.Entry, pos model.Position, asked uint64) (changed bool, err error) {
	j, now := &t.journal, t.c.opts.Clock.Now()
	settled := func(e deliveries.Entry) bool { return deliveries.Settled(pos, e.Offset) }
	defer func() { j.all = nil }()
	if !j.stale {
		j.all = nil // it shares its memory with held
		due, j.held = slices.DeleteFunc(due, settled), slices.DeleteFunc(j.held, settled)
	}
	if !j.stale && len(due) > 0 {
		if err := t.checkSameFile(); err != nil {
			j.stale = true
			return false, err
		}
		changed = j.Append(due)
		j.stale = !changed
	}
	if changed && t.file.since.IsZero() {
		t.file.since = now
	}
	if j.stale = j.stale || j.Obsolete(pos); j.stale && (h.closing || asked > j.tried || !now.Before(j.again)) {
		j.tried = asked
		if err := t.writeSnapshot(h); err != nil {
			return changed, err
		}
		changed = true
	}
	if j.stale || len(j.held) == 0 {
		j.held = nil
	}
	if j.stale || j.held != nil {
		t.enqueue()
	}
	if !j.stale {
		t.journalFlushes.written = asked
		if t.file.since.IsZero() { // nothing waits for a sync
			t.journalFlushes.synced.Store(asked)
		}
	}
	return changed, nil
}

// writeSnapshot replaces the journal. It first makes a position durable that is newer than the snapshot,
// because the snapshot leaves out what that position settles. Only the position's errors are returned.
// Caller holds mu.
func (t *Tracked) writeSnapshot(h *workspace) error {
	j := &t.journal
	j.Abandon()
	j.held = nil
	all := j.all
	if all == nil {
		all, _ = t.src.(DeliverySource).Deliveries(true)
	}
	pos, ok := t.src.Position(h.runs)
	if !ok {
		return errGone
	}
	h.primed = true // a snapshot may take longer than a tick
	if err := t.writeWindow(h, pos); err != nil {
		return err
	}
	if err := t.syncWindow(); err != nil {
		return err
	}
	t.markDurable()
	whole, err := j.Replace(all)
	if err != nil {
		t.journalFailed(err)
		return nil
	}
	if !whole {
		t.c.limit.Warn(t.c.opts.Logger, "journal size", "delivery state is too large to store in full; nack reasons are shortened on disk",
			"topic", t.key.Topic, "partition", t.key.Partition, "entries", len(all))
	}
	j.stale, j.again = false, time.Time{}
	j.backoff.Reset()
	return nil
}

// syncJournal makes what was appended durable. Caller holds mu.
func (t *Tracked) syncJournal() {
	if err := t.journal.Sync(); err != nil {
		t.journalFailed(err)
	}
	if !t.journal.stale {
		t.journalFlushes.synced.Store(t.journalFlushes.written)
	}
}

// journalFailed has a snapshot written after a backoff. Caller holds mu.
func (t *Tracked) journalFailed(err error) {
	j, c := &t.journal, t.c
	j.stale, j.again = true, c.opts.Clock.Now().Add(j.backoff.Next(c.tick, retryMax))
	c.limit.Warn(c.opts.Logger, "journal", "cannot store delivery counts; retrying",
		"topic", t.key.Topic, "partition", t.key.Partition, "again_in", j.backoff.Delay, "err", err)
	t.enqueue()
}

// LoadDeliveries returns the stored entries of a partition that pos has not settled, and logs any damage.
func (c *Committer) LoadDeliveries(k model.PartitionKey, dir string, inc model.Incarnation, pos model.Position) ([]deliveries.Entry, error) {
	st, err := deliveries.Load(c.opts.FS, dir, inc, pos)
	if st.Damaged > 0 {
		c.limit.Warn(c.opts.Logger, "journal damage", "delivery state on disk is torn or damaged; some delivery counts may be too low",
			"topic", k.Topic, "partition", k.Partition, "skipped_bytes", st.Damaged)
	}
	return st.Entries, err
}
