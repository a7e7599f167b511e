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

// ScanBytesMax bounds the keys and payloads one scan reserves; the record that crosses
// it is kept (CB-3).
const ScanBytesMax = 4 << 20

// avoidFor is how long consumers are served from other partitions after the disk of one
// failed.
const avoidFor = 30 * time.Second

// ConsumeRequest asks for records with a lease each.
type ConsumeRequest struct {
	Topic     string
	Partition int           // -1 = any this node owns
	Max       int           // 1 to 100
	Wait      time.Duration // how long to wait for the first record; 0 = not at all
}

// Check returns ErrInvalid for a request that is out of bounds.
func (r *ConsumeRequest) Check() error {
	if r.Max < 1 || r.Max > model.ScanMessagesMax || r.Partition < anyPartition {
		return fmt.Errorf("%w: consume of %d messages from partition %d", model.ErrInvalid, r.Max, r.Partition)
	}
	return nil
}

// Consume leases and returns up to Max records of this node's partitions; nil and no error
// mean that nothing became available within Wait, or that the node is stopping. When ctx
// ends, what was being handed over is given back and the context's error returned. Errors:
// those of Consumer.Take.
func (b *Broker) Consume(ctx context.Context, req ConsumeRequest) ([]model.Delivery, error) {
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

// Consumer is one consume in progress. Take looks at this node's partitions; Park puts the
// consumer into the topic's queue, and Wait ends when something came for it.
type Consumer struct {
	b      *Broker
	req    ConsumeRequest
	Until  time.Time // the end of its wait
	local  bool      // it is never referred to another owner
	budget partition.Budget
	got    []model.Delivery

	topic    *topic        // as Take found it
	seq      uint64        // of its wakes, before Take looked
	retry    time.Duration // until the first partition that was passed over is tried again; 0 = there is none
	front    bool          // it returns to its place in the queue
	waiter   *waiter       // from Park to the end of Wait
	referral *Referral     // what the last Wait ended with
}

// Consumer begins a consume of any partition that may be referred to other owners (Refer).
func (b *Broker) Consumer(req ConsumeRequest) Consumer {
	c := Consumer{b: b, req: req, budget: partition.Budget{Messages: req.Max, Bytes: ScanBytesMax}}
	if req.Wait > 0 {
		c.Until = b.opts.Clock.Now().Add(req.Wait)
	}
	return c
}

// Take leases what the partitions have now. Errors: ErrTopicNotFound, ErrInvalid for a
// partition out of range, ErrNotOwner for a pinned partition of another node,
// ErrUnavailable when a log kept closing, the context's, and for a partition asked for by
// number I/O errors.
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
			return c.got, err
		}
	}
	return nil, fmt.Errorf("%w: a log of %s keeps closing", model.ErrUnavailable, c.req.Topic)
}

// TopUp adds what the partitions have to a record that came from another owner (CB-6).
func (c *Consumer) TopUp(got []model.Delivery) []model.Delivery {
	c.got = got
	for i := range got {
		c.budget.Messages--
		c.budget.Bytes -= len(got[i].Key) + len(got[i].Payload)
	}
	c.topUp()
	return c.got
}

// topUp: what was delivered stands, whatever this meets.
func (c *Consumer) topUp() {
	if v := c.topic.view.Load(); v != nil && c.budget.Messages > 0 && c.budget.Bytes > 0 {
		_ = c.scan(c.topic, v)
	}
}

// scan is one pass over the local partitions, without waiting. It stays on a partition
// until that is dry, and opens closed ones only when it reaches them. One whose disk fails
// is passed over like an owner that is away; only who asked for it by number is told.
func (c *Consumer) scan(t *topic, v *model.TopicView) error {
	if c.req.Partition != anyPartition {
		return c.from(t, v, c.req.Partition)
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
		err := c.from(t, v, p)
		full := c.budget.Messages <= 0 || c.budget.Bytes <= 0
		t.slot(p).setDrained(!full)
		if errors.Is(err, model.ErrNotOwner) {
			continue // it has gone to another node since v
		}
		if err != nil && ofDisk(err) {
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

// avoid has consumers pass over a partition whose disk fails, until it is tried again.
func (c *Consumer) avoid(t *topic, p int, err error) {
	t.slot(p).avoid.Store(c.b.now() + int64(avoidFor))
	c.avoids(t, p)
	c.b.metrics.passedOver.Inc()
	c.b.logger.Error("cannot consume from partition; the others are served, this one is tried again",
		"topic", t.name, "partition", p, "again_in", avoidFor, "err", err)
}

// avoids reports whether a partition is passed over, and notes until when.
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

// ofDisk reports whether err is about the files of one partition, and not about the topic
// or the node.
func ofDisk(err error) bool {
	for _, is := range []error{
		model.ErrLogClosed, model.ErrNotOwner, model.ErrUnavailable, model.ErrShuttingDown, model.ErrTopicNotFound, model.ErrInvalid,
	} {
		if errors.Is(err, is) {
			return false
		}
	}
	return true
}

func (c *Consumer) from(t *topic, v *model.TopicView, p int) error {
	pt, err := c.b.get(t, v, p, false)
	if errors.Is(err, errNotOpened) {
		return nil
	}
	if err != nil {
		return err
	}
	c.got, err = pt.Take(c.got, &c.budget)
	return err
}

// Park puts the consumer into the queue of the topic that Take found dry.
func (c *Consumer) Park() {
	t := c.topic
	c.waiter = c.b.newWaiter(c.req.Partition, c.req.Max, !c.local)
	t.waiters.join(c.waiter, c.front)
	if t.seq.Load() != c.seq && t.waiters.leave(c.waiter) {
		// Something became available between Take and here, and the pump may have passed: it
		// sees nothing of a log that is closed again.
		c.waiter.again = true
		c.waiter.wake <- struct{}{}
		return
	}
	if c.b.released.Load() {
		t.waiters.close(false) // the entry may be younger than ReleaseWaiters
	}
}

// Wait ends with records, with again when the consumer is to look once more, after it has
// asked who it is referred to (Referral), or with nothing: its time is over, its client
// left, or the node stops.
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
	err = ctx.Err() // asked once: what was handed over has one end
	switch {
	case w.referral != nil:
		if err != nil || !c.b.opts.Clock.Now().Before(c.Until) {
			t.waiters.refer(w.referral) // no use for it any more: the next one's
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

// Referral is where Wait sent the consumer; nil = nowhere.
func (c *Consumer) Referral() *Referral { return c.referral }

// fetch reads what the pump reserved and tops it up.
func (c *Consumer) fetch(pt *partition.Partition, leases []lease.Lease) (got []model.Delivery, again bool, err error) {
	c.got, err = pt.Fetch(c.got, leases, &c.budget)
	if errors.Is(err, model.ErrLogClosed) || err == nil && len(c.got) == 0 {
		return nil, true, nil // closed, or no record could be read
	}
	if err == nil {
		c.topUp()
	}
	return c.got, false, err
}

// Read returns the record at an offset without a lease; false at or past the high
// watermark. Errors: as for Consume, and AgedOutError or ErrDamaged for a record that
// is gone.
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
