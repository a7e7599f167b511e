package fanout

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/commitlog"
	"github.com/narad-mq/narad/internal/ingress"
	"github.com/narad-mq/narad/internal/model"
	"github.com/narad-mq/narad/internal/peer"
)

// ship returns once every record is committed to the child. What fails is kept in memory,
// copied off the parent's log so that a long outage does not pin its read buffers, and
// tried again alone, for as long as the link and the ownership stand. No record goes to a
// sibling of the partition it belongs to. After an error buf holds what is not committed.
func (c *cursor) ship(ctx context.Context, buf *slabBuffer, stored []commitlog.Stored) error {
	buf.recs, buf.offsets = buf.recs[:0], buf.offsets[:0]
	size, next := 0, c.next.Load()
	since, again := stored[0].CommittedAt+c.link.delayMS, c.unsure.of(next, stored, c.e.opts.Clock.Now())
	for i := range stored {
		s := &stored[i]
		if c.copied.has(s.Offset - next) {
			continue
		}
		size += len(s.Payload)
		// No AcceptedAt: nobody was promised a copy, so its owner may refuse it for want of room.
		buf.recs = append(buf.recs, model.Record{Key: s.Key, Payload: s.Payload, Incarnation: c.link.childID, Source: c.link.source(c.at.partition, s.Offset, s.CommittedAt)})
		buf.offsets = append(buf.offsets, s.Offset)
	}
	if len(buf.recs) == 0 {
		return nil
	}
	c.e.metrics.batchRecords.Observe(float64(len(buf.recs)))
	c.e.metrics.batchBytes.Observe(float64(size))
	for round := 0; ; round++ {
		rule, err := c.target()
		if err != nil {
			return err
		}
		buf.buckets.sort(buf.recs, buf.offsets, rule.count, rule.of)
		failed, err := c.commitAll(ctx, &buf.buckets, rule.count, try{since, again || round > 0})
		if len(failed) == 0 {
			return nil
		}
		buf.keep(failed, round == 0)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		c.warn("fanout: child batch commit failed", err, "partitions", failed)
		if !clock.Sleep(ctx, c.e.opts.Clock, retryBackoff) {
			return ctx.Err()
		}
	}
}

// target checks that the link of this cursor's epoch and the ownership still stand, and
// how the child's partitions are dealt now.
func (c *cursor) target() (*placement, error) {
	parent, ok := c.e.opts.Replica.Topic(c.at.parent)
	if !ok || parent.OwnerOf(c.at.partition) != c.e.opts.Node {
		return nil, errGone
	}
	child, ok := c.e.opts.Replica.Topic(c.at.child)
	if !ok || !c.link.same(parent, child) || child.Partitions < 1 && child.Remote == nil {
		return nil, errGone
	}
	return &placement{
		count: child.Partitions, keepsIndex: child.Partitions == parent.Partitions,
		parent: c.at.partition,
	}, nil
}

// try is one of several to commit a slab.
type try struct {
	since int64 // nothing of the slab was committed before (Unix ms)
	again bool  // an earlier try may have committed some of it
}

// commitAll commits the buckets, commitsInFlight at once, and returns the partitions
// that failed, ascending, and one of the reasons.
func (c *cursor) commitAll(ctx context.Context, b *buckets, count int, t try) (failed []int, why error) {
	var mu sync.Mutex // guards failed and why
	one := func(p int) {
		if err := c.commit(ctx, b, p, t); err != nil {
			mu.Lock()
			defer mu.Unlock()
			failed, why = append(failed, p), err
		}
	}
	var filled []int
	for p := range count {
		if len(b.of(p)) > 0 {
			filled = append(filled, p)
		}
	}
	var group sync.WaitGroup
	slots := make(chan struct{}, commitsInFlight)
	for _, p := range filled[:len(filled)-1] {
		slots <- struct{}{}
		group.Go(func() { one(p); <-slots })
	}
	one(filled[len(filled)-1]) // a slab for one partition needs no goroutine
	group.Wait()
	slices.Sort(failed)
	return failed, why
}

// commit stores one bucket, with quick tries, and leaves in it what the last did not. A
// stop ends the waits but not a commit that was begun: its outcome decides whether the
// records are copied again.
func (c *cursor) commit(ctx context.Context, b *buckets, p int, t try) (err error) {
	for n := range quickTries {
		if n > 0 && !clock.Sleep(ctx, c.e.opts.Clock, quickRetryFirst<<(n-1)) {
			return err
		}
		var owner ingress.Owner
		if owner, err = c.owner(p); err == nil && (t.again || n > 0) {
			err = c.dropStored(owner, b, p, t.since)
		}
		if err == nil {
			recs := b.of(p)
			var left []model.Record
			left, err = c.commitRuns(owner, p, recs)
			b.committed(p, len(left))
			c.link.counts.committed.Add(float64(len(recs) - len(left)))
		}
		if err == nil {
			return nil
		}
		err = fmt.Errorf("commit to %s/%d: %w", c.at.child, p, err)
		_, _, _ = c.look() // the lag grows while the child is stalled
	}
	return err
}

// owner is who takes copies for a partition of the child.
func (c *cursor) owner(p int) (ingress.Owner, error) {
	owner, node, alive, err := c.e.opts.Placement.Owner(c.at.child, p)
	if err == nil && !alive {
		err = fmt.Errorf("%w: %q", model.ErrOwnerDown, node)
	}
	return owner, err
}

// commitRuns commits as much at a time as one request to another node carries, and
// returns what is left after a failure.
func (c *cursor) commitRuns(owner ingress.Owner, p int, recs []model.Record) (left []model.Record, err error) {
	for len(recs) > 0 {
		n := runLength(recs)
		if err := c.commitOnce(owner, p, recs[:n]); err != nil {
			return recs, err
		}
		recs = recs[n:]
	}
	return nil, nil
}

// runLength is how many of the records fit into one commit; at least one.
func runLength(recs []model.Record) int {
	size := 0
	for i := range recs {
		size += peer.CommitSize(&recs[i])
		if i > 0 && (size > peer.CommitBytesMax || i == commitRecordsMax) {
			return i
		}
	}
	return len(recs)
}

func (c *cursor) commitOnce(owner ingress.Owner, p int, recs []model.Record) error {
	ctx, cancel := context.WithTimeout(c.e.hard, commitTimeout)
	defer cancel()
	_, err := owner.Commit(ctx, c.at.child, p, recs)
	return err
}

// keep leaves in the buffer what the failed partitions did not take, in their order, and
// takes it off the parent's log when it is on that still.
func (b *slabBuffer) keep(failed []int, onLog bool) {
	kept := 0
	for _, p := range failed {
		for i, r := range b.buckets.of(p) {
			if onLog {
				r.Key, r.Payload = slices.Clone(r.Key), slices.Clone(r.Payload)
			}
			b.recs[kept], b.offsets[kept] = r, b.buckets.offsets[b.buckets.starts[p]+i]
			kept++
		}
	}
	clear(b.stored)
	clear(b.recs[kept:])
	b.recs, b.offsets = b.recs[:kept], b.offsets[:kept]
	b.buckets.clear()
}

// note keeps in mind what the child has of a slab that ends at end, all but the offsets in
// left, for the file.
func (c *cursor) note(left []int64, end int64) {
	next, had := c.next.Load(), c.copied
	for i := range left {
		left[i] -= next
	}
	c.copied = had.except(left, end-next)
	c.unsaved = c.copied != had
}
