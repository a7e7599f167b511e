package dedup

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Limits on the idempotency keys that a partition remembers.
const (
	keyWindow = 10 * time.Minute // counted from the commit
	keysMax   = 1 << 19          // about 16 MB; Budget bounds the sum over all partitions
)

// keys holds the idempotency keys committed within keyWindow. The log is the source
// of truth: after the partition is opened or a commit fails, the next message with
// a key causes the log to be read. The produce lock guards complete and next; while
// complete is false, the holder of Index.reading owns them.
type keys struct {
	keyTable
	complete bool  // the table has every key in the window
	next     int64 // if not complete, the first offset that has not been read
}

func newKeys(budget *Budget) *keys {
	return &keys{keyTable: keyTable{budget: budget, seed: maphash.MakeSeed()}}
}

// check reports whether a batch has idempotency keys. It rejects the batch
// if a key is known or is used by an earlier batch of the same cycle, or else if
// there is no room for its keys. The caller holds the produce lock.
func (k *keys) check(recs []model.Record, earlier map[model.DedupID]bool, now int64) (keyed bool, err error) {
	n := 0
	for i := range recs {
		s := recs[i].DedupID
		if !s.HasKey() {
			continue
		}
		if !k.complete {
			return false, ErrNotLoaded
		}
		if n == 0 {
			k.expire(now - keyWindow.Milliseconds())
		}
		if k.find(s) != model.NotStored || earlier[s.Name()] {
			return false, model.ErrDuplicate
		}
		n++
	}
	if n > 0 && !k.fits(len(earlier)+n) {
		return false, model.ErrKeyBusy
	}
	return n > 0, nil
}

// addNames adds the idempotency keys of recs to names, in the form of DedupID.Name.
func addNames(names map[model.DedupID]bool, recs []model.Record) map[model.DedupID]bool {
	if names == nil {
		names = map[model.DedupID]bool{}
	}
	for i := range recs {
		if s := recs[i].DedupID; s.HasKey() {
			names[s.Name()] = true
		}
	}
	return names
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
	since := x.clk.Now().Add(-keyWindow).UnixMilli()
	read := func(end int64) error {
		full := false
		err := x.log.Walk(ctx, k.next, end, func(r *commitlog.Stored) bool {
			if r.DedupID.HasKey() && r.CommittedAt >= since {
				if full = !k.budget.mayLoadKeys(); full {
					return false
				}
				k.add(r.DedupID, r.Offset, r.CommittedAt)
			}
			k.next = r.Offset + 1
			return true
		})
		if err != nil {
			return fmt.Errorf("read the idempotency keys of %s: %w", x.p.Key(), err)
		}
		if full { // the keys stay incomplete, so no duplicate gets through
			return model.ErrKeyBusy
		}
		return nil
	}
	k.expire(since)
	k.next = max(k.next, x.log.Since(since))
	if err := read(x.log.HighWatermark()); err != nil {
		return err
	}
	return x.p.AfterCommits(ctx, func() error {
		err := read(x.log.HighWatermark())
		k.complete = err == nil
		return err
	})
}

// findKeys implements Find for idempotency keys.
func (x *Index) findKeys(ctx context.Context, ids []model.DedupID) (offsets []int64, err error) {
	offsets = make([]int64, len(ids))
	look := func() error {
		if !x.keys.complete {
			return ErrNotLoaded
		}
		for i, s := range ids {
			offsets[i] = x.keys.find(s)
		}
		return nil
	}
	for err = x.p.AfterCommits(ctx, look); errors.Is(err, ErrNotLoaded); err = x.p.AfterCommits(ctx, look) {
		if err = x.readKeys(ctx); err != nil {
			return nil, err
		}
	}
	return offsets, err
}
