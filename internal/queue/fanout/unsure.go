package fanout

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// unsure is what the cursor before this one may have copied behind the position that it left: it
// may have been killed, or have led the partition on a node whose last word did not get here. It
// copied slab after slab, so behind as many offsets as a slab can have, of which the child has
// none, there are no others.
type unsure struct {
	before int64       // it copied nothing that was committed later (Unix ms), unless a clock was set back:
	until  time.Time   // all is unsure for a while
	below  int64       // it copied nothing from this offset on
	found  atomic.Bool // the child has some of the slab that is being copied
}

// begin is for a cursor that begins at next.
func (u *unsure) begin(next int64, now time.Time) {
	u.before, u.until, u.below = now.Add(clockSkewMax).UnixMilli(), now.Add(unsureFor), next+slabRecordsMax
}

// of reports whether the child may have some of the records from next on.
func (u *unsure) of(next int64, stored []commitlog.Stored, now time.Time) bool {
	return next < u.below && (stored[0].CommittedAt < u.before || now.Before(u.until))
}

// copied notes that the child has all up to next.
func (u *unsure) copied(next int64) {
	if u.found.Swap(false) {
		u.below = next + slabRecordsMax
	}
}

// dropStored takes off a bucket what its partition has already.
func (c *cursor) dropStored(owner ingress.Owner, b *buckets, p int, since int64) error {
	ctx, cancel := context.WithTimeout(c.e.hard, commitTimeout)
	defer cancel()
	recs := b.of(p)
	sources := make([]model.Source, len(recs))
	for i := range recs {
		sources[i] = recs[i].Source
	}
	offsets, err := owner.Find(ctx, c.at.child, p, sources, since)
	if err != nil {
		return err
	}
	b.drop(p, func(i int) bool { return offsets[i] >= 0 })
	if len(b.of(p)) < len(recs) {
		c.unsure.found.Store(true)
	}
	return nil
}
