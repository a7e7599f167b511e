package client

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"
)

// ProduceID is like [Client.Produce], and returns the id that deliveries of the message show. For a duplicate
// under an idempotency key, that is the id of the first message. A node of an older release returns "".
func (c *Client) ProduceID(ctx context.Context, topic string, m Message) (string, error) {
	if len(m.Headers) > 0 {
		id, _, err := c.produceAsBatch(ctx, topic, m, false)
		return id, err
	}
	r, err := produceRequest(topic, m)
	if err != nil {
		return "", err
	}
	rep, err := c.do(ctx, r)
	return rep.messageID, err
}

// ProduceBatchIDs is like [Client.ProduceBatch], and returns the ids in the order of ms. See [Client.ProduceID].
func (c *Client) ProduceBatchIDs(ctx context.Context, topic string, ms []Message) ([]string, error) {
	body, err := batchBody(topic, ms)
	if err != nil {
		return nil, err
	}
	out, err := fetch[batchResponse](ctx, c, batchRequest(topic, body), nil)
	if err != nil {
		return nil, err
	}
	ids := make([]string, len(ms))
	copy(ids, out.IDs)
	return ids, nil
}

type batchResponse struct {
	Positions []Place
	IDs       []string
}

// produceAsBatch sends a message with headers as a batch of one. Request headers would lose the case of
// the names, could not hold all bytes, and would be ignored by a node of an older release.
func (c *Client) produceAsBatch(ctx context.Context, topic string, m Message, committed bool) (id string, at Place, err error) {
	if err := m.check(); err != nil {
		return "", at, fmt.Errorf("produce to %s: %w", topic, err)
	}
	r := batchRequest(topic, encodeBatch([]Message{m}))
	if r.once = m.IdempotencyKey != ""; committed {
		r.committed()
	}
	out, err := fetch[batchResponse](ctx, c, r, nil)
	if _, own := RefusedMessage(err, 1); own != nil {
		return "", at, own
	}
	switch {
	case err != nil:
		return "", at, err
	case len(out.IDs) != 1 || committed && len(out.Positions) != 1:
		return "", at, unreadable(fmt.Errorf("produce to %s: the response is not about one message", topic), opProduce)
	case committed:
		at = out.Positions[0]
	}
	return out.IDs[0], at, nil
}

// checkHeaders rejects headers that cannot be encoded, or that do not fit beside the payload.
func (m *Message) checkHeaders() error {
	size := len(m.Payload)
	for name, value := range m.Headers {
		if name == "" || !utf8.ValidString(name) {
			return fmt.Errorf("%w: header name %q: want UTF-8 text", ErrBadRequest, name)
		}
		size += len(name) + len(value)
	}
	switch {
	case len(m.Headers) > HeadersMax:
		return fmt.Errorf("%w: %d headers, at most %d", ErrBadRequest, len(m.Headers), HeadersMax)
	case size > MessageBytesMax:
		return fmt.Errorf("%w: %d bytes of payload and headers, at most %d", ErrTooLarge, size, MessageBytesMax)
	}
	return nil
}

// appendHeaders encodes the headers of a message in a batch, which has at least one.
func appendHeaders(b []byte, headers map[string]string) []byte {
	var encodings []byte
	b = append(b, `,"headers":{`...)
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		b = append(appendString(b, name), ':')
		if value := headers[name]; utf8.ValidString(value) {
			b = appendString(b, value)
		} else {
			b = appendBase64(b, []byte(value))
			encodings = append(appendString(encodings, name), `:"base64",`...)
		}
		b = append(b, ',')
	}
	if b[len(b)-1] = '}'; encodings != nil {
		b = append(append(b, `,"header_encodings":{`...), encodings...)
		b[len(b)-1] = '}'
	}
	return b
}

// decodeHeaders decodes the fields headers and header_encodings of a message object; the second may be nil.
func decodeHeaders(headers, encodings []byte) (out map[string]string, err error) {
	var encodingOf map[string]string
	if err = json.Unmarshal(headers, &out); err == nil && encodings != nil {
		err = json.Unmarshal(encodings, &encodingOf)
	}
	if err != nil {
		return nil, fmt.Errorf("headers: %w", err)
	}
	for name, encoding := range encodingOf {
		if text, ok := out[name]; ok {
			value, err := decodeText(text, encoding)
			if err != nil {
				return nil, fmt.Errorf("header %q: %w", name, err)
			}
			out[name] = string(value)
		}
	}
	return out, nil
}
