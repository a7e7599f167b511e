package queue

import (
	"cmp"
	"context"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

// Consumer is an admitted consume, or an admitted replay of one message.
type Consumer struct {
	s      *Service
	by     request.Caller
	topic  string
	replay bool
	share  capShare
	capped bool // the cap has cut the last Poll short
}

// AdmitConsume checks the caller's grant and in-flight cap. With replay the read grant is enough, and
// Take is not allowed.
func (s *Service) AdmitConsume(by request.Caller, topic string, replay bool) (Consumer, error) {
	if err := by.MayConsume(topic); err != nil && (!replay || by.MayPeek(topic) != nil) {
		return Consumer{}, err
	}
	c := Consumer{s: s, by: by, topic: topic, replay: replay, share: capShare{cap: &s.consumeCap, id: by.LimitKey}}
	err := c.share.raise(1)
	return c, err
}

// Close returns the request's share of the cap.
func (c *Consumer) Close() { c.share.release() }

// Take leases messages of the admitted topic, whatever req.Topic says, and waits at most MaxWait. It
// returns no more than fit in the caller's cap, and at least one if there is any (LIM-8).
func (c *Consumer) Take(ctx context.Context, req model.ConsumeRequest) ([]model.Delivery, error) {
	req.Wait = min(req.Wait, c.s.MaxWait())
	return c.Poll(ctx, req)
}

// Poll is Take without the limit of MaxWait, for a front end whose protocol bounds the wait (SQS-111).
func (c *Consumer) Poll(ctx context.Context, req model.ConsumeRequest) ([]model.Delivery, error) {
	if c.replay {
		return nil, access.DeniedConsume
	}
	req.Topic = c.topic
	if req.Terms != (model.LeaseTerms{}) {
		if err := c.s.allowTerms(ctx, &req); err != nil {
			return nil, err
		}
	}
	got, err := c.s.opts.Router.Consume(ctx, req)
	if err != nil || len(got) == 0 {
		return nil, err
	}
	if err = ctx.Err(); err == nil && req.Wait > 0 {
		err = c.stillAllowed()
	}
	if err != nil {
		c.Release(ctx, got)
		return nil, err
	}
	n := c.share.extend(len(got))
	c.capped = n < len(got)
	c.Release(ctx, got[n:])
	return got[:n], nil
}

// stillAllowed checks the caller again, because the password or the grant may have been revoked during a wait.
func (c *Consumer) stillAllowed() error {
	caller, err := c.by.Reauthenticate()
	return cmp.Or(err, caller.MayConsume(c.topic))
}

// Ack applies the acks that come with a consume, and appends the outcome of each to errs. None of them keeps the
// consume from going on (C-30).
func (c *Consumer) Ack(ctx context.Context, errs []error, acks []model.Settlement) []error {
	settler, err := c.s.AdmitSettle(c.by, c.topic)
	if err == nil && len(acks) == 1 {
		err = settler.One(ctx, acks[0])
	} else if err == nil {
		var each []error
		if each, err = settler.Many(ctx, acks); err == nil {
			return append(errs, each...)
		}
	}
	for range acks {
		errs = append(errs, err)
	}
	return errs
}

// Release returns deliveries that did not reach the client. They are delivered again as if nobody had
// taken them.
func (c *Consumer) Release(ctx context.Context, ds []model.Delivery) {
	c.s.opts.Router.Release(ctx, c.topic, ds)
}

// ReadRequest names one stored message.
type ReadRequest struct {
	Partition int
	Offset    int64
	Since     *int64 // if set, the first message from this time on, in Unix milliseconds, instead of Offset
}

// Read replays one message, without a lease or a wait. It returns false at the end of the log.
func (c *Consumer) Read(ctx context.Context, req ReadRequest) (model.Message, bool, error) {
	if req.Since != nil && req.Partition >= 0 { // the router rejects any other partition
		view, err := c.s.topic(c.topic)
		if err != nil {
			return model.Message{}, false, err
		}
		found, err := c.s.opts.Router.Offsets(ctx, view, req.Partition, *req.Since)
		if err != nil {
			return model.Message{}, false, err
		}
		req.Offset = found.Offsets[0].Offset
	}
	return c.s.opts.Router.Read(ctx, c.topic, req.Partition, req.Offset)
}
