package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// visibilityRefreshMin is the minimum time between two refreshes of the visibility timeout.
const visibilityRefreshMin = 5 * time.Second

// visibility caches a topic's visibility timeout. If the topic's timeout were shortened and the consumer kept
// the old value, it would extend too late and lose every slow message repeatedly.
type visibility struct {
	timeout        atomic.Int64
	stale, changed chan struct{} // one slot each
}

func newVisibility(timeout time.Duration) *visibility {
	v := &visibility{stale: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
	v.timeout.Store(int64(timeout))
	return v
}

func (v *visibility) get() time.Duration { return time.Duration(v.timeout.Load()) }

// markStale requests a refresh of the timeout. It never blocks.
func (v *visibility) markStale() { notify(v.stale) }

func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// refreshVisibility refreshes the timeout on request until ctx ends. After an error, the next lost lease
// requests it again.
func (k *consumer) refreshVisibility(ctx context.Context) {
	for more := true; more; more = pause(ctx, visibilityRefreshMin) {
		select {
		case <-k.visibility.stale:
		case <-ctx.Done():
			return
		}
		if timeout, err := k.c.visibilityOf(ctx, k.topic, k.opt.Pin); err == nil && timeout != k.visibility.get() {
			k.visibility.timeout.Store(int64(timeout))
			notify(k.visibility.changed)
		}
	}
}

// awaitVisibility retries visibilityOf, because a consumer may start before the nodes do.
func (c *Client) awaitVisibility(ctx context.Context, topic string, pin Pin) (time.Duration, error) {
	for fails := 1; ; fails++ {
		timeout, err := c.visibilityOf(ctx, topic, pin)
		if !Retryable(err) || ctx.Err() != nil || errors.As(err, new(*tls.CertificateVerificationError)) {
			return timeout, err
		}
		c.opt.log.Warn("failed to start consuming; retrying", "topic", topic, "err", err)
		if !pause(ctx, c.backoff(fails)) {
			<-ctx.Done() // pause returns early if the deadline is near
			return 0, err
		}
	}
}

// visibilityOf fetches a topic's visibility timeout. It describes one partition, so that only one leader is
// contacted.
func (c *Client) visibilityOf(ctx context.Context, topic string, pin Pin) (time.Duration, error) {
	t, err := c.describe(ctx, topic, Partition(max(pin.number(), 0)))
	if err == nil && t.VisibilityTimeout <= 0 {
		err = fmt.Errorf("visibility timeout of %v", t.VisibilityTimeout)
	}
	return t.VisibilityTimeout, err
}
