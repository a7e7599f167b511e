package httpapi

import "github.com/narad-mq/narad/internal/base/model"

// cancel serves DELETE /v1/topics/{topic}/messages.
func (a *API) cancel(c *call, be *Backends) error {
	var q [2]param
	if err := onceEach(c.query, []string{"idempotency_key", "key"}, q[:]); err != nil {
		return err
	}
	if err := be.Queue.Cancel(c.req.Context(), c.by(), c.topic, model.CancelRequest{IdempotencyKey: []byte(q[0].value), Key: []byte(q[1].value)}); err != nil {
		return err
	}
	c.empty(204)
	return nil
}
