package client

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// request describes one API call.
type request struct {
	op           op
	method, path string
	query        url.Values
	body         []byte
	contentType  string
	wait         time.Duration // added to the client's timeout
	want         int           // the status of a success
	orEmpty      bool          // 204 is a success too
	limit        int           // maximum attempts; 0 = the client's setting

	idempotencyKey string
	once           bool // idempotent: a retry cannot store anything twice
}

// reply is the response to a request.
type reply struct {
	status    int
	body      []byte
	messageID string
	paused    bool   // the topic of a consume
	acks      string // the ackHeader of a consume
	attempts  int
	uncertain bool // an earlier attempt may have taken effect
}

// longPause is the retry delay from which a retry is logged as a warning.
const longPause = time.Second

// do sends r to the nodes in turn until one serves it. It stops at the attempt limit, or when a retry is not
// safe.
func (c *Client) do(ctx context.Context, r *request) (reply, error) {
	var (
		last      *node
		uncertain bool
		limit     = c.opt.retries
	)
	if r.limit > 0 {
		limit = r.limit
	}
	for attempt := 1; ; attempt++ {
		if c.closed.Load() {
			return reply{attempts: attempt - 1, uncertain: uncertain}, wrap(ErrClosed, r.op, attempt-1, uncertain)
		}
		n := c.nodes.pick(time.Now(), last)
		last = n
		rep, err := c.attempt(ctx, n, r)
		if err == nil {
			rep.attempts, rep.uncertain = attempt, uncertain
			return rep, nil
		}
		if ctx.Err() != nil || attempt >= limit || !safeToRetry(err, r.op, c.opt.cautious && !r.once) {
			return reply{attempts: attempt, uncertain: uncertain}, wrap(err, r.op, attempt, uncertain)
		}
		uncertain = uncertain || mayHaveApplied(err, r.op)
		d, ok := c.delay(err, r.op, n, attempt)
		if ok {
			level := slog.LevelDebug
			if d >= longPause {
				level = slog.LevelWarn
			}
			c.opt.log.Log(ctx, level, "waiting to retry", "for", d, "method", r.method, "path", r.path, "err", err)
		}
		if !ok || !pause(ctx, d) {
			return reply{attempts: attempt, uncertain: uncertain}, wrap(err, r.op, attempt, uncertain)
		}
	}
}

// attempt sends r to n once and updates the health of n. An ack, nack or extend is safe to retry and has a
// lease at stake, so it leaves half of the call's remaining time for another node.
func (c *Client) attempt(ctx context.Context, n *node, r *request) (reply, error) {
	limit := c.opt.timeout + r.wait
	if end, ok := ctx.Deadline(); ok && r.op == opSettle && len(c.nodes.all) > 1 {
		limit = min(limit, time.Until(end)/2)
	}
	tctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	rep, err := c.send(tctx, n.base, r)
	var apiErr *Error
	switch {
	case err == nil:
		c.nodes.ok(n)
	case errors.As(err, &apiErr):
		c.recordError(n, apiErr, r.op)
	case ctx.Err() == nil, r.wait == 0 && errors.Is(ctx.Err(), context.DeadlineExceeded):
		c.nodes.failed(n, time.Now(), err)
	}
	return rep, err
}

// recordError updates the health of a node from its error response.
func (c *Client) recordError(n *node, e *Error, o op) {
	about := aboutNode(e, o)
	if e.RetryAfter > 0 && about {
		c.nodes.pause(n, time.Now().Add(min(e.RetryAfter, retryAfterMax)))
	}
	switch {
	case e.Status == http.StatusServiceUnavailable && about, e.Status == http.StatusInternalServerError, e.Status == http.StatusGatewayTimeout:
		c.nodes.failed(n, time.Now(), e)
	case e.Status < 500 && e.Status != http.StatusTooManyRequests:
		c.nodes.ok(n)
	}
}

// delay returns how long to wait before the next attempt: the backoff, or the server's Retry-After if that is
// longer. Retry-After is ignored if it concerns only that node and another node is usable. The result is false
// if Retry-After exceeds retryAfterMax.
func (c *Client) delay(err error, o op, n *node, attempt int) (time.Duration, bool) {
	d := c.backoff(attempt)
	var e *Error
	if !errors.As(err, &e) || e.RetryAfter == 0 {
		return d, true
	}
	if aboutNode(e, o) && c.nodes.other(n, time.Now()) {
		return d, true
	}
	return max(d, e.RetryAfter), e.RetryAfter <= retryAfterMax
}

// backoff returns the delay after the given number of consecutive failures: exponential, with full jitter.
// Every retry in this package uses it.
func (c *Client) backoff(attempt int) time.Duration {
	limit := c.opt.backoffMax
	if shift := attempt - 1; shift < 32 && c.opt.backoff<<shift < limit {
		limit = c.opt.backoff << shift
	}
	return rand.N(limit) + 1
}

