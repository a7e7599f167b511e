package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// ScanBytesMax limits the key and payload bytes that one scan reserves. The record
// that crosses the limit is still delivered (CB-3).
const ScanBytesMax = 4 << 20

// avoidFor is how long consumers skip a partition after a disk error.
const avoidFor = 30 * time.Second

// Consume leases and returns up to Max records from this node's partitions. No
// records and no error mean that nothing became available within Wait, or that the
// node is stopping. If ctx ends, reserved records are released and the context's
// error is returned. Other errors are those of Consumer.Take.
func (b *Broker) Consume(ctx context.Context, req model.ConsumeRequest) ([]model.Delivery, error) {
	c := b.Consumer(req)
	c.local = true
	for {
		got, err := c.Take(ctx)
		if err != nil || len(got) > 0 || req.Wait <= 0 {
			return got, err
		}
		c.Park()
		got, again, err := c.Wait(ctx)
		if !again {
			return got, err
		}
	}
}

// Consumer is one consume request in progress. Take scans this node's partitions,
// Park adds the consumer to the topic's wait queue, and Wait blocks until the
// consumer is woken.
type Consumer struct {
	b      *Broker
	req    model.ConsumeRequest
	Until  time.Time // the deadline of the wait
	local  bool      // never referred to another partition leader
	budget partition.Budget
	got    []model.Delivery

	topic    *topic        // the entry that Take looked up
	seq      uint64        // the topic's wake sequence before Take scanned
	retry    time.Duration // time until the first skipped partition is retried; 0 = none was skipped
	front    bool          // has waited before, so it parks at the front of the queue
	waiter   *waiter       // set from Park until Wait returns
	referral *Referral     // the result of the last Wait
}

// Consumer starts a consume that may be referred to other partition leaders (see
// Refer).
func (b *Broker) Consumer(req model.ConsumeRequest) Consumer {
	c := Consumer{b: b, req: req, budget: partition.Budget{Messages: req.Max, Bytes: ScanBytesMax, Terms: req.Terms}}
	if req.Wait > 0 {
		c.Until = b.opts.Clock.Now().Add(req.Wait)
	}
	return c
}

// Take leases the records that are available now. It returns ErrTopicNotFound,
// ErrInvalid for a partition out of range, ErrNotOwner for a pinned partition that
// another node leads, ErrUnavailable if a log keeps closing, or the context's
// error. I/O errors are returned only for a pinned partition.
func (c *Consumer) Take(ctx context.Context) ([]model.Delivery, error) {
	if err := c.req.Check(); err != nil {
		return nil, err
	}
	for range resolveTriesMax {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		t, v, err := c.b.lookup(c.req.Topic)
		if err != nil {
			return nil, err
		}
		c.topic, c.seq = t, t.seq.Load()
		if err = c.scan(t, v); !errors.Is(err, model.ErrLogClosed) {
			if len(c.got) == 0 {
				t.noteRanDry()
			}
			return c.got, err
		}
	}
	return nil, fmt.Errorf("%w: a log of %s keeps closing", model.ErrUnavailable, c.req.Topic)
}

// TopUp fills the rest of the batch from local partitions after records were
// received from another node (CB-6).
func (c *Consumer) TopUp(got []model.Delivery) []model.Delivery {
	c.got = got
	for i := range got {
		c.budget.Messages--
		c.budget.Bytes -= got[i].Size()
	}
	c.topUp()
	return c.got
}

// topUp ignores errors, because the records that are already leased must still be
// delivered.
func (c *Consumer) topUp() {
	if v := c.topic.view.Load(); v != nil && c.budget.Messages > 0 && c.budget.Bytes > 0 {
		_ = c.scan(c.topic, v)
	}
}

// scan makes one pass over the local partitions without waiting. It empties each
// partition before moving to the next, and opens a closed partition only on
// reaching it. A partition with a disk error is skipped, like one whose leader is
// down. Only a consumer pinned to that partition gets the error.
func (c *Consumer) scan(t *topic, v *model.TopicView) error {
	if c.req.Partition != anyPartition {
		return c.takeFrom(t, v, c.req.Partition)
	}
	c.retry = 0
	n := len(v.Owners)
	order := t.rotate.begin(c.budget.Messages)
	for i := range n {
		p := order.visit(i, n)
		if v.Owners[p] != c.b.opts.Node {
			continue
		}
		if c.avoids(t, p) {
			continue
		}
		err := c.takeFrom(t, v, p)
		full := c.budget.Messages <= 0 || c.budget.Bytes <= 0
		t.slot(p).setDrained(!full)
		if errors.Is(err, model.ErrNotOwner) {
			continue // leadership has moved since v was read
		}
		if err != nil && isDiskError(err) {
			c.avoid(t, p, err)
			continue
		}
		if err != nil {
			if len(c.got) > 0 {
				return nil
			}
			return err
		}
		if full {
			return nil
		}
	}
	return nil
}

// avoid makes consumers skip a partition for avoidFor after a disk error.
func (c *Consumer) avoid(t *topic, p int, err error) {
	t.slot(p).avoid.Store(c.b.now() + int64(avoidFor))
	c.avoids(t, p)
	c.b.metrics.passedOver.Inc()
	c.b.logger.Error("cannot consume from partition; serving the other partitions and retrying this one",
		"topic", t.name, "partition", p, "again_in", avoidFor, "err", err)
}

