package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
)

// mode is what an ack, extend or nack asks for.
type mode struct {
	extend string // the value of the extend parameter; "" for an ack
	nack   NackOptions
}

var (
	modeAck    = mode{}
	modeExtend = mode{extend: "true"}
	modeNack   = mode{extend: "0"}
)

// query returns the parameters of m. The reason is one of them, because a server that does not know it
// must ignore it. The other options of a nack are in the body, where such a server rejects them.
func (m mode) query() url.Values {
	q := url.Values{}
	if m.extend != "" {
		q.Set("extend", m.extend)
	}
	if m.nack.Reason != "" {
		q.Set("reason", m.nack.Reason)
	}
	return q
}

// alreadyApplied reports whether a lost lease shows that an earlier attempt, whose response was lost, was applied. An
// ack or a nack ends the lease, but an extend does not.
func (m mode) alreadyApplied(err error, uncertain bool) bool {
	return uncertain && (m == modeAck || m.extend == modeNack.extend) && errors.Is(err, ErrLeaseLost)
}

// Ack acknowledges a message, so that it is not delivered again. [ErrLeaseLost] means that the lease had
// already ended and the message will be redelivered.
func (c *Client) Ack(ctx context.Context, topic, handle string) error {
	return c.settle(ctx, topic, handle, modeAck)
}

// Extend resets a lease to the topic's full visibility timeout, or to the length that it was received with
// if that is longer. The handle stays valid. After [ErrLeaseLost], stop processing the message, because another consumer may have it.
func (c *Client) Extend(ctx context.Context, topic, handle string) error {
	return c.settle(ctx, topic, handle, modeExtend)
}

// Nack ends a lease and makes the message available for redelivery: immediately, or after the topic's
// RetryBackoff. See also [Client.NackWith].
func (c *Client) Nack(ctx context.Context, topic, handle string) error {
	return c.settle(ctx, topic, handle, modeNack)
}

func (c *Client) settle(ctx context.Context, topic, handle string, m mode) error {
	if handle == "" {
		return ErrNoLease
	}
	q := m.query()
	q.Set("receipt_handle", handle)
	rep, err := c.do(ctx, &request{op: opSettle, method: http.MethodPost, path: topicPath(topic, "/ack"), query: q, want: http.StatusNoContent})
	if m.alreadyApplied(err, rep.uncertain) {
		return nil
	}
	return err
}

// AckBatch acks 1 to [ReceiveMax] messages in one request, and retries those that fail temporarily. It returns
// one error per handle, in order, which is nil if the ack was applied. The second result is non-nil if the
// whole request failed.
func (c *Client) AckBatch(ctx context.Context, topic string, handles []string) ([]error, error) {
	return c.settleBatch(ctx, topic, handles, modeAck, c.opt.retries)
}

// ExtendBatch is like [Client.AckBatch], but extends the leases.
func (c *Client) ExtendBatch(ctx context.Context, topic string, handles []string) ([]error, error) {
	return c.settleBatch(ctx, topic, handles, modeExtend, c.opt.retries)
}

// NackBatch is like [Client.AckBatch], but nacks the messages.
func (c *Client) NackBatch(ctx context.Context, topic string, handles []string) ([]error, error) {
	return c.settleBatch(ctx, topic, handles, modeNack, c.opt.retries)
}

// settleBatch sends one batch, and resends the handles that failed temporarily for up to limit attempts. A
// request that fails as a whole is retried like any other.
func (c *Client) settleBatch(ctx context.Context, topic string, handles []string, m mode, limit int) ([]error, error) {
	var (
		out       = make([]error, len(handles))
		uncertain = make([]bool, len(handles))
		left      = make([]int, len(handles)) // which handles are still to be settled
		now       = handles
	)
	for i := range left {
		left[i] = i
	}
	for attempt := 0; ; {
		results, rep, err := c.settleOnce(ctx, topic, now, m, c.opt.retries-attempt)
		if err != nil && attempt == 0 {
			return nil, err
		}
		attempt += rep.attempts
		again := left[:0]
		for k, i := range left {
			e := err
			if err == nil {
				e = results[k]
			}
			uncertain[i] = uncertain[i] || rep.uncertain
			out[i] = wrap(e, opSettle, attempt, uncertain[i])
			switch {
			case m.alreadyApplied(e, uncertain[i]):
				out[i] = nil
			case e != nil && transient(e):
				uncertain[i] = uncertain[i] || mayHaveApplied(e, opSettle)
				again = append(again, i)
			}
		}
		if left = again; len(left) == 0 || err != nil || attempt >= limit || !pause(ctx, c.backoff(attempt)) {
			return out, nil
		}
		now = make([]string, len(left))
		for k, i := range left {
			now[k] = handles[i]
		}
	}
}

// settleOnce sends one batch in at most limit attempts, and returns the error of each handle.
func (c *Client) settleOnce(ctx context.Context, topic string, handles []string, m mode, limit int) ([]error, reply, error) {
	r := request{op: opSettle, method: http.MethodPost, path: topicPath(topic, "/ack"), body: m.nack.addTo(encodeHandles(handles)),
		contentType: jsonType, want: http.StatusOK, limit: limit}
	if m != modeAck {
		r.query = m.query()
	}
	rep, err := c.do(ctx, &r)
	if err != nil {
		return nil, rep, err
	}
	results, err := decodeResults(rep.body)
	if err != nil {
		return nil, rep, unreadable(fmt.Errorf("narad client: settle in %s: decode response: %w", topic, err), opSettle)
	}
	if len(results) != len(handles) {
		return nil, rep, unreadable(fmt.Errorf("narad client: settle in %s: %d results for %d handles", topic, len(results), len(handles)), opSettle)
	}
	return results, rep, nil
}
