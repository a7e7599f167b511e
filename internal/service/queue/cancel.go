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
	if err := s.requireFormat3(ctx); err != nil {
		return err
	}
	return s.opts.Router.Cancel(ctx, view, q)
}
