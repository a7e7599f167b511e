package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ackHeader lists the status of each ack in a receive request. A response without it has acked nothing.
const ackHeader = "X-Narad-Ack"

// maxAcked is the value of max that asks for one message for each ack that succeeds. A server that would ignore
// the acks rejects it, and leases nothing.
const maxAcked = "acked"

// featureRetry is how long the client does without a feature after a server turned out not to have it. The
// cluster may be in the middle of an upgrade.
const featureRetry = time.Minute

// AckAndReceive acks up to [ReceiveMax] messages and then receives the next ones. If messages are ready, that
// takes one request instead of two. Otherwise it waits for o.Wait after the acks are applied.
//
// acks has one error per handle, like the result of [Client.AckBatch], even if err is not nil. ds and err are
// the results of [Client.Receive]. A failed ack does not prevent the receive. Acks that fail temporarily, or
// that a server of an older release ignores, are sent again in a request of their own.
func (c *Client) AckAndReceive(ctx context.Context, topic string, handles []string, o ReceiveOptions) (ds []Delivery, acks []error, err error) {
	if len(handles) > ReceiveMax {
		err = fmt.Errorf("%w: %d handles, at most %d", ErrBatchFull, len(handles), ReceiveMax)
		return nil, slices.Repeat([]error{err}, len(handles)), err
	}
	first := c.receiveWithAcks(ctx, topic, handles, o, strconv.Itoa(max(o.Max, 1)))
	acks = make([]error, len(handles))
	var left []string
	var at []int
	for i, h := range handles {
		if !first.acked(i) {
			left, at = append(left, h), append(at, i)
		}
	}
	for k, err := range c.ackEach(ctx, topic, left) {
		switch uncertain := first.mayHaveAcked(at[k]); {
		case modeAck.alreadyApplied(err, uncertain):
		case uncertain && err != nil:
			acks[at[k]] = &callError{err: err, uncertain: true, retryable: Retryable(err)}
		default:
			acks[at[k]] = err
		}
	}
	if first.served && (len(first.ds) > 0 || first.err != nil || o.Wait <= 0) {
		return first.ds, acks, first.err
	}
	ds, err = c.Receive(ctx, topic, o)
	return ds, acks, err
}

// ackEach acks messages in one request, and returns the error of each.
func (c *Client) ackEach(ctx context.Context, topic string, handles []string) []error {
	switch len(handles) {
	case 0:
		return nil
	case 1:
		return []error{c.Ack(ctx, topic, handles[0])}
	}
	errs, err := c.AckBatch(ctx, topic, handles)
	if err != nil {
		return slices.Repeat([]error{err}, len(handles))
	}
	return errs
}

// exchange is the outcome of a receive request that carried acks. The zero value means that none was sent.
type exchange struct {
	served bool // the receive succeeded
	ds     []Delivery
	err    error // if served, why messages could not be decoded

	statuses  []string // one per handle; nil if the server reported none
	uncertain bool     // any ack may have been applied, whatever its status
}

// acked reports whether the i-th ack is known to be applied. All others must be sent again, which also tells
// why they fail.
func (x *exchange) acked(i int) bool { return x.statuses != nil && x.statuses[i] == "204" }

// mayHaveAcked reports whether the i-th ack may have been applied.
func (x *exchange) mayHaveAcked(i int) bool {
	return x.uncertain || x.statuses != nil && x.statuses[i] >= "500" && x.statuses[i] != "503"
}

// receiveWithAcks makes one attempt to ack and receive in one request. The request never waits for messages,
// because an ack that fails or is ignored must be repeated before its lease ends. most replaces o.Max.
func (c *Client) receiveWithAcks(ctx context.Context, topic string, handles []string, o ReceiveOptions, most string) (x exchange) {
	if since := c.noReceiveAcks.Load(); since != nil && time.Since(*since) < featureRetry {
		return x
	}
	if len(handles) == 0 || slices.ContainsFunc(handles, func(h string) bool { return h == "" || strings.Contains(h, ",") }) {
		return x
	}
	o.Wait = 0
	r := o.request(topic)
	r.op, r.limit = opSettle, 1
	r.query.Set("max", most)
	r.query.Set("ack", strings.Join(handles, ","))
	sent := 0 // net/http resends a GET by itself if a reused connection breaks
	rep, err := c.do(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GetConn: func(string) { sent++ }}), r)

	e, refused := errors.AsType[*Error](err)
	if refused {
		rep.acks = e.acks
	}
	switch statuses := strings.Split(rep.acks, ","); {
	case rep.acks != "" && len(statuses) == len(handles):
		x.statuses = statuses
	case err == nil:
		x.uncertain = rep.acks != ""
		c.noReceiveAcks.Store(new(time.Now()))
	case refused && e.Status == http.StatusBadRequest && e.Code == codeInvalidArgument: // it rejects maxAcked, or unknown parameters
		c.noReceiveAcks.Store(new(time.Now()))
	default:
		x.uncertain = Uncertain(err)
	}
	x.uncertain = x.uncertain || sent > 1
	if x.served = err == nil; x.served {
		x.ds, x.err = o.result(topic, rep, nil)
	}
	return x
}
