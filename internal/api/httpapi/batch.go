package httpapi

import (
	"bytes"
	"cmp"
	"encoding/base64"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// encoding is a payload_encoding or key_encoding as sent.
type encoding uint8

const (
	encodingNone encoding = iota
	encodingBase64
	encodingUnknown
)

// batchElement is one element of "messages", decoded but not yet checked.
type batchElement struct {
	payload                  []byte // the value as written; nil = absent
	key                      []byte
	attrs                    model.Attributes // only from a remote child
	keyBad                   bool             // the key is not valid UTF-8
	payloadEncoding          encoding
	keyEncoding              encoding
	partition                int64
	ttlMS                    int64
	pinned                   bool
	idempotencyKey           []byte // nil = absent
	delay                    model.Delay
	source                   ingress.SourcePosition
	headers, headerEncodings []model.Header   // while the element is read
	given                    model.Attributes // attrs, the headers and the TTL
	givenErr                 error
}

// noSource is the position of an element that names none.
func noSource() ingress.SourcePosition { return ingress.SourcePosition{Offset: -1, TimeMS: -1} }

// decodeBatch reads the body of a batch produce: first the whole JSON text, stopping at
// the 1,001st element, then the fields of each message. Payloads and keys alias body, which
// belongs to the messages from then on. The ingress checks partition range and schema. The
// stream is nil unless the batch has an origin or a topic id.
func decodeBatch(body []byte) ([]ingress.Message, *ingress.Stream, error) {
	elements, stream, err := scanBatch(body)
	if err != nil {
		return nil, nil, err
	}
	if len(elements) == 0 {
		return nil, nil, queue.ErrNoMessages
	}
	messages := make([]ingress.Message, len(elements))
	for i := range elements {
		if messages[i], err = elements[i].message(); err != nil {
			return nil, nil, request.InMessage(i, request.Translate("produce", err))
		}
		if stream != nil {
			stream.Positions = append(stream.Positions, elements[i].source)
		} else if elements[i].source != noSource() {
			return nil, nil, request.InMessage(i, request.Invalid("source_offset and source_time_ms go with an origin"))
		} else if elements[i].attrs != nil {
			return nil, nil, request.InMessage(i, request.Invalid("attributes go with an origin"))
		}
	}
	return messages, stream, nil
}

// elementsHint is the initial capacity of the list of elements.
const elementsHint = 128

func scanBatch(body []byte) ([]batchElement, *ingress.Stream, error) {
	s := rawjson.NewScanner(body)
	var elements []batchElement
	var element batchElement
	field := func(name []byte) error { return batchField(s, name, &element) }
	elem := func() error {
		if len(elements) == model.BatchMessagesMax {
			return queue.ErrTooManyMessages
		}
		if elements == nil {
			elements = make([]batchElement, 0, elementsHint)
		}
		element = batchElement{source: noSource()}
		if err := s.Object("messages", field); err != nil {
			return err
		}
		element.encodeAttributes()
		elements = append(elements, element)
		return nil
	}
	var stream *ingress.Stream
	err := s.Object("body", func(name []byte) error {
		if string(name) != "messages" {
			stream = cmp.Or(stream, &ingress.Stream{})
			return streamField(s, name, stream)
		}
		if null, err := s.Null(); null {
			return err
		}
		if elements != nil {
			return request.InvalidJSON(`json: field "messages" appears twice`)
		}
		return s.Array("messages", elem)
	})
	if err != nil {
		return nil, nil, err
	}
	return elements, stream, s.End()
}

// streamField reads a field of the body other than messages.
func streamField(s *rawjson.Scanner, name []byte, stream *ingress.Stream) error {
	into := &stream.Origin
	if string(name) == "topic_id" {
		into = &stream.TopicID
	} else if string(name) != "origin" {
		return rawjson.UnknownField(name)
	}
	text, ok, err := s.OptionalText(string(name))
	if err == nil && !ok {
		return request.Invalid(string(name) + " is not valid UTF-8")
	}
	*into = string(text)
	return err
}

// sourceField reads a source offset or time; null is -1.
func sourceField(s *rawjson.Scanner, field string) (int64, error) {
	v, set, err := s.OptionalInt(field)
	if !set {
		return -1, err
	}
	return v, nil
}

// batchField reads one field of an element. Of repeated fields, the last one wins.
func batchField(s *rawjson.Scanner, name []byte, e *batchElement) (err error) {
	switch string(name) {
	case "payload":
		e.payload, err = s.Raw()
	case "payload_encoding":
		e.payloadEncoding, err = encodingField(s, "payload_encoding")
	case "key_encoding":
		e.keyEncoding, err = encodingField(s, "key_encoding")
	case "key":
		var ok bool
		e.key, ok, err = s.OptionalText("key")
		e.keyBad = !ok
	case "partition":
		e.partition, e.pinned, err = s.OptionalInt("partition")
	case "source_offset":
		e.source.Offset, err = sourceField(s, "source_offset")
	case "source_time_ms":
		e.source.TimeMS, err = sourceField(s, "source_time_ms")
	case "ttl_ms":
		e.ttlMS, _, err = s.OptionalInt("ttl_ms")
	case "headers":
		e.headers, err = headersField(s, "headers")
	case "header_encodings":
		e.headerEncodings, err = headersField(s, "header_encodings")
	case "attributes":
		e.attrs, err = attributesField(s)
	case "delay_ms":
		err = delayField(s, "delay_ms", &e.delay)
	case "deliver_at_ms":
		err = delayField(s, "deliver_at_ms", &e.delay)
	case "idempotency_key":
		e.idempotencyKey, _, err = s.OptionalText("idempotency_key")
	default:
		return rawjson.UnknownField(name)
	}
	return err
}

func attributesField(s *rawjson.Scanner) (a model.Attributes, err error) {
	text, ok, err := s.OptionalText("attributes")
	if err == nil && (!ok || a.UnmarshalText(text) != nil) {
		err = request.Invalid("attributes are malformed, or need a newer release")
	}
	return a, err
}

func encodingField(s *rawjson.Scanner, field string) (encoding, error) {
	v, ok, err := s.OptionalText(field)
	switch {
	case err != nil:
		return encodingNone, err
	case v == nil && ok:
		return encodingNone, nil
	case string(v) == "base64":
		return encodingBase64, nil
	case string(v) == "json" && field == "payload_encoding":
		return encodingNone, nil // as consumes mark a JSON string
	}
	return encodingUnknown, nil
}

// message checks and decodes one element. Its errors do not include the element's index.
func (e *batchElement) message() (ingress.Message, error) {
	m := ingress.Message{Content: model.Content{Payload: e.payload, Key: e.key, Attrs: e.given}, Partition: model.AnyPartition, Delay: e.delay}
	if e.payload == nil {
		return m, queue.ErrNoPayload
	}
	switch e.payloadEncoding {
	case encodingUnknown:
		return m, &apiError{Status: 400, Code: "unknown_encoding", Text: "unknown payload_encoding: want base64 or json"}
	case encodingBase64:
		s := rawjson.NewScanner(e.payload)
		if s.Peek() != '"' {
			return m, errPayloadBase64
		}
		text, _, err := s.Text()
		if err != nil {
			return m, errPayloadBase64
		}
		if m.Payload, err = decodeBase64(text); err != nil {
			return m, errPayloadBase64
		}
	}
	if err := queue.CheckPayload(m.Payload); err != nil {
		return m, err
	}
	if err := e.decodeKey(&m); err != nil {
		return m, err
	}
	if e.givenErr != nil {
		return m, e.givenErr
	}
	if e.idempotencyKey != nil {
		m.IdempotencyKey = string(e.idempotencyKey)
		if err := queue.CheckIdempotencyKey(m.IdempotencyKey); err != nil {
			return m, err
		}
	}
	if e.pinned {
		if e.partition < 0 || e.partition > 1<<31-1 {
			return m, errPartitionRange
		}
		m.Partition = int(e.partition)
	}
	return m, nil
}

// encodeAttributes puts the headers and the TTL in their stored form, which takes less memory than the text that they came from.
func (e *batchElement) encodeAttributes() {
	if e.givenErr = decodeHeaders(e.headers, e.headerEncodings); e.givenErr == nil {
		e.given, e.givenErr = queue.WithHeaders(e.attrs, e.headers)
	}
	if e.givenErr == nil && e.ttlMS != 0 {
		e.given, e.givenErr = queue.WithTTL(e.given, e.ttlMS)
	}
	e.headers, e.headerEncodings = nil, nil
}

func (e *batchElement) decodeKey(m *ingress.Message) (err error) {
	switch {
	case e.keyBad:
		return &apiError{Status: 400, Code: "invalid_key", Text: "key is not valid UTF-8: send it with key_encoding base64"}
	case e.keyEncoding == encodingUnknown:
		return &apiError{Status: 400, Code: "unknown_encoding", Text: "unknown key_encoding: want base64"}
	case e.keyEncoding == encodingBase64:
		if m.Key, err = decodeBase64(e.key); err != nil {
			return errKeyBase64
		}
	}
	if len(m.Key) == 0 {
		m.Key = nil
	}
	return nil
}

// decodeBase64 decodes standard padded base64, without the line breaks that the
// standard library lets through.
func decodeBase64(src []byte) ([]byte, error) {
	if i := max(bytes.IndexByte(src, '\r'), bytes.IndexByte(src, '\n')); i >= 0 {
		return nil, base64.CorruptInputError(i)
	}
	dst := make([]byte, base64.StdEncoding.DecodedLen(len(src)))
	n, err := base64.StdEncoding.Decode(dst, src)
	return dst[:n:n], err
}
