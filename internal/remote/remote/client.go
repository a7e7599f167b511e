package remote

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/narad-mq/narad/internal/base/model"
)

// How much of a response is read, in bytes.
const (
	batchAnswerMax = 64 << 10
	readAnswerMax  = 4 << 20
)

// Client sends requests to one revision of a remote, as its user. Its errors are of type *Failure. When the remote
// is changed or deleted, its requests fail as Unavailable. Safe for concurrent use.
type Client struct {
	registry      *Registry
	record        model.Remote
	authorization string
	salt          []byte // the cluster's
	pool          *pool
	slots         *semaphore.Weighted // of requests with records
	life          context.Context
	end           context.CancelFunc

	mu        sync.Mutex // guards all below
	can       Capabilities
	canUntil  time.Time
	lastOK    time.Time
	lastError Class
}

// Remote returns the record from which the client was built.
func (c *Client) Remote() model.Remote { return c.record }

func (c *Client) close() {
	c.end()
	c.pool.close()
}

// Slot is the right to have one batch in flight. The holder must release it.
type Slot struct{ c *Client }

// Slot waits for one of max_in_flight.
func (c *Client) Slot(ctx context.Context) (Slot, error) {
	clk, m := c.registry.opts.Clock, c.registry.metrics
	began := clk.Now()
	if err := c.slots.Acquire(ctx, 1); err != nil {
		return Slot{}, failure(Unavailable)
	}
	m.slotWait.WithLabelValues(c.record.Name).Observe(clk.Now().Sub(began).Seconds())
	return Slot{c}, nil
}

// Release lets the next batch have the slot.
func (s Slot) Release() { s.c.slots.Release(1) }

// Produce sends the body of a batch produce of n messages. nil means that the remote stored them all. The caller may
// reuse the body afterwards.
func (s Slot) Produce(ctx context.Context, topic string, body []byte, n int) error {
	c := s.c
	a, err := c.sendBatch(ctx, topic, body)
	if err != nil {
		return c.note(err)
	}
	var taken struct{ Accepted int }
	if a.status == http.StatusAccepted && a.decode(&taken) && taken.Accepted == n {
		return c.note(nil)
	}
	if a.bodyUnreadable() { // the remote may have been rolled back to an older release
		c.expireCapabilities()
	}
	return c.note(c.batchFailure(ctx, topic, a, n))
}

// sendBatch compresses a body if that is configured, the remote supports it, and it saves at least a tenth.
func (c *Client) sendBatch(ctx context.Context, topic string, body []byte) (*response, error) {
	send := func(wire []byte, zstd bool) (*response, error) {
		c.registry.metrics.bodyBytes.WithLabelValues(c.record.Name).Add(float64(len(body)))
		c.registry.metrics.wireBytes.WithLabelValues(c.record.Name).Add(float64(len(wire)))
		return c.do(ctx, request{path: batchPath(topic), body: wire, zstd: zstd})
	}
	if c.record.Limits.Compression == "zstd" {
		can, err := c.capabilities(ctx, topic)
		if err != nil {
			return nil, err
		}
		packed := body
		if can.Zstd {
			packed = c.registry.zstd.EncodeAll(body, nil)
		}
		if 10*len(packed) <= 9*len(body) {
			if a, err := send(packed, true); err != nil || !a.bodyUnreadable() {
				return a, err
			}
			_ = c.note(failure(Encoding))
			can.Zstd = false
			c.remember(can, millis(c.record.Limits.CheckIntervalMS))
		}
	}
	return send(bytes.Clone(body), false) // net/http may keep reading after an early response
}

// batchFailure refines answer.failure: it distinguishes a Narad without the route from another server, and a proxy
// that rejects a batch's content from one that rejects every batch.
func (c *Client) batchFailure(ctx context.Context, topic string, a *response, messages int) error {
	f := a.failure(messages)
	switch {
	case a.noRoute():
		if _, err := c.children(ctx, topic); err == nil {
			f.Class = NoBatchProduce
		}
	case messages > 0 && (f.Class == Edge || f.Class == Forbidden || f.Class == RedirectRefused) && a.status != http.StatusAccepted:
		if c.PassesEmpty(ctx, topic) {
			f.Class, f.ByProxy = RejectedRecord, true
		}
	case f.Class == RejectedRecord && f.ByProxy && !c.PassesEmpty(ctx, topic):
		f.Class = Edge
	}
	return f
}

// PassesEmpty sends a batch without a payload. Narad reports the missing payload if the request reaches it and the
// user may produce.
func (c *Client) PassesEmpty(ctx context.Context, topic string) bool {
	a, err := c.do(ctx, request{path: batchPath(topic), body: []byte(`{"messages":[{}]}`)})
	return err == nil && a.rejectsWith("message 0:")
}

// note records how an operation ended, and returns err.
func (c *Client) note(err error) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lastError = ClassOf(err); err == nil {
		c.lastOK = c.registry.opts.Clock.Now()
	} else if c.life.Err() == nil {
		c.registry.metrics.errors.WithLabelValues(c.record.Name, string(c.lastError)).Inc()
	}
	return err
}

func topicPath(topic string) string { return "/v1/topics/" + url.PathEscape(topic) }
func batchPath(topic string) string { return topicPath(topic) + "/produce/batch" }

// request is a POST if it has a body, else a GET.
type request struct {
	path      string
	body      []byte
	zstd      bool
	anonymous bool
}

// do makes one request. A response is not an error, whatever its status.
func (c *Client) do(ctx context.Context, r request) (*response, error) {
	if c.life.Err() != nil {
		return nil, failure(Unavailable)
	}
	ctx, cancel := context.WithTimeout(ctx, millis(c.record.Limits.RequestTimeoutMS))
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	clk, m, name := c.registry.opts.Clock, c.registry.metrics, c.record.Name
	began := clk.Now()
	a, err := c.roundTrip(ctx, r)
	if err == nil {
		a.older = c.knownOlder()
		m.requests.WithLabelValues(name, strconv.Itoa(a.status)).Inc()
		m.took.WithLabelValues(name).Observe(clk.Now().Sub(began).Seconds())
		if a.status/100 == 3 {
			m.refused.WithLabelValues(name, "redirect").Inc()
		}
		return a, nil
	}
	if c.life.Err() == nil { // otherwise its series may have been deleted
		m.requests.WithLabelValues(name, "error").Inc()
	}
	f := failure(ClassOf(err))
	if refused, ok := errors.AsType[*guardError](err); ok {
		m.refused.WithLabelValues(name, refused.reason).Inc()
		f.Class = DestinationRefused
	}
	f.ByProxy = f.Class == Unavailable
	return nil, f
}

func (c *Client) roundTrip(ctx context.Context, r request) (*response, error) {
	method, most := http.MethodGet, int64(readAnswerMax)
	if r.body != nil {
		method, most = http.MethodPost, batchAnswerMax
	}
	req, err := http.NewRequestWithContext(ctx, method, c.record.URL+r.path, bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	req.Header = http.Header{
		"Content-Type": {"application/json"}, "Accept-Encoding": {"identity"},
		"X-Narad-Client": {"remote-child"}, "User-Agent": {"narad/" + c.registry.opts.Version},
	}
	if !r.anonymous {
		req.Header.Set("Authorization", c.authorization)
	}
	if r.zstd {
		req.Header.Set("Content-Encoding", "zstd")
	}
	resp, err := c.pool.transport().RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode < http.StatusOK { // the body of a 101 is the connection, which ignores the context
		return &response{status: resp.StatusCode, header: resp.Header}, nil
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, most))
	return &response{status: resp.StatusCode, header: resp.Header, body: body}, err
}
