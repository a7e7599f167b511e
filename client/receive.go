package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// ReceiveOptions configure Receive. The zero value receives one message from any partition without waiting.
type ReceiveOptions struct {
	Wait time.Duration // how long the server waits for a message (long polling)
	Max  int           // maximum number of messages, 1 to ReceiveMax; 0 means 1
	Pin  Pin           // restricts the request to one partition
	// Lease is how long the messages stay leased, 1 second to 12 hours; 0 = the topic's visibility timeout.
	Lease time.Duration
	// Paused, if not nil, is set to whether the result is empty because the topic is paused.
	Paused *bool
}

// Receive leases up to o.Max messages. If none arrives within o.Wait, it returns an empty result and no error.
// Call Ack, Nack or Extend for each message before the topic's visibility timeout ends, or it is redelivered.
//
// A message that cannot be decoded is omitted; Receive then returns the other messages together with an error.
// If a response is lost, its messages stay leased and are redelivered after the visibility timeout.
func (c *Client) Receive(ctx context.Context, topic string, o ReceiveOptions) ([]Delivery, error) {
	rep, err := c.do(ctx, o.request(topic))
	return o.result(topic, rep, err)
}

func (o ReceiveOptions) request(topic string) *request {
	q := o.Pin.query()
	q.Set("max", strconv.Itoa(max(o.Max, 1)))
	r := request{op: opReceive, method: http.MethodGet, path: topicPath(topic, "/consume"), query: q, want: http.StatusOK, orEmpty: true}
	if o.Lease != 0 {
		q.Set("lease", o.Lease.String())
	}
	if o.Wait > 0 {
		q.Set("wait", o.Wait.String())
		r.wait = o.Wait + waitMargin
	}
	return &r
}

// result turns the outcome of o.request into that of Receive.
func (o ReceiveOptions) result(topic string, rep reply, err error) ([]Delivery, error) {
	if o.Paused != nil {
		*o.Paused = rep.paused
	}
	if err != nil || rep.status == http.StatusNoContent {
		return nil, err
	}
	ds, bad, err := decodeMessages(rep.body, topic)
	if err != nil {
		return nil, fmt.Errorf("narad client: receive from %s: decode response: %w", topic, err)
	}
	return ds, bad
}

// Read returns the message at an offset without leasing it, or false if the offset is at or past the end. It
// returns [ErrOffsetGone] if retention deleted the message, and [ErrUnreadable] if the message is damaged.
func (c *Client) Read(ctx context.Context, topic string, partition int, offset int64) (Delivery, bool, error) {
	q := url.Values{"partition": {strconv.Itoa(partition)}, "offset": {strconv.FormatInt(offset, 10)}}
	rep, err := c.do(ctx, &request{op: opRead, method: http.MethodGet, path: topicPath(topic, "/consume"), query: q, want: http.StatusOK, orEmpty: true})
	if err != nil || rep.status == http.StatusNoContent {
		return Delivery{}, false, err
	}
	d, err := decodeMessage(rep.body, topic)
	return d, err == nil, err
}
