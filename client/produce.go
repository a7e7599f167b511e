package client

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Produce stores one message. A nil error means that the message is synced to disk. After an [Uncertain] error
// it may have been stored anyway.
//
// If a response is lost, the client retries, which may store the message twice. [WithCautiousRetries] disables
// such retries. A message with an idempotency key is retried in either case, and stored once.
func (c *Client) Produce(ctx context.Context, topic string, m Message) error {
	_, err := c.ProduceID(ctx, topic, m)
	return err
}

// ProduceCommitted is like [Client.Produce], but waits until the message is visible to consumers and returns
// its position. If that takes longer than 5 s, the error is [Uncertain].
func (c *Client) ProduceCommitted(ctx context.Context, topic string, m Message) (Place, error) {
	if len(m.Headers) > 0 {
		_, at, err := c.produceAsBatch(ctx, topic, m, true)
		return at, err
	}
	r, err := produceRequest(topic, m)
	if err != nil {
		return Place{}, err
	}
	return fetch[Place](ctx, c, r.committed(), nil)
}

// commitWaitMax is how long a node waits for a commit.
const commitWaitMax = 5 * time.Second

// committed makes a produce request wait for the commit.
func (r *request) committed() *request {
	if r.query == nil {
		r.query = url.Values{}
	}
	r.query.Set("committed", "true")
	r.want, r.wait = http.StatusOK, commitWaitMax
	return r
}

func produceRequest(topic string, m Message) (*request, error) {
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("produce to %s: %w", topic, err)
	}
	q := m.Pin.query()
	m.setDelay(q)
	if len(m.Key) > 0 {
		q.Set("key", string(m.Key))
	}
	if m.TTL != 0 {
		q.Set("ttl", strconv.FormatInt(m.TTL.Milliseconds(), 10)+"ms")
	}
	return &request{
		op: opProduce, method: http.MethodPost, path: topicPath(topic, "/produce"), query: q,
		body: m.Payload, contentType: "application/octet-stream", want: http.StatusAccepted,
		idempotencyKey: m.IdempotencyKey, once: m.IdempotencyKey != "",
	}, nil
}

// ProduceBatch stores 1 to [BatchMessagesMax] messages, in order within each partition. Errors mean the same
// as for [Client.Produce]. With replicas or idempotency keys, a batch that fails may be partly stored. It
// returns [ErrBatchFull] for too many messages, or for more than [BatchBytesMax] bytes after encoding.
func (c *Client) ProduceBatch(ctx context.Context, topic string, ms []Message) error {
	body, err := batchBody(topic, ms)
	if err == nil {
		_, err = c.do(ctx, batchRequest(topic, body))
	}
	return err
}

// ProduceBatchCommitted is like [Client.ProduceBatch], but waits until all messages are visible to consumers
// and returns their positions in the order of ms. See [Client.ProduceCommitted].
func (c *Client) ProduceBatchCommitted(ctx context.Context, topic string, ms []Message) ([]Place, error) {
	body, err := batchBody(topic, ms)
	if err != nil {
		return nil, err
	}
	var out struct{ Positions []Place }
	if err := c.doJSON(ctx, batchRequest(topic, body).committed(), nil, &out); err != nil {
		return nil, err
	}
	if len(out.Positions) != len(ms) {
		return nil, unreadable(fmt.Errorf("produce to %s: the response has %d positions for %d messages", topic, len(out.Positions), len(ms)), opProduce)
	}
	return out.Positions, nil
}

func batchBody(topic string, ms []Message) ([]byte, error) {
	if len(ms) > BatchMessagesMax {
		return nil, fmt.Errorf("produce to %s: %w: %d messages, at most %d", topic, ErrBatchFull, len(ms), BatchMessagesMax)
	}
	for i := range ms {
		if err := ms[i].check(); err != nil {
			return nil, fmt.Errorf("produce to %s: message %d: %w", topic, i, err)
		}
	}
	body := encodeBatch(ms)
	if len(body) > BatchBytesMax {
		return nil, fmt.Errorf("produce to %s: %w: %d bytes, at most %d", topic, ErrBatchFull, len(body), BatchBytesMax)
	}
	return body, nil
}

