package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"time"
)

// Depth is the backlog of a topic or partition: the number and age of its unacked messages.
type Depth struct {
	Ready              int64         `json:"ready"`
	Leased             int64         `json:"leased"`
	Delayed            int64         `json:"delayed"` // scheduled, or waiting for a retry
	OldestReadyAge     time.Duration `json:"-"`       // time since it was committed; 0 if no message is ready
	OldestUnsettledAge time.Duration `json:"-"`       // the same for the oldest unacked message that is not scheduled

	// BlockedBy names the topic setting that keeps ready messages from being delivered:
	// max_in_flight_per_partition or max_acked_ahead_per_partition. "" = none does.
	BlockedBy string `json:"blocked_by,omitempty"`

	// Pending is how many messages are accepted and not yet visible to consumers. It is set for
	// a topic as a whole, not for its partitions.
	Pending int64 `json:"pending,omitempty"`
}

// PeekOptions configure Peek. The zero value selects the ready messages of all partitions.
type PeekOptions struct {
	Pin          Pin  // restricts the peek to one partition
	Leased       bool // selects leased messages instead of ready ones
	Delayed      bool // selects delayed messages instead: those that are scheduled or wait for a retry
	PreviewBytes int  // bytes to return of each payload, up to 1 MiB; 0 = 1,024
}

// Peeked is a message returned by Peek. It has no Handle, and DeliveryCount is the number of deliveries so
// far. Payload is truncated if it is shorter than Size.
type Peeked struct {
	Delivery
	Size        int
	Age         time.Duration // time since the message was committed
	LeaseEndsIn time.Duration // 0 unless the message is leased
	DueIn       time.Duration // 0 unless the message is delayed
	LastReason  string        // of the last nack
}

// UnmarshalJSON implements json.Unmarshaler.
func (p *Peeked) UnmarshalJSON(b []byte) (err error) {
	if p.Delivery, err = decodeMessage(append([]byte(nil), b...), ""); err != nil {
		return err
	}
	return json.Unmarshal(b, &struct {
		Size   *int    `json:"size"`
		Age    *millis `json:"age_ms"`
		Lease  *millis `json:"lease_ends_in_ms"`
		Due    *millis `json:"due_in_ms"`
		Reason *string `json:"last_reason"`
	}{&p.Size, (*millis)(&p.Age), (*millis)(&p.LeaseEndsIn), (*millis)(&p.DueIn), &p.LastReason})
}

// peekPageSize is how many messages one request of a Peek asks for.
const peekPageSize = 100

// Peek yields unacked messages in order of partition and offset, without leasing them. After a [*MissingError]
// it continues with the other partitions; any other error ends the sequence.
func (c *Client) Peek(ctx context.Context, topic string, o PeekOptions) iter.Seq2[Peeked, error] {
	return func(yield func(Peeked, error) bool) {
		q := o.Pin.query()
		q.Set("limit", strconv.Itoa(peekPageSize))
		if o.Leased {
			q.Add("state", "leased")
		}
		if o.Delayed { // with both, the server rejects the request
			q.Add("state", "delayed")
		}
		if o.PreviewBytes != 0 {
			q.Set("preview_bytes", strconv.Itoa(o.PreviewBytes))
		}
		for more := true; more; {
			var page struct {
				Messages []Peeked
				Missing  []int `json:"missing_partitions"`
				Next     string
			}
			if err := c.doJSON(ctx, getRequest(topicPath(topic, "/messages"), q), nil, &page); err != nil {
				yield(Peeked{}, err)
				return
			}
			if page.Missing != nil && !yield(Peeked{}, &MissingError{page.Missing}) {
				return
			}
			for _, m := range page.Messages {
				if !yield(m, nil) {
					return
				}
			}
			q.Set("after", page.Next)
			more = page.Next != ""
		}
	}
}

// MissingError lists the partitions that are missing from a result, for example because their leader is down.
type MissingError struct{ Partitions []int }

func (e *MissingError) Error() string {
	return fmt.Sprintf("partitions %v did not respond", e.Partitions)
}

// Moment selects a position in every partition of a topic: [Oldest], [Newest], or a result of [At].
type Moment string

// The two ends of a topic's retained messages.
const (
	Oldest Moment = "oldest"
	Newest Moment = "newest" // after the last message
)

// At returns the position of the first message committed at or after t, with millisecond precision.
func At(t time.Time) Moment { return Moment(t.UTC().Format(time.RFC3339Nano)) }

// Offsets returns the offset of a moment in each partition, or in the pinned partition. If the error is a
// [*MissingError], the result still has the offsets of the other partitions.
func (c *Client) Offsets(ctx context.Context, topic string, at Moment, pin Pin) ([]Place, error) {
	q := pin.query()
	q.Set("at", string(at))
	return c.offsets(ctx, getRequest(topicPath(topic, "/offsets"), q), nil)
}

// Seek moves the delivery position of a topic, or of its pinned partition. Every message from that moment on
// is delivered, even if it was acked, and no earlier message is. All leases end. If the error is [Uncertain],
// the seek may be partly applied.
func (c *Client) Seek(ctx context.Context, topic string, to Moment, pin Pin) ([]Place, error) {
	r := request{op: opChange, method: http.MethodPost, path: topicPath(topic, "/seek"), query: pin.query(), want: http.StatusOK}
	return c.offsets(ctx, &r, map[string]Moment{"to": to})
}

func (c *Client) offsets(ctx context.Context, r *request, in any) ([]Place, error) {
	var out struct {
		Offsets []Place
		Missing []int `json:"missing_partitions"`
	}
	err := c.doJSON(ctx, r, in, &out)
	if err == nil && out.Missing != nil {
		err = &MissingError{out.Missing}
	}
	return out.Offsets, err
}

// PurgeOptions configure Purge. The zero value acks all ready and delayed messages and keeps them on disk for replay.
type PurgeOptions struct {
	Pin       Pin  // restricts the purge to one partition
	Storage   bool // also deletes acked and purged messages from disk
	AckedOnly bool // only deletes acked messages from disk, and keeps the ready ones
	Leased    bool // also discards leased messages; their handles stop working
}

// Purged is the result of Purge.
type Purged struct {
	Messages   int64 `json:"purged"`
	FreedBytes int64 `json:"freed_bytes"` // on one replica
	// Kept is the number of messages that could not be deleted from disk. Deletion stops at the first segment
	// file with a message that is unacked or not yet copied to a child.
	Kept int64 `json:"kept"`
}

// Purge discards every message of a topic that is not leased; see [PurgeOptions]. If the error is [Uncertain],
// the purge may be partly applied. The client does not retry it then, because a retry would also discard newer messages.
func (c *Client) Purge(ctx context.Context, topic string, o PurgeOptions) (Purged, error) {
	q := o.Pin.query()
	q.Set("storage", strconv.FormatBool(o.Storage))
	q.Set("acked_only", strconv.FormatBool(o.AckedOnly))
	if o.Leased { // older servers reject the parameter
		q.Set("leased", "true")
	}
	return fetch[Purged](ctx, c, &request{op: opChange, method: http.MethodPost, path: topicPath(topic, "/purge"), query: q, want: http.StatusOK}, nil)
}

// query returns a new query with the pinned partition, if there is one.
func (p Pin) query() url.Values {
	if !p.set() {
		return url.Values{}
	}
	return url.Values{"partition": {strconv.Itoa(p.number())}}
}
