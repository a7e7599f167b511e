package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// visibilityRest is the shortest time between two looks of a consumer at its topic.
const visibilityRest = 5 * time.Second

// visibility is a topic's visibility timeout as a consumer knows it. One that went on with a longer
// one than the topic has would extend too late, and lose every slow message again and again.
type visibility struct {
	timeout          atomic.Int64
	doubted, changed chan struct{} // one slot each
}

func newVisibility(timeout time.Duration) *visibility {
	v := &visibility{doubted: make(chan struct{}, 1), changed: make(chan struct{}, 1)}
	v.timeout.Store(int64(timeout))
	return v
}

func (v *visibility) get() time.Duration { return time.Duration(v.timeout.Load()) }

// doubt has the timeout asked for again. It never blocks.
func (v *visibility) doubt() { nudge(v.doubted) }

func nudge(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// followVisibility answers doubts until ctx ends. After an error the next lost lease asks again.
func (k *consumer) followVisibility(ctx context.Context) {
	for more := true; more; more = pause(ctx, visibilityRest) {
		select {
		case <-k.visibility.doubted:
		case <-ctx.Done():
			return
		}
		if timeout, err := k.c.visibilityOf(ctx, k.topic, k.opt.Pin); err == nil && timeout != k.visibility.get() {
			k.visibility.timeout.Store(int64(timeout))
			nudge(k.visibility.changed)
		}
	}
}

// awaitVisibility is visibilityOf for the start of a consumer, which may come before that of the nodes.
func (c *Client) awaitVisibility(ctx context.Context, topic string, pin Pin) (time.Duration, error) {
	for fails := 1; ; fails++ {
		timeout, err := c.visibilityOf(ctx, topic, pin)
		if !Retryable(err) || ctx.Err() != nil || errors.As(err, new(*tls.CertificateVerificationError)) {
			return timeout, err
		}
		c.opt.log.Warn("cannot begin to consume; trying again", "topic", topic, "err", err)
		if !pause(ctx, c.backoff(fails)) {
			<-ctx.Done() // a pause that would outlast it is not begun
			return 0, err
		}
	}
}

// visibilityOf asks for a topic's timeout, and so that only one owner is asked.
func (c *Client) visibilityOf(ctx context.Context, topic string, pin Pin) (time.Duration, error) {
	t, err := c.describe(ctx, topic, Partition(max(pin.number(), 0)))
	if err == nil && t.VisibilityTimeout <= 0 {
		err = fmt.Errorf("visibility timeout of %v", t.VisibilityTimeout)
	}
	return t.VisibilityTimeout, err
}
