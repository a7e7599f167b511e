package dedup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// loadKeysBatch is how many keys are read from the log between two calls of MakeRoom.
const loadKeysBatch = 1024

// keys holds the idempotency keys committed within the topic's window. The log is the source of truth: after
// the partition is opened, a commit fails, the window grows or a scratch file is unreadable, the next message
// with a key causes the log to be read. The produce lock guards complete and next; while complete is false,
// the holder of Index.reading owns them.
type keys struct {
	*KeyMap
	complete bool  // the map has every key in the window
	next     int64 // if not complete, the first offset that has not been read

	window atomic.Int64 // the shortest window in ms that was applied since the last reset; 0 = none yet
}

// KeysMark says which keys ClearKeys has cleared: those below Offset that were committed no later than At (Unix
// ms). The time keeps the mark from applying to a log that was lost and reuses its offsets.
type KeysMark struct{ Offset, At int64 }

func (k *keys) reset() {
	k.Reset()
	k.complete, k.next = false, 0
	k.window.Store(0)
}

// expireKeys calls expire with the start of the window, and returns that start.
func (x *Index) expireKeys(now int64, expire func(before int64)) int64 {
	window := x.p.KeyWindow().Milliseconds()
	expire(now - window)
	for old := x.keys.window.Load(); (old == 0 || window < old) && !x.keys.window.CompareAndSwap(old, window); {
		old = x.keys.window.Load()
	}
	return now - window
}

// lookUpKeys is KeyMap.Find for the keys in the window, or ErrNotLoaded. The caller holds the produce lock.
func (x *Index) lookUpKeys(ids []model.DedupID, now int64) ([]int64, error) {
	k := x.keys
	if !k.complete {
		return nil, ErrNotLoaded
	}
	if x.expireKeys(now, k.Expire) < now-k.window.Load() { // the window has grown
		k.reset()
		return nil, ErrNotLoaded
	}
	offsets, err := k.Find(ids)
	if err != nil && !errors.Is(err, model.ErrLogClosed) {
		k.reset()
		return nil, ErrNotLoaded
	}
	if err == nil && x.Held != nil {
		err = x.Held(ids, offsets)
	}
	return offsets, err
}

// Replace records a commit that was not admitted, because its records take the place of earlier ones with the
// same idempotency keys. Their windows begin again. The caller holds the produce lock.
func (x *Index) Replace(first int64, recs []commitlog.Record, committed bool) {
	k := x.keys
	for i := 0; i < len(recs) && k.complete; i++ {
		switch r := &recs[i]; {
		case !r.DedupID.HasKey():
		case committed && (i%loadKeysBatch > 0 || k.MakeRoom() == nil):
			k.Put(r.DedupID, first+int64(i), r.CommittedAt)
		case committed:
			k.complete, k.next = false, first
		default:
			k.complete, k.next = false, x.log.HighWatermark()
		}
	}
}

// checkKeys reports whether a batch has idempotency keys. It rejects the batch if a key is known or is used by an
// earlier batch of the cycle.
func (c *Cycle) checkKeys(recs []model.Record) (keyed bool, err error) {
	var ids []model.DedupID
	for i := range recs {
		if id := recs[i].DedupID; id.HasKey() {
			ids = append(slices.Grow(ids, len(recs)-i), id)
		}
	}
	if ids == nil {
		return false, nil
	}
	offsets, err := c.x.lookUpKeys(ids, c.now)
	if err != nil {
		return false, err
	}
	c.nameKeys()
	for i, id := range ids {
		if _, inCycle := c.names[id.Name()]; inCycle || offsets[i] != model.NotStored {
			return false, model.ErrDuplicate
		}
	}
	return true, c.x.keys.MakeRoom()
}

// nameKeys brings names up to date. A cycle with one batch of keys never builds the set.
func (c *Cycle) nameKeys() {
	for _, recs := range c.keyed[c.named:] {
		if c.names == nil {
			c.names = make(map[model.DedupID]struct{}, 2*len(recs))
		}
		for i := range recs {
			c.names[recs[i].DedupID.Name()] = struct{}{}
		}
	}
	c.named = len(c.keyed)
}

// readKeys reads the missing keys from the log: most of them while commits
// continue, and the rest under the produce lock. Only one caller reads at a time.
// If it times out, the next caller continues where it stopped.
func (x *Index) readKeys(ctx context.Context) error {
	if err := x.reading.Acquire(ctx, 1); err != nil {
		return err
	}
	defer x.reading.Release(1)
	k, complete := x.keys, false
	if err := x.p.AfterCommits(ctx, func() error { complete = k.complete; return nil }); err != nil || complete {
		return err
	}
	cleared, err := x.p.KeysCleared()
	if err != nil {
		return err
	}
	since := x.expireKeys(x.clk.Now().UnixMilli(), k.Expire)
	k.next = max(k.next, x.log.Since(since))
	if err := x.readKeysToEnd(ctx, since, cleared); err != nil {
		return err
	}
	return x.p.AfterCommits(ctx, func() error {
		err := x.readKeysToEnd(ctx, since, cleared)
		k.complete = err == nil
		return err
	})
}

func (x *Index) readKeysToEnd(ctx context.Context, since int64, cleared KeysMark) (noRoom error) {
	k, added := x.keys, 0
	err := x.log.Walk(ctx, k.next, x.log.HighWatermark(), func(r *commitlog.Stored) bool {
		if r.DedupID.HasKey() && r.CommittedAt >= since && (r.Offset >= cleared.Offset || r.CommittedAt > cleared.At) {
			if added%loadKeysBatch == 0 {
				if noRoom = k.MakeRoom(); noRoom != nil {
					return false
				}
			}
			k.Put(r.DedupID, r.Offset, r.CommittedAt)
			added++
		}
		k.next = r.Offset + 1
		return true
	})
	if err != nil {
		return fmt.Errorf("read the idempotency keys of %s: %w", x.p.Key(), err)
	}
	return noRoom
}

// findKeys implements Find for idempotency keys.
func (x *Index) findKeys(ctx context.Context, ids []model.DedupID) (offsets []int64, err error) {
	look := func() (err error) {
		offsets, err = x.lookUpKeys(ids, x.clk.Now().UnixMilli())
		return err
	}
	for err = x.p.AfterCommits(ctx, look); errors.Is(err, ErrNotLoaded); err = x.p.AfterCommits(ctx, look) {
		if err = x.readKeys(ctx); err != nil {
			return nil, err
		}
	}
	return offsets, err
}

// ClearKeys forgets the idempotency keys of all committed records. It calls save between two commits, with the
// mark that Partition.KeysCleared must return from then on.
func (x *Index) ClearKeys(ctx context.Context, save func(KeysMark) error) error {
	if err := x.reading.Acquire(ctx, 1); err != nil {
		return err
	}
	defer x.reading.Release(1)
	return x.p.AfterCommits(ctx, func() error {
		mark := KeysMark{x.log.HighWatermark(), x.clk.Now().Add(clockSkewMax).UnixMilli()} // an earlier leader's clock may be ahead
		err := save(mark)
		if x.keys.reset(); err == nil {
			x.keys.next = mark.Offset
		}
		return err
	})
}

// KeysOnDisk reports whether the partition has so many keys that some are in scratch files. Reading them from the
// log again would take long. It does not block.
func (x *Index) KeysOnDisk() bool { return x.keys.spilled.Load() }
