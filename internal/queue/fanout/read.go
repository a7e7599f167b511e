package fanout

import (
	"context"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// batchBuffer is the working memory of a busy cursor. Idle cursors hold none.
type batchBuffer struct {
	stored  []commitlog.Stored
	recs    []model.Record // the records that the child does not have yet
	offsets []int64        // parent offsets of recs
	buckets buckets
}

// batch holds the records that a cursor has read, and the memory grant for them.
type batch struct {
	e      *Engine
	grant  *grant
	buf    *batchBuffer
	pooled bool // buf is from Engine.buffers
	slab   commitlog.Slab
}

// release gives the memory back, and returns the read result without its records.
func (b *batch) release() commitlog.Slab {
	if buf := b.buf; b.pooled {
		clear(buf.stored[:cap(buf.stored)])
		clear(buf.recs[:cap(buf.recs)])
		buf.buckets.clear()
		b.e.buffers.Put(buf)
	}
	b.buf, b.slab.Records = nil, nil
	b.grant.release()
	return b.slab
}

// read returns one batch starting at next, which the caller must release, or nil if the cursor was not admitted. With a
// backlog, the batch is full at once. At the end of the log the cursor lingers once, without holding memory, so that
// light traffic is still copied promptly and heavy traffic in large commits.
func (c *cursor) read(ctx context.Context, a *admission, next int64, d demand) (*batch, error) {
	o := &c.e.opts
	began := o.Clock.Now()
	b, err := c.readNow(ctx, a, next, d)
	if b == nil || d.retry || o.Clock.Now().Sub(began) >= o.Linger || !c.lingers(b) {
		return b, err
	}
	b.release()
	if !clock.Sleep(ctx, o.Clock, o.Linger) {
		return nil, nil
	}
	return c.readNow(ctx, a, next, d)
}

// readNow is read without the linger.
func (c *cursor) readNow(ctx context.Context, a *admission, next int64, d demand) (*batch, error) {
	c.setBusy(false)
	g := a.admit(ctx, c.link.epoch, d)
	c.setBusy(true)
	if g == nil {
		return nil, nil
	}
	b := &batch{e: c.e, grant: g, pooled: !g.reduced && c.high.Load()-next >= pooledRecordsMin}
	if b.pooled {
		b.buf = c.e.buffers.Get().(*batchBuffer)
	} else {
		b.buf = new(batchBuffer)
	}
	lim := commitlog.SlabLimit{MaxRecords: g.records, MaxBytes: g.bytes, MaxCommittedAt: gateAt(c.e.nowMS(), c.link.delayMS)}
	var err error
	if b.slab, err = c.e.opts.Parents.Slab(c.at.parent, c.link.parentID, c.at.partition, b.buf.stored[:0], next, lim); err != nil {
		b.release()
		return nil, err
	}
	b.buf.stored = b.slab.Records
	g.setMemory(batchMemory(max(len(b.slab.Records), cap(b.buf.recs)), b.size()))
	return b, nil
}

// size is the bytes of the batch's keys and payloads.
func (b *batch) size() (n int) {
	for i := range b.slab.Records {
		n += b.slab.Records[i].Size()
	}
	return n
}

// lingers reports whether waiting may fill a batch: it has room, and ends at the end of the log or at
// a record that is about to be due.
func (c *cursor) lingers(b *batch) bool {
	s := b.slab
	if len(s.Records) == 0 || len(s.Records) >= b.grant.records || b.size() >= b.grant.bytes {
		return false
	}
	if s.Gated != 0 {
		return dueIn(c.e.nowMS(), s.Gated, c.link.delayMS) <= c.e.opts.Linger
	}
	high, _, err := c.e.opts.Parents.Tail(c.at.parent, c.link.parentID, c.at.partition)
	return err == nil && s.Next >= high
}