// avoids reports whether partition p is being skipped, and updates c.retry.
func (c *Consumer) avoids(t *topic, p int) bool {
	until := t.slot(p).avoid.Load()
	if until == 0 {
		return false // the usual case needs no clock
	}
	left := time.Duration(until - c.b.now())
	if left > 0 && (c.retry == 0 || left < c.retry) {
		c.retry = left
	}
	return left > 0
}

// isDiskError reports whether err concerns the files of one partition rather than
// the topic or the node.
func isDiskError(err error) bool {
	for _, is := range []error{
		model.ErrLogClosed, model.ErrNotOwner, model.ErrUnavailable, model.ErrShuttingDown, model.ErrTopicNotFound, model.ErrInvalid,
	} {
		if errors.Is(err, is) {
			return false
		}
	}
	return true
}

func (c *Consumer) takeFrom(t *topic, v *model.TopicView, p int) error {
	pt, err := c.b.get(t, v, p, false)
	if errors.Is(err, errNotOpened) {
		return nil
	}
	if err != nil || v.Paused { // opened all the same, so that the pump finds its records after a resume
		return err
	}
	c.got, err = pt.Take(c.got, &c.budget)
	return err
}

// Park adds the consumer to the topic's wait queue after Take found no records.
func (c *Consumer) Park() {
	t := c.topic
	c.waiter = c.b.newWaiter(c.req.Partition, c.req.Max, !c.local)
	c.waiter.terms = c.req.Terms
	t.waiters.join(c.waiter, c.front)
	if t.seq.Load() != c.seq && t.waiters.leave(c.waiter) {
		// Records may have become available since Take, and the pump may have missed
		// them: it cannot see a log that has been closed again.
		c.waiter.again = true
		c.waiter.wake <- struct{}{}
		return
	}
	if c.b.released.Load() {
		t.waiters.close(false) // the entry may have been created after ReleaseWaiters ran
	}
}

// Wait blocks until one of three outcomes. It returns records; or again, which
// tells the caller to follow Referral, if there is one, and call Take again; or
// neither, when the wait timed out, the client left or the node is stopping.
func (c *Consumer) Wait(ctx context.Context) (got []model.Delivery, again bool, err error) {
	w, t := c.waiter, c.topic
	until := c.Until
	if retry := c.b.opts.Clock.Now().Add(c.retry); c.retry > 0 && retry.Before(until) {
		until = retry
	}
	timer := clock.TimerAt(c.b.opts.Clock, until)
	defer timer.Stop()
	defer c.b.freeWaiter(w)
	c.waiter, c.referral, c.front = nil, nil, true
	select {
	case <-w.wake:
	case <-timer.C():
		if t.waiters.leave(w) {
			return nil, c.b.opts.Clock.Now().Before(c.Until), nil
		}
		<-w.wake
	case <-ctx.Done():
		if !t.waiters.leave(w) {
			<-w.wake
		}
	}
	err = ctx.Err() // read once, so that reservations are either delivered or released
	switch {
	case w.referral != nil:
		if err != nil || !c.b.opts.Clock.Now().Before(c.Until) {
			t.waiters.refer(w.referral) // too late for this consumer; pass the referral to the next
			return nil, false, err
		}
		c.referral = w.referral
		return nil, true, nil
	case w.part != nil && err != nil:
		w.part.Unreserve(w.leases)
		return nil, false, err
	case w.part != nil:
		return c.fetch(w.part, w.leases)
	}
	return nil, err == nil && w.again, err
}

// Referral returns the referral that ended the last Wait, or nil.
func (c *Consumer) Referral() *Referral { return c.referral }

// fetch reads the records that the pump reserved and fills the rest of the batch.
func (c *Consumer) fetch(pt *partition.Partition, leases []lease.Lease) (got []model.Delivery, again bool, err error) {
	c.topic.noteRanDry()
	c.got, err = pt.Fetch(c.got, leases, &c.budget)
	if errors.Is(err, model.ErrLogClosed) || err == nil && len(c.got) == 0 {
		return nil, true, nil // closed, or no record could be read
	}
	if err == nil && !c.budget.Fleeting() {
		c.topUp()
	}
	return c.got, false, err
}

// Read returns the record at an offset without leasing it; ok is false at or past
// the high watermark. Errors are those of Consume, and AgedOutError or ErrDamaged
// for a record that is gone.
func (b *Broker) Read(ctx context.Context, name string, p int, offset int64) (m model.Message, ok bool, err error) {
	if offset < 0 {
		return m, false, fmt.Errorf("%w: offset %d", model.ErrInvalid, offset)
	}
	for range resolveTriesMax {
		if err := ctx.Err(); err != nil {
			return m, false, err
		}
		t, v, err := b.lookup(name)
		if err != nil {
			return m, false, err
		}
		pt, err := b.get(t, v, p, false)
		if errors.Is(err, errNotOpened) {
			return m, false, nil
		}
		if err == nil {
			m, ok, err = pt.Read(offset)
		}
		if !errors.Is(err, model.ErrLogClosed) {
			return m, ok, err
		}
	}
	return m, false, fmt.Errorf("%w: log of %s/%d keeps closing", model.ErrUnavailable, name, p)
}
