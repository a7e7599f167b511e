package partition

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
	keysMax   = 1 << 19          // about 16 MB; Dedup bounds the sum over all partitions
)

var errKeysUnread = errors.New("some idempotency keys of the last minutes have to be read from the log")

// keys holds the idempotency keys committed within keyWindow. The log is the source
// of truth: after the partition is opened or a commit fails, the next message with
// a key causes the log to be read. The produce lock guards complete and next; while
// complete is false, the holder of Partition.reading owns them.
type keys struct {
	keyTable
	complete bool  // the table has every key in the window
	next     int64 // if not complete, the first offset that has not been read
}

func newKeys(budget *Dedup) *keys {
	return &keys{keyTable: keyTable{budget: budget, seed: maphash.MakeSeed()}}
}

// checkNewKeys reports whether a batch has idempotency keys. It rejects the batch
// if a key is known or is used by an earlier batch of the same run, or else if
// there is no room for its keys. The caller holds the produce lock.
func (p *Partition) checkNewKeys(recs []model.Record, earlier map[model.Source]bool, now int64) (keyed bool, err error) {
	n := 0
	for i := range recs {
		s := recs[i].Source
		if !s.HasKey() {
			continue
		}
		if !p.keys.complete {
			return false, errKeysUnread
		}
		if n == 0 {
			p.keys.expire(now - keyWindow.Milliseconds())
		}
		if p.keys.find(s) != model.NotStored || earlier[s.Name()] {
			return false, model.ErrRepeated
		}
		n++
	}
	if n > 0 && !p.keys.fits(len(earlier)+n) {
		return false, model.ErrKeyBusy
	}
	return n > 0, nil
}

// addNames adds the idempotency keys of recs to names, in the form of Source.Name.
func addNames(names map[model.Source]bool, recs []model.Record) map[model.Source]bool {
	if names == nil {
		names = map[model.Source]bool{}
	}
	for i := range recs {
		if s := recs[i].Source; s.HasKey() {
			names[s.Name()] = true
		}
	}
	return names
}

// noteKeys adds the keys that a run committed to the table. If the commit failed,
// its records may still be stored, so the table is marked incomplete from the high
// watermark on. The caller holds the produce lock.
func (p *Partition) noteKeys(run []*batch, now int64) {
	for _, b := range run {
		if !b.keyed {
			continue
		}
		if b.err != nil {
			p.keys.complete, p.keys.next = false, p.log.HighWatermark()
			return
		}
		for i := range b.recs {
			if s := b.recs[i].Source; s.HasKey() {
				p.keys.add(s, b.first+int64(i), now)
			}
		}
	}
}

// readKeys reads the missing keys from the log: most of them while commits
// continue, and the rest under the produce lock. Only one caller reads at a time.
// If it times out, the next caller continues where it stopped.
func (p *Partition) readKeys(ctx context.Context) error {
	if err := p.reading.LockWithin(ctx); err != nil {
		return err
	}
	defer p.reading.Unlock()
	k, complete := p.keys, false
	if err := p.afterQueuedCommits(ctx, func() error { complete = k.complete; return nil }); err != nil || complete {
		return err
	}
	since := p.clk.Now().Add(-keyWindow).UnixMilli()
	read := func(end int64) error {
		full := false
		err := p.log.Walk(ctx, k.next, end, func(r *commitlog.Stored) bool {
			if r.Source.HasKey() && r.CommittedAt >= since {
				if full = !k.budget.mayLoadKeys(); full {
					return false
				}
				k.add(r.Source, r.Offset, r.CommittedAt)
			}
			k.next = r.Offset + 1
			return true
		})
		if err != nil {
			return fmt.Errorf("read the idempotency keys of %s: %w", p.key, err)
		}
		if full { // the keys stay incomplete, so no duplicate gets through
			return model.ErrKeyBusy
		}
		return nil
	}
	k.expire(since)
	k.next = max(k.next, p.log.Since(since))
	if err := read(p.log.HighWatermark()); err != nil {
		return err
	}
	return p.afterQueuedCommits(ctx, func() error {
		err := read(p.log.HighWatermark())
		k.complete = err == nil
		return err
	})
}

// findKeys implements Find for idempotency keys.
func (p *Partition) findKeys(ctx context.Context, sources []model.Source) (offsets []int64, err error) {
	offsets = make([]int64, len(sources))
	look := func() error {
		if !p.keys.complete {
			return errKeysUnread
		}
		for i, s := range sources {
			offsets[i] = p.keys.find(s)
		}
		return nil
	}
	for err = p.afterQueuedCommits(ctx, look); errors.Is(err, errKeysUnread); err = p.afterQueuedCommits(ctx, look) {
		if err = p.readKeys(ctx); err != nil {
			return nil, err
		}
	}
	return offsets, err
}
