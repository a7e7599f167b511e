package client

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"
)

// ReasonMax is how many bytes of a nack's reason are kept.
const ReasonMax = 256

// RetryNow as NackOptions.RetryAfter redelivers a message at once, whatever the topic's RetryBackoff says.
const RetryNow time.Duration = -1

// NackOptions say why a message is nacked and what happens to it. The zero value is a plain nack.
type NackOptions struct {
	// RetryAfter is how long no consumer gets the message, up to 12 hours. 0 leaves that to the topic's
	// RetryBackoff. A negative value, such as RetryNow or the time until a moment that has passed, means no delay.
	RetryAfter time.Duration
	// Reason is shown by Peek and in the dead letter. It is cut to ReasonMax bytes. Older servers ignore it.
	Reason string
	// Dead sends the message to the topic's dead-letter topic now. It excludes RetryAfter.
	Dead bool
}

func (o NackOptions) mode() mode {
	o.Reason = strings.ToValidUTF8(o.Reason, "\ufffd")
	o.Reason = strings.ToValidUTF8(o.Reason[:min(len(o.Reason), ReasonMax)], "")
	return mode{extend: modeNack.extend, nack: o}
}

// addTo adds the options other than the reason to the JSON object in body.
func (o NackOptions) addTo(body []byte) []byte {
	body = body[:len(body)-1]
	if o.RetryAfter != 0 {
		ms := int64(0)
		if o.RetryAfter > 0 {
			ms = (o.RetryAfter - 1).Milliseconds() + 1 // rounded up
		}
		body = strconv.AppendInt(append(body, `,"retry_after_ms":`...), ms, 10)
	}
	if o.Dead {
		body = append(body, `,"dead":true`...)
	}
	return append(body, '}')
}

// NackWith is like [Client.Nack], with a delay, a reason, or both.
func (c *Client) NackWith(ctx context.Context, topic, handle string, o NackOptions) error {
	if handle == "" || o.RetryAfter == 0 && !o.Dead {
		return c.settle(ctx, topic, handle, o.mode())
	}
	errs, err := c.NackBatchWith(ctx, topic, []string{handle}, o)
	if err != nil {
		return err
	}
	return errs[0]
}

// NackBatchWith is like [Client.NackBatch], with the same options for each message.
func (c *Client) NackBatchWith(ctx context.Context, topic string, handles []string, o NackOptions) ([]error, error) {
	return c.settleBatch(ctx, topic, handles, o.mode(), c.opt.retries)
}

// ExtendFor is like [Client.Extend], but makes the lease end d from now, which may be earlier than before.
// d is 1 second to 12 hours.
func (c *Client) ExtendFor(ctx context.Context, topic, handle string, d time.Duration) error {
	return c.settle(ctx, topic, handle, mode{extend: d.String()})
}

// ExtendBatchFor is like [Client.ExtendBatch], with the length that [Client.ExtendFor] takes.
func (c *Client) ExtendBatchFor(ctx context.Context, topic string, handles []string, d time.Duration) ([]error, error) {
	return c.settleBatch(ctx, topic, handles, mode{extend: d.String()}, c.opt.retries)
}

// RetryAfter wraps a Handler's error, so that the message is redelivered after d instead of the usual delay.
// It returns nil if err is nil.
func RetryAfter(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	if d <= 0 {
		d = RetryNow
	}
	return &verdict{err, NackOptions{RetryAfter: min(d, leaseMax)}}
}

// leaseMax is the longest delay or lease that the server accepts.
const leaseMax = 12 * time.Hour

// DeadLetter wraps a Handler's error, so that the message goes to the topic's dead-letter topic without further
// retries. If the topic has none, the message is nacked as usual. DeadLetter returns nil if err is nil.
func DeadLetter(err error) error {
	if err == nil {
		return nil
	}
	return &verdict{err, NackOptions{Dead: true}}
}

// verdict is a handler's error together with how to nack the message.
type verdict struct {
	error
	nack NackOptions
}

func (v *verdict) Unwrap() error { return v.error }

// nackFor returns how to nack a message whose handler failed with err.
func nackFor(err error) (o NackOptions) {
	if v := new(verdict); errors.As(err, &v) {
		o = v.nack
	}
	o.Reason, _, _ = strings.Cut(err.Error(), "\ngoroutine ") // without the stack of a panic
	return o.mode().nack
}

// millisList is a list of durations that is encoded as numbers of milliseconds.
type millisList []time.Duration

// IsZero supports the omitzero tag. An empty list that is not nil clears a setting.
func (l *millisList) IsZero() bool { return *l == nil }

// MarshalJSON implements json.Marshaler.
func (l millisList) MarshalJSON() ([]byte, error) {
	list := make([]millis, len(l))
	for i, d := range l {
		list[i] = millis(d)
	}
	return json.Marshal(list)
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *millisList) UnmarshalJSON(b []byte) error {
	var list []millis
	err := json.Unmarshal(b, &list)
	if list != nil {
		*l = make(millisList, len(list))
	}
	for i, ms := range list {
		(*l)[i] = time.Duration(ms)
	}
	return err
}

func (d topicDurations) withBackoff(list *[]time.Duration) topicDurations {
	d.RetryBackoff = (*millisList)(list)
	return d
}
