package router

import (
	"context"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/broker"
)

// consumeAndAwaitDeadLetters is consumeAny for leases with the mark model.DiesLate. It returns once the messages
// that died meanwhile are in the dead-letter topic (SQS-77). On an ordered topic their successors are available
// only then, so a consume that found nothing and does not wait looks again.
func (r *Router) consumeAndAwaitDeadLetters(ctx context.Context, to *route, req model.ConsumeRequest) ([]model.Delivery, error) {
	for until := r.now() + int64(broker.DeadLetterWaitMax); ; {
		began, deaths := r.now(), r.Local.Deaths(req.Topic)
		got, err := r.consumeAny(ctx, to, req)
		if err != nil {
			return got, err
		}
		died := r.Local.Deaths(req.Topic) != deaths
		if died {
			r.Local.AwaitDeadLetters(ctx, req.Topic)
		}
		died = r.awaitRemoteDeadLetters(ctx, req.Topic, began) || died
		if !died || len(got) > 0 || req.Wait > 0 || !to.view.Ordered() || r.now() >= until {
			return got, nil
		}
	}
}

// noteDeaths records that a leader has just reported dying messages.
func (r *Router) noteDeaths(topic string, leader Target) {
	if view, err := r.Table.topic(topic); err == nil {
		r.Table.route(view).deaths.Store(leader, r.now())
	}
}

// awaitRemoteDeadLetters waits for each leader that has reported dying messages since a time, and reports
// whether there was any.
func (r *Router) awaitRemoteDeadLetters(ctx context.Context, topic string, since int64) (awaited bool) {
	view, err := r.Table.topic(topic)
	if err != nil {
		return false
	}
	to := r.Table.route(view)
	for _, o := range to.others {
		if at, ok := to.deaths.Load(o); ok && at.(int64) >= since {
			// After an error the letters arrive later, and the messages in hand must still be delivered.
			awaited = r.Peers.AwaitDeadLetters(ctx, o.Addr, topic, broker.DeadLetterWaitMax) == nil || awaited
		}
	}
	return awaited
}
