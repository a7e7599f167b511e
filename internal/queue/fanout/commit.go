package fanout

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
)

// retry is what a cursor remembers of a batch that the child accepted only in part or not at all. It keeps no records.
// The next attempt reads them again, so a stalled child holds no memory.
type retry struct {
	end      int64 // end offset of the batch; the child may have any record before it
	failures int   // consecutive failed attempts at this position
	partial  bool  // cursor.copied has offsets that the file lacks; they are saved when the cursor ends
}

// backoff is the wait before the next attempt (FO-19).
func (r *retry) backoff() time.Duration {
	if r.failures < quickTries {
		return time.Duration(r.failures) * quickRetryFirst
	}
	return retryBackoff
}

// localDemand is the batch that a cursor of a local child wants to read at next.
func (c *cursor) localDemand(next int64) demand {
	d := demand{records: c.e.opts.MaxBatchRecords, bytes: c.e.opts.MaxBatchBytes, commits: 1, retry: c.retry.failures > 0}
	if next < c.retry.end {
		d.records = min(d.records, int(c.retry.end-next))
	}
	if child, ok := c.e.opts.Replica.Topic(c.at.child); ok {
		d.commits = min(child.Partitions, commitsInFlight)
	}
	return d
}

// commitBatch makes one attempt to commit the records of a batch that the child lacks, and reports whether the child
// now has all of them. Records are never rerouted to another partition. An error ends the cursor.
func (c *cursor) commitBatch(b *batch) (committed bool, err error) {
	buf, stored, next := b.buf, b.slab.Records, c.next.Load()
	if len(stored) == 0 {
		return true, nil
	}
	if c.link.delayMS > 0 {
		c.head.Store(stored[0].CommittedAt) // overdue until it is committed
	}
	rule, err := c.target()
	if err != nil {
		return false, err
	}
	buf.recs, buf.offsets = slices.Grow(buf.recs[:0], len(stored)), slices.Grow(buf.offsets[:0], len(stored))
	size := 0
	for i := range stored {
		s := &stored[i]
		if c.copied.has(s.Offset - next) {
			continue
		}
		size += len(s.Payload)
		// AcceptedAt is unset because no producer was promised this copy, so the child's leader may reject it when its
		// disk is nearly full.
		buf.recs = append(buf.recs, model.Record{Content: c.link.copyOf(s.Content, s.CommittedAt), Incarnation: c.link.childID, DedupID: c.link.source(c.at.partition, s.Offset, s.CommittedAt)})
		buf.offsets = append(buf.offsets, s.Offset)
	}
	if len(buf.recs) > 0 {
		again := next < c.retry.end
		if !again {
			c.e.metrics.batchRecords.Observe(float64(len(buf.recs)))
			c.e.metrics.batchBytes.Observe(float64(size))
		}
		buf.buckets.sort(buf.recs, buf.offsets, rule.count, rule.of)
		var since int64
		if again || c.duplicates.covers(next, stored, c.e.opts.Clock.Now()) {
			since = max(stored[0].CommittedAt+c.link.delayMS, 1) // no record of the batch was copied before it was due
		}
		filled := buf.buckets.filled()
		b.grant.limitCommits(len(filled))
		if failed, err := c.commitAll(&buf.buckets, filled, since); len(failed) > 0 {
			c.noteFailure(&buf.buckets, failed, b.slab.Next, err)
			return false, nil
		}
	}
	c.duplicates.copied(b.slab.Next)
	return true, nil
}

// target checks that the link of this cursor's epoch still exists and that this node still leads the partition. It
// returns the current rule for choosing child partitions.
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

// commitAll commits the non-empty buckets, commitsInFlight at a time. It returns the partitions that failed, in
// ascending order, and one of their errors. since is model.Batch.Since.
func (c *cursor) commitAll(b *buckets, filled []int, since int64) (failed []int, why error) {
	var mu sync.Mutex // guards failed and why
	one := func(p int) {
		if err := c.commit(b, p, since); err != nil {
			mu.Lock()
			defer mu.Unlock()
			failed, why = append(failed, p), err
		}
	}
	var group sync.WaitGroup
	slots := make(chan struct{}, commitsInFlight)
	for _, p := range filled[:len(filled)-1] {
		slots <- struct{}{}
		group.Go(func() { one(p); <-slots })
	}
	one(filled[len(filled)-1]) // a batch for one partition needs no goroutine
	group.Wait()
	slices.Sort(failed)
	return failed, why
}

// commit commits one bucket, and leaves the uncommitted records in it. Stopping the cursor does not cancel a commit in
// flight, because its outcome decides whether the records are copied again.
func (c *cursor) commit(b *buckets, p int, since int64) error {
	ctx, cancel := context.WithTimeout(c.e.hard, commitTimeout)
	defer cancel()
	key := model.PartitionKey{Topic: c.at.child, Partition: p}
	receipt, err := commit.Client{Placement: c.e.opts.Placement}.Try(ctx, model.Batch{PartitionKey: key, Records: b.of(p), Since: since})
	stored := receipt.Count
	for _, r := range receipt.Results {
		if r.Outcome == model.Duplicate {
			stored--
			c.duplicates.found.Store(true)
		}
	}
	b.committed(p, receipt.Count)
	c.link.counts.committed.Add(float64(stored))
	if err != nil {
		return fmt.Errorf("commit to %s: %w", key, err)
	}
	return nil
}

// noteFailure records which part of a batch ending at end is in the child: everything except the records left in the
// buckets of the failed partitions.
func (c *cursor) noteFailure(b *buckets, failed []int, end int64, why error) {
	next, had := c.next.Load(), c.copied
	var left []int64
	for _, p := range failed {
		for _, offset := range b.offsets[b.starts[p]:b.ends[p]] {
			left = append(left, offset-next)
		}
	}
	c.copied = had.except(left, end-next)
	c.retry = retry{end: max(c.retry.end, end), failures: c.retry.failures + 1, partial: c.retry.partial || c.copied != had}
	if c.retry.failures >= quickTries {
		c.warn("fanout: child batch commit failed", why, "partitions", failed)
	}
}
