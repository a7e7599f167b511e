package client

import (
	"cmp"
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
	backoff        atomic.Bool   // the topic has a RetryBackoff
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
		t, err := k.c.settingsOf(ctx, k.topic, k.opt.Pin)
		if err != nil {
			continue
		}
		k.visibility.backoff.Store(len(t.RetryBackoff) > 0)
		if timeout := cmp.Or(k.opt.Lease, t.VisibilityTimeout); timeout != k.visibility.get() {
			k.visibility.timeout.Store(int64(timeout))
			notify(k.visibility.changed)
		}
	}
}

// awaitSettings retries settingsOf, because a consumer may start before the nodes do.
func (c *Client) awaitSettings(ctx context.Context, topic string, pin Pin) (Topic, error) {
	for fails := 1; ; fails++ {
		t, err := c.settingsOf(ctx, topic, pin)
		if !Retryable(err) || ctx.Err() != nil || errors.As(err, new(*tls.CertificateVerificationError)) {
			return t, err
		}
		c.opt.log.Warn("failed to start consuming; retrying", "topic", topic, "err", err)
		if !pause(ctx, c.backoff(fails)) {
			<-ctx.Done() // pause returns early if the deadline is near
			return Topic{}, err
		}
	}
}

// settingsOf fetches a topic's settings. It describes one partition, so that only one leader is
// contacted.
func (c *Client) settingsOf(ctx context.Context, topic string, pin Pin) (Topic, error) {
	t, err := c.describe(ctx, topic, Partition(max(pin.number(), 0)))
	if err == nil && t.VisibilityTimeout <= 0 {
		err = fmt.Errorf("visibility timeout of %v", t.VisibilityTimeout)
	}
	return t.Topic, err
}
