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

// Bounds of what a partition knows of idempotency keys.
const (
	keyWindow = 10 * time.Minute // from the commit on
	keysMax   = 1 << 19          // about 16 MB; Dedup bounds the sum over all partitions
)

var errKeysUnread = errors.New("some idempotency keys of the last minutes have to be read from the log")

// keys are the messages of the last minutes that came with an idempotency key. The log says what they
// are. It is read when the next such message comes, after the partition was opened or a commit failed.
// The fields below the table are guarded by the produce lock; while the keys are not complete, by who reads.
type keys struct {
	keyTable
	complete bool  // they are all there are
	next     int64 // else those from here on are missing
}

func newKeys(budget *Dedup) *keys {
	return &keys{keyTable: keyTable{budget: budget, seed: maphash.MakeSeed()}}
}

// newKeysOf reports whether records of a batch have keys. It rejects a batch with a key that is known or that
// an earlier batch of the same run has, and then one whose keys there is no room for. Caller holds the produce lock.
func (p *Partition) newKeysOf(recs []model.Record, earlier map[model.Source]bool, now int64) (keyed bool, err error) {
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

// addNames adds the names of a batch's records that have a key.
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

// noteKeys notes the keys that a run committed. If it failed, only the log knows what is stored from
// where it was on. Caller holds the produce lock.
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

// readKeys reads the keys that are missing: most of them while commits go on, and the rest between two.
// One caller reads at a time. What it has read when its time is over the next one need not read again.
func (p *Partition) readKeys(ctx context.Context) error {
	if err := p.reading.LockWithin(ctx); err != nil {
		return err
	}
	defer p.reading.Unlock()
	k, complete := p.keys, false
	if err := p.settled(ctx, func() error { complete = k.complete; return nil }); err != nil || complete {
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
	return p.settled(ctx, func() error {
		err := read(p.log.HighWatermark())
		k.complete = err == nil
		return err
	})
}

// findKeys is Find for sources that stand for idempotency keys.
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
	for err = p.settled(ctx, look); errors.Is(err, errKeysUnread); err = p.settled(ctx, look) {
		if err = p.readKeys(ctx); err != nil {
			return nil, err
		}
	}
	return offsets, err
}
