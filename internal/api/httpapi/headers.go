package httpapi

import (
	"bytes"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/rawjson"
	"github.com/narad-mq/narad/internal/service/queue"
)

const (
	headerPrefix    = "Narad-Header-" // of a request header that is a header of the message
	messageIDHeader = "Narad-Message-Id"
)

// Bounds of the message headers that are given as request headers.
const (
	requestHeadersMax     = 32
	requestHeaderBytesMax = 8 << 10 // of names, without the prefix, and values
)

// Bounds of a trace context that is kept. The W3C format has 55 characters in a traceparent today, and
// asks that 512 of a tracestate be passed on.
const (
	traceparentMin = 55
	traceBytesMax  = 512
)

// requestHeaders returns the message headers of a request. HTTP does not preserve the case of a name,
// so names are in lower case. Repeated lines are one value, as a proxy may join them too.
func requestHeaders(h http.Header) (hs []model.Header, err error) {
	size := 0
	for name, values := range h {
		if name, ok := strings.CutPrefix(name, headerPrefix); ok {
			value := strings.Join(values, ", ")
			hs = append(hs, model.Header{Name: []byte(strings.ToLower(name)), Value: []byte(value)})
			size += len(name) + len(value)
		}
	}
	if len(hs) > requestHeadersMax || size > requestHeaderBytesMax {
		return nil, queue.InvalidHeader("%d %s* headers of %d bytes, at most %d of %d bytes; a batch takes more",
			len(hs), headerPrefix, size, requestHeadersMax, requestHeaderBytesMax)
	}
	return hs, nil
}

// rejectRequestHeaders rejects message headers on a batch as a whole.
func rejectRequestHeaders(h http.Header) error {
	for name := range h {
		if strings.HasPrefix(name, headerPrefix) {
			return queue.InvalidHeader(`a batch as a whole takes no %s* header: give each message a "headers" field`, headerPrefix)
		}
	}
	return nil
}

// traceContext returns the W3C trace context of a request, or nil. Libraries and proxies add it unasked,
// so a malformed one is left out and is no error.
func traceContext(h http.Header) model.Headers {
	parent := h["Traceparent"]
	if len(parent) != 1 || len(parent[0]) < traceparentMin || len(parent[0]) > traceBytesMax {
		return nil
	}
	hs := []model.Header{{Name: []byte("traceparent"), Value: []byte(parent[0])}}
	if state := strings.Join(h["Tracestate"], ","); state != "" && len(state) <= traceBytesMax {
		hs = append(hs, model.Header{Name: []byte("tracestate"), Value: []byte(state)})
	}
	encoded, _ := model.EncodeHeaders(hs) // the names are valid
	return encoded
}

// headersField reads an object of strings, or null. A member that is null is left out.
func headersField(s *rawjson.Scanner, field string) (hs []model.Header, err error) {
	if null, err := s.Null(); null {
		return nil, err
	}
	err = s.Object(field, func(name []byte) error {
		value, ok, err := s.OptionalText(field)
		switch {
		case err != nil:
			return err
		case !ok:
			return queue.InvalidHeader("header %.40q is not valid UTF-8: send it in base64, and name it in header_encodings", name)
		case len(hs) == model.HeadersMax:
			return queue.InvalidHeader("more than %d headers", model.HeadersMax)
		case value != nil:
			hs = append(hs, model.Header{Name: name, Value: value})
		}
		return nil
	})
	return hs, err
}

// decodeHeaders decodes in place the values that header_encodings names.
func decodeHeaders(hs, encodings []model.Header) (err error) {
	for _, e := range encodings {
		i := slices.IndexFunc(hs, func(h model.Header) bool { return bytes.Equal(h.Name, e.Name) })
		switch {
		case string(e.Value) != "base64":
			return &apiError{Status: 400, Code: "unknown_encoding", Text: "unknown value in header_encodings: want base64"}
		case i < 0:
			return queue.InvalidHeader("header_encodings names %.40q, which is not in headers", e.Name)
		}
		if hs[i].Value, err = decodeBase64(hs[i].Value); err != nil {
			return queue.InvalidHeader("header %.40q is not valid base64", e.Name)
		}
	}
	return nil
}

// shownHeaders returns the headers of a message as consumers see them: the producer's, its trace context,
// and the dead-letter data. Each name occurs once, and a producer cannot hide the dead-letter data.
func shownHeaders(a model.Attributes) (hs []model.Header) {
	if d, ok := a.DeadLetter(); ok {
		for _, h := range [...][2]string{
			{"narad-source-topic", d.Topic},
			{"narad-source-partition", strconv.Itoa(d.Partition)},
			{"narad-source-offset", strconv.FormatInt(d.Offset, 10)},
			{"narad-deliveries", strconv.Itoa(d.Deliveries)},
			{"narad-reason", d.Reason},
			{"narad-died-at", time.UnixMilli(d.DiedAt).UTC().Format("2006-01-02T15:04:05.000Z")},
		} {
			hs = append(hs, model.Header{Name: []byte(h[0]), Value: []byte(h[1])})
		}
	}
	for _, tag := range [...]model.Tag{model.TagHeaders, model.TagTrace} {
		earlier := hs
		for h := range a.Headers(tag).All() {
			if !model.IsAWSTrace(tag, h) && !slices.ContainsFunc(earlier, func(e model.Header) bool { return bytes.Equal(e.Name, h.Name) }) {
				hs = append(hs, h)
			}
		}
	}
	return hs
}

// appendHeaders appends the fields headers, header_encodings and header_types of a message object, where it has them.
func appendHeaders(dst []byte, a model.Attributes) []byte {
	hs := shownHeaders(a)
	dst = appendHeaderObject(dst, `,"headers":{`, hs, func(model.Header) bool { return true }, func(dst []byte, h model.Header) []byte {
		if utf8.Valid(h.Value) {
			return rawjson.AppendString(dst, h.Value)
		}
		return rawjson.AppendBase64(dst, h.Value)
	})
	dst = appendHeaderObject(dst, `,"header_encodings":{`, hs, func(h model.Header) bool { return !utf8.Valid(h.Value) },
		func(dst []byte, _ model.Header) []byte { return append(dst, `"base64"`...) })
	return appendHeaderObject(dst, `,"header_types":{`, hs, hasType, func(dst []byte, h model.Header) []byte { return rawjson.AppendString(dst, h.Type) })
}

// hasType reports whether a header has a type other than String, which is the same as none (SQS-105).
func hasType(h model.Header) bool { return len(h.Type) > 0 && string(h.Type) != "String" }

// appendHeaderObject appends an object with a member for each header that is wanted, or nothing if none is.
func appendHeaderObject(dst []byte, open string, hs []model.Header, wanted func(model.Header) bool, value func([]byte, model.Header) []byte) []byte {
	if !slices.ContainsFunc(hs, wanted) {
		return dst
	}
	dst = append(dst, open...)
	for _, h := range hs {
		if wanted(h) {
			dst = append(value(append(rawjson.AppendString(dst, h.Name), ':'), h), ',')
		}
	}
	dst[len(dst)-1] = '}'
	return dst
}
