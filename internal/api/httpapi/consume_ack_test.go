package httpapi

import (
	"context"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
)

// slowAcks is a router whose acks take time. It reports the wait of each consume.
type slowAcks struct {
	*fake
	takes time.Duration
	waits chan time.Duration
}

func (r slowAcks) Settle(ctx context.Context, _ string, _ model.Settlement) error {
	clock.Sleep(ctx, clock.Real(), r.takes)
	return model.ErrAckUnanswered
}

func (r slowAcks) Consume(_ context.Context, req model.ConsumeRequest) ([]model.Delivery, error) {
	r.waits <- req.Wait
	return nil, nil
}

// http.write_timeout need only exceed the longest wait, so acks on top of that could cost the response.
func TestC29AcksCountAgainstTheLongestWait(t *testing.T) {
	t.Parallel()
	s, r := serve(t, nil), slowAcks{&fake{}, 20 * time.Millisecond, make(chan time.Duration, 1)}
	s.open(parts{Backends: Backends{Queue: queue.New(queue.Options{Config: s.cfg, Directory: r.fake, Router: r, Clock: clock.Real()})}})
	most := s.cfg.LongestWait()
	for _, wait := range []time.Duration{most, 2 * most} {
		s.do(t, "GET", "/v1/topics/t/consume?ack=0:1:1&wait="+wait.String(), "").expect(t, 204, "")
		if got := <-r.waits; got <= 0 || got > most-r.takes {
			t.Errorf("wait=%s: a wait of %s after an ack of %s, and the limit is %s", wait, got, r.takes, most)
		}
	}
	s.do(t, "GET", "/v1/topics/t/consume?ack=0:1:1&wait=1ms", "").expect(t, 204, "")
	if got := <-r.waits; got != time.Millisecond {
		t.Errorf("a wait of 1ms became %s", got)
	}
}