// pause sleeps for d. It returns false if ctx ends first, and does so at once if its deadline is nearer than
// d.
func pause(ctx context.Context, d time.Duration) bool {
	if end, ok := ctx.Deadline(); ok && time.Until(end) < d {
		return false
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// send makes one attempt. Its error is an *Error or a *ConnError, unless the request
// cannot be built.
func (c *Client) send(ctx context.Context, base string, r *request) (reply, error) {
	resp, err := c.open(ctx, base, r)
	if err != nil {
		return reply{}, err
	}
	defer resp.Body.Close()
	b, err := readBody(resp)
	if err != nil {
		return reply{}, &ConnError{Node: base, Sent: true, Err: fmt.Errorf("read response: %w", err)}
	}
	return reply{
		status: resp.StatusCode, body: b, messageID: resp.Header.Get("Narad-Message-Id"),
		paused: resp.Header.Get("X-Narad-Paused") == "true", acks: resp.Header.Get(ackHeader),
	}, nil
}

// open sends a request and returns a successful response, whose body the caller must close.
func (c *Client) open(ctx context.Context, base string, r *request) (*http.Response, error) {
	target := base + r.path
	if len(r.query) > 0 {
		target += "?" + r.query.Encode()
	}
	var body io.Reader
	if r.body != nil {
		body = bytes.NewReader(r.body)
	}
	req, err := http.NewRequestWithContext(ctx, r.method, target, body)
	if err != nil {
		return nil, fmt.Errorf("narad client: %w", err)
	}
	req.Header["X-Narad-Client"] = []string{c.opt.name}
	req.Header["Accept"] = []string{"*/*"} // exempts this client from the server's http.legacy_clients
	if r.contentType != "" {
		req.Header["Content-Type"] = []string{r.contentType}
	}
	if r.idempotencyKey != "" {
		req.Header["Idempotency-Key"] = []string{r.idempotencyKey}
		// With this header net/http would resend the request by itself when a reused connection
		// breaks, and hide an attempt that may have been stored. It cannot without GetBody.
		req.GetBody = nil
	}
	if c.auth != "" {
		req.Header["Authorization"] = []string{c.auth}
	}
	resp, err := c.http.Do(req)
	if err != nil {
		if u, ok := errors.AsType[*url.Error](err); ok { // its text repeats the URL, which may hold a message key
			err = u.Err
		}
		return nil, &ConnError{Node: base, Sent: !unsent(err), Err: err}
	}
	if resp.StatusCode != r.want && (!r.orEmpty || resp.StatusCode != http.StatusNoContent) {
		defer resp.Body.Close()
		return nil, responseError(resp, base)
	}
	return resp, nil
}

// unsent reports whether err occurred before a connection was established.
func unsent(err error) bool {
	var e *net.OpError
	var untrusted *tls.CertificateVerificationError
	return errors.As(err, &e) && e.Op == "dial" || errors.As(err, &untrusted) || errors.Is(err, http.ErrSchemeMismatch)
}

func readBody(resp *http.Response) ([]byte, error) {
	n := resp.ContentLength
	switch {
	case n == 0 || resp.StatusCode == http.StatusNoContent:
		return nil, nil
	case n > responseBytesMax:
		return nil, fmt.Errorf("%d bytes, over the limit of %d", n, responseBytesMax)
	case n > 0:
		b := make([]byte, n)
		_, err := io.ReadFull(resp.Body, b)
		return b, err
	}
	b, err := io.ReadAll(io.LimitReader(resp.Body, responseBytesMax+1))
	if err == nil && len(b) > responseBytesMax {
		err = fmt.Errorf("more than %d bytes", responseBytesMax)
	}
	return b, err
}

func responseError(resp *http.Response, base string) *Error {
	e := &Error{Status: resp.StatusCode, Node: base, RetryAfter: retryAfter(resp.Header.Get("Retry-After")), acks: resp.Header.Get(ackHeader)}
	b, err := io.ReadAll(io.LimitReader(resp.Body, errorBytesMax))
	if err != nil {
		return e // the status says enough
	}
	var j struct {
		Error, Code string
		Reasons     *[]Blocker
	}
	if json.Unmarshal(b, &j) == nil && j.Error != "" {
		e.Message, e.Code, e.reasons = j.Error, j.Code, j.Reasons
	} else {
		e.Message = strings.TrimSpace(string(b))
	}
	return e
}

// retryAfter parses a Retry-After header: seconds, or a date as some load balancers send it.
func retryAfter(v string) time.Duration {
	if v == "" {
		return 0
	}
	if s, err := strconv.ParseInt(v, 10, 32); err == nil {
		return max(0, time.Duration(s)*time.Second)
	}
	if at, err := http.ParseTime(v); err == nil {
		return max(0, time.Until(at))
	}
	return 0
}

const jsonType = "application/json"

// doJSON sends in as the JSON body and decodes the response into out. Either may be nil.
func (c *Client) doJSON(ctx context.Context, r *request, in, out any) error {
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return fmt.Errorf("narad client: %s %s: %w", r.method, r.path, err)
		}
		r.body, r.contentType = b, jsonType
	}
	rep, err := c.do(ctx, r)
	if err != nil || out == nil {
		return err
	}
	if err := json.Unmarshal(rep.body, out); err != nil {
		return unreadable(fmt.Errorf("narad client: %s %s: decode response: %w", r.method, r.path, err), r.op)
	}
	return nil
}

// fetch is doJSON that returns the decoded response.
func fetch[T any](ctx context.Context, c *Client, r *request, in any) (out T, err error) {
	err = c.doJSON(ctx, r, in, &out)
	return out, err
}

// getRequest returns a GET request that expects 200.
func getRequest(path string, query url.Values) *request {
	return &request{op: opRead, method: http.MethodGet, path: path, query: query, want: http.StatusOK}
}

func topicPath(topic, rest string) string { return "/v1/topics/" + url.PathEscape(topic) + rest }
