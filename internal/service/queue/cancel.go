package queue

import (
	"cmp"
	"context"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/request"
)

// Cancel keeps a message from ever being delivered, if it has not been yet. The caller is admitted like a
// producer.
func (s *Service) Cancel(ctx context.Context, by request.Caller, topic string, q model.CancelRequest) error {
	p, err := s.AdmitProduce(by, topic, false)
	if err != nil {
		return err
	}
	defer p.Close()
	view, err := s.topic(topic)
	if err != nil {
		return err
	}
	if err := cmp.Or(view.CheckLocal(), CheckIdempotencyKey(string(q.IdempotencyKey))); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, s.opts.Config.ChangeTimeout())
	defer cancel()
	if err := s.allowCancel(ctx, view, q); err != nil {
		return err
	}
	return s.opts.Router.Cancel(ctx, view, q)
}

// allowCancel returns nil once the cluster may store a cancellation. Raising the data format ends the chance to roll
// back, so it does that only for a message that can be cancelled.
func (s *Service) allowCancel(ctx context.Context, view *model.TopicView, q model.CancelRequest) error {
	if s.opts.Format != nil && s.opts.Format() < model.DataFormat3 {
		if err := s.opts.FormatHeldBack(model.DataFormat3); err != nil { // older releases lack the dry run too
			return err
		}
		q.DryRun = true
		if err := s.opts.Router.Cancel(ctx, view, q); err != nil {
			return err
		}
	}
	return s.requireFormat3(ctx)
}
