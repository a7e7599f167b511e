package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"
)

// ReadMax is the most messages that one ReadBatch returns.
const ReadMax = 1000

const (
	// singleReadsMax is how many concurrent single reads replace a batch read.
	singleReadsMax = 16
)

// ReadBatch returns up to limit consecutive messages of a partition, starting at offset, without
// leasing them. limit is clamped to 1 to ReadMax. A short batch does not mean that the partition
// ends there; an empty one means that offset is at or past the end. An error is about offset
// itself, as with Read: a batch ends before a damaged record. The offsets at which scheduled messages
// were stored are left out, so continue after the Offset of the last message.
//
// With a server that has no batch reads it sends several single reads at once.
func (c *Client) ReadBatch(ctx context.Context, topic string, partition int, offset int64, limit int) ([]Delivery, error) {
	limit = min(max(limit, 1), ReadMax)
	if since := c.noBatchReads.Load(); since != nil && time.Since(*since) < featureRetry {
		return c.readEach(ctx, topic, partition, offset, limit)
	}
	ds, err := c.readBatch(ctx, topic, partition, offset, limit)
	if !errors.Is(err, errNoBatchReads) {
		return ds, err
	}
	c.noBatchReads.Store(new(time.Now()))
	return c.readEach(ctx, topic, partition, offset, limit)
}

var errNoBatchReads = errors.New("the server has no batch reads")

func (c *Client) readBatch(ctx context.Context, topic string, partition int, offset int64, limit int) ([]Delivery, error) {
	q := url.Values{"partition": {strconv.Itoa(partition)}, "offset": {strconv.FormatInt(offset, 10)}, "max": {strconv.Itoa(limit)}}
	rep, err := c.do(ctx, &request{op: opRead, method: http.MethodGet, path: topicPath(topic, "/replay"), query: q, want: http.StatusOK, orEmpty: true})
	if e, ok := errors.AsType[*Error](err); ok && unknownRoute(e) {
		return nil, errNoBatchReads
	}
	if err != nil || rep.status == http.StatusNoContent {
		return nil, err
	}
	ds, bad, err := decodeMessages(rep.body, topic)
	if err != nil {
		return nil, fmt.Errorf("narad client: read from %s: decode response: %w", topic, err)
	}
	n := 0
	for next := offset; n < min(len(ds), limit) && ds[n].Offset >= next; n++ {
		next = ds[n].Offset + 1
	}
	switch {
	case n > 0:
		return ds[:n], nil
	case bad != nil:
		return nil, bad
	}
	return nil, errNoBatchReads // something other than the replay route responded
}

// unknownRoute reports whether e rejects the request's path. Such an error comes from an older server, or from
// a proxy that allows only an older server's routes.
func unknownRoute(e *Error) bool {
	return e.Status == http.StatusNotFound && e.Code != codeTopicNotFound || e.Status == http.StatusForbidden && e.Code == ""
}

// readEach implements ReadBatch with single reads.
func (c *Client) readEach(ctx context.Context, topic string, partition int, offset int64, limit int) ([]Delivery, error) {
	var (
		ds    = make([]Delivery, min(limit, singleReadsMax))
		found = make([]bool, len(ds))
		errs  = make([]error, len(ds))
		reads sync.WaitGroup
	)
	for i := range ds {
		reads.Go(func() { ds[i], found[i], errs[i] = c.Read(ctx, topic, partition, offset+int64(i)) })
	}
	reads.Wait()
	n := 0
	for n < len(ds) && found[n] && (n == 0 || ds[n].Offset > ds[n-1].Offset) {
		n++
	}
	if n == 0 {
		return nil, errs[0]
	}
	return ds[:n], nil
}