func batchRequest(topic string, body []byte) *request {
	return &request{
		op: opProduce, method: http.MethodPost, path: topicPath(topic, "/produce/batch"),
		body: body, contentType: jsonType, want: http.StatusAccepted,
	}
}

const (
	idempotencyKeyMax = 256
	ttlMax            = 365 * 24 * time.Hour
)

// check rejects a message that no server would accept.
func (m *Message) check() error {
	switch n := len(m.Payload); {
	case n == 0:
		return fmt.Errorf("%w: message required", ErrBadRequest)
	case n > MessageBytesMax:
		return fmt.Errorf("%w: %d bytes of payload, at most %d", ErrTooLarge, n, MessageBytesMax)
	}
	if err := m.checkDelay(); err != nil {
		return err
	}
	if k := m.IdempotencyKey; len(k) > idempotencyKeyMax || !utf8.ValidString(k) || strings.ContainsFunc(k, unicode.IsControl) {
		return fmt.Errorf("%w: an idempotency key has 1 to %d bytes of text", ErrBadRequest, idempotencyKeyMax)
	}
	if m.TTL != 0 && (m.TTL < time.Millisecond || m.TTL > ttlMax) {
		return fmt.Errorf("%w: a TTL of %v: want 1ms to %v, or 0 for none", ErrBadRequest, m.TTL, ttlMax)
	}
	return m.checkHeaders()
}

// The frame of a batch body.
const (
	batchHead = `{"messages":[`
	batchTail = `]}`
)

// encodeBatch writes the body of a batch produce.
func encodeBatch(ms []Message) []byte {
	size := len(batchHead) + len(batchTail)
	for i := range ms {
		size += len(ms[i].Payload)*4/3 + len(ms[i].Key)*2 + 96
	}
	b := append(make([]byte, 0, size), batchHead...)
	for i := range ms {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendMessage(b, &ms[i])
	}
	return append(b, batchTail...)
}

// appendMessage encodes one message of a batch. A JSON payload is embedded unchanged and any other as base64,
// so that the server stores exactly the given bytes.
func appendMessage(b []byte, m *Message) []byte {
	b = append(b, `{"payload":`...)
	if plainJSON(m.Payload) {
		b = append(b, m.Payload...)
	} else {
		b = appendBase64(b, m.Payload)
		b = append(b, `,"payload_encoding":"base64"`...)
	}
	if len(m.Key) > 0 {
		b = appendKey(b, m.Key)
	}
	b = m.appendDelay(b)
	if m.Pin.set() {
		b = append(b, `,"partition":`...)
		b = strconv.AppendInt(b, int64(m.Pin.number()), 10)
	}
	if m.IdempotencyKey != "" {
		b = appendString(append(b, `,"idempotency_key":`...), m.IdempotencyKey)
	}
	if m.TTL != 0 {
		b = strconv.AppendInt(append(b, `,"ttl_ms":`...), m.TTL.Milliseconds(), 10)
	}
	if len(m.Headers) > 0 {
		b = appendHeaders(b, m.Headers)
	}
	return append(b, '}')
}

func appendBase64(b, p []byte) []byte {
	b = append(b, '"')
	b = base64.StdEncoding.AppendEncode(b, p)
	return append(b, '"')
}

func appendKey(b, key []byte) []byte {
	b = append(b, `,"key":`...)
	if !utf8.Valid(key) {
		b = appendBase64(b, key)
		return append(b, `,"key_encoding":"base64"`...)
	}
	return appendString(b, string(key))
}

// appendString writes s, which must be valid UTF-8, as a JSON string.
func appendString(b []byte, s string) []byte {
	b = append(b, '"')
	from := 0
	for i := range len(s) {
		c := s[i]
		if c >= ' ' && c != '"' && c != '\\' {
			continue
		}
		b = append(b, s[from:i]...)
		from = i + 1
		if c < ' ' {
			const hex = "0123456789abcdef"
			b = append(b, `\u00`...)
			b = append(b, hex[c>>4], hex[c&15])
		} else {
			b = append(b, '\\', c)
		}
	}
	b = append(b, s[from:]...)
	return append(b, '"')
}
