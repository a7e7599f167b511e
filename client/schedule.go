package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// DelayMax is the longest delay of a message or topic.
const DelayMax = 366 * 24 * time.Hour

// Cancel keeps the message that was produced with an idempotency key from ever being delivered. key is its
// message key, or nil. Cancelling it again succeeds too. The error matches [ErrConflict] if the message was already
// delivered, and [ErrNotFound] if the server does not know it.
func (c *Client) Cancel(ctx context.Context, topic, idempotencyKey string, key []byte) error {
	q := url.Values{"idempotency_key": {idempotencyKey}}
	if len(key) > 0 {
		q.Set("key", string(key))
	}
	_, err := c.do(ctx, &request{op: opChange, method: http.MethodDelete, path: topicPath(topic, "/messages"), query: q, want: http.StatusNoContent})
	return err
}

func (m *Message) checkDelay() error {
	switch {
	case m.Delay != 0 && !m.DeliverAt.IsZero():
		return fmt.Errorf("%w: a message has Delay or DeliverAt, not both", ErrBadRequest)
	case m.Delay != 0 && (m.Delay < time.Millisecond || m.Delay > DelayMax):
		return fmt.Errorf("%w: a delay of %v: want 1ms to 366 days, with a unit as in 30 * time.Second", ErrBadRequest, m.Delay)
	}
	return nil
}

// The times of a message, rounded up so that it is never early. The server takes small numbers for seconds or
// mistakes, so a time before 2001 is sent as 0.
func (m *Message) delayMS() int64 { return (m.Delay + time.Millisecond - 1).Milliseconds() }

func (m *Message) deliverAtMS() int64 {
	if ms := m.DeliverAt.Add(time.Millisecond - 1).UnixMilli(); ms >= 1e12 {
		return ms
	}
	return 0
}

// setDelay adds the message's delay to the query of a produce.
func (m *Message) setDelay(q url.Values) {
	if m.Delay != 0 {
		q.Set("delay", strconv.FormatInt(m.delayMS(), 10)+"ms")
	} else if !m.DeliverAt.IsZero() {
		q.Set("deliver_at", strconv.FormatInt(m.deliverAtMS(), 10))
	}
}

// appendDelay adds the message's delay to its object in a batch.
func (m *Message) appendDelay(b []byte) []byte {
	if m.Delay != 0 {
		return strconv.AppendInt(append(b, `,"delay_ms":`...), m.delayMS(), 10)
	} else if !m.DeliverAt.IsZero() {
		return strconv.AppendInt(append(b, `,"deliver_at_ms":`...), m.deliverAtMS(), 10)
	}
	return b
}
