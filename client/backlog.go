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

// Depth is how many messages of a topic or a partition are not settled, and for how long.
type Depth struct {
	Ready              int64         `json:"ready"`
	Leased             int64         `json:"leased"`
	OldestReadyAge     time.Duration `json:"-"` // since its commit; 0 = there is none
	OldestUnsettledAge time.Duration `json:"-"` // the same, ready or leased

	// Pending is how many messages are accepted and not yet visible to consumers. It is set for
	// a topic as a whole, not for its partitions.
	Pending int64 `json:"pending,omitempty"`
}

// PeekOptions narrow a Peek. The zero value looks at the ready messages of the whole topic.
type PeekOptions struct {
	Pin          Pin  // the only partition to look at
	Leased       bool // those that consumers hold instead
	PreviewBytes int  // of each payload, up to 1 MiB; 0 = 1,024
}

// Peeked is a message that was looked at. It has no Handle, its DeliveryCount is that of its
// deliveries so far, and its Payload is cut where Size is larger.
type Peeked struct {
	Delivery
	Size        int
	Age         time.Duration // since its commit
	LeaseEndsIn time.Duration // 0 = it is ready
}

// UnmarshalJSON reads the API's form.
func (p *Peeked) UnmarshalJSON(b []byte) (err error) {
	if p.Delivery, err = decodeMessage(append([]byte(nil), b...), ""); err != nil {
		return err
	}
	return json.Unmarshal(b, &struct {
		Size  *int    `json:"size"`
		Age   *millis `json:"age_ms"`
		Lease *millis `json:"lease_ends_in_ms"`
	}{&p.Size, (*millis)(&p.Age), (*millis)(&p.LeaseEndsIn)})
}

// peekPageSize is how many messages one request of a Peek asks for.
const peekPageSize = 100

// Peek yields unsettled messages by partition and offset, and takes none. After a *MissingError it
// goes on with the other partitions; any other error is the last thing it yields.
func (c *Client) Peek(ctx context.Context, topic string, o PeekOptions) iter.Seq2[Peeked, error] {
	return func(yield func(Peeked, error) bool) {
		q := o.Pin.query()
		q.Set("limit", strconv.Itoa(peekPageSize))
		if o.Leased {
			q.Set("state", "leased")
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
			if err := c.doJSON(ctx, &request{op: opRead, method: http.MethodGet, path: topicPath(topic, "/messages"), query: q, want: http.StatusOK}, nil, &page); err != nil {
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

// MissingError names the partitions that an answer lacks, as when their owner is down.
type MissingError struct{ Partitions []int }

func (e *MissingError) Error() string {
	return fmt.Sprintf("partitions %v did not answer", e.Partitions)
}

// Moment is a place in every partition of a topic: Oldest, Newest, or what At returns.
type Moment string

// The ends of what a topic retains.
const (
	Oldest Moment = "oldest"
	Newest Moment = "newest" // behind the last message
)

// At is before the first message that was committed at t or later, to the millisecond.
func At(t time.Time) Moment { return Moment(t.UTC().Format(time.RFC3339Nano)) }

// Offsets finds a moment in each partition, or in the pinned one. With a *MissingError come the
// places in the others.
func (c *Client) Offsets(ctx context.Context, topic string, at Moment, pin Pin) ([]Place, error) {
	q := pin.query()
	q.Set("at", string(at))
	return c.offsets(ctx, &request{op: opRead, method: http.MethodGet, path: topicPath(topic, "/offsets"), query: q, want: http.StatusOK}, nil)
}

// Seek has a topic, or its pinned partition, deliver everything from a moment on, acked or not, and
// nothing before. Leases end. An error that is Uncertain may have left it done in part.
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

// PurgeOptions say what a Purge does. The zero value settles all that is ready, and keeps it for replay.
type PurgeOptions struct {
	Pin       Pin  // the only partition to purge
	Storage   bool // also remove what is settled from the disks
	AckedOnly bool // do only that: what is ready stays
}

// Purged is what a Purge did.
type Purged struct {
	Messages   int64 `json:"purged"`
	FreedBytes int64 `json:"freed_bytes"` // of one copy
	// Kept counts what stays on the disks all the same: all from the file of the first message on that
	// is not settled, or that a child has not copied.
	Kept int64 `json:"kept"`
}

// Purge empties a topic of all that is not leased. An error that is Uncertain may have left it
// done in part; it is not repeated by itself, for it would take newer messages too.
func (c *Client) Purge(ctx context.Context, topic string, o PurgeOptions) (Purged, error) {
	q := o.Pin.query()
	q.Set("storage", strconv.FormatBool(o.Storage))
	q.Set("acked_only", strconv.FormatBool(o.AckedOnly))
	var out Purged
	err := c.doJSON(ctx, &request{op: opChange, method: http.MethodPost, path: topicPath(topic, "/purge"), query: q, want: http.StatusOK}, nil, &out)
	return out, err
}

// query is a new one that names the partition, if any.
func (p Pin) query() url.Values {
	if !p.set() {
		return url.Values{}
	}
	return url.Values{"partition": {strconv.Itoa(p.number())}}
}
