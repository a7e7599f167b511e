package queue

import (
	"fmt"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/model"
)

// ErrHeadersTooLarge rejects a message whose headers and payload exceed the bound that they share.
var ErrHeadersTooLarge = &model.Refusal{Status: 413, Code: ErrPayloadTooLarge.Code, Text: "message too large: payload and headers share 1 MiB"}

// reservedPrefix begins the names of the headers that the server adds.
const reservedPrefix = "narad-"

// InvalidHeader is the error for a header that a produce must not have.
func InvalidHeader(format string, args ...any) error {
	return &model.Refusal{Status: 400, Code: "invalid_header", Text: fmt.Sprintf(format, args...)}
}

// WithHeaders returns a copy of a with the headers that a producer gave through the native API.
// Trace context is kept apart, so that a retry under an idempotency key may have another. It reorders hs.
func WithHeaders(a model.Attributes, hs []model.Header) (model.Attributes, error) {
	if len(hs) > model.HeadersMax {
		return nil, InvalidHeader("%d headers, at most %d", len(hs), model.HeadersMax)
	}
	var trace []model.Header
	for _, h := range hs {
		if n := len(reservedPrefix); len(h.Name) >= n && strings.EqualFold(string(h.Name[:n]), reservedPrefix) {
			return nil, InvalidHeader("header %.40q: names that begin with %s are reserved", h.Name, reservedPrefix)
		}
		if isTrace(h) {
			trace = append(trace, h)
		}
	}
	a, err := withEncoded(a, model.TagHeaders, slices.DeleteFunc(hs, isTrace))
	if err != nil {
		return nil, err
	}
	return withEncoded(a, model.TagTrace, trace)
}

func isTrace(h model.Header) bool {
	return string(h.Name) == "traceparent" || string(h.Name) == "tracestate"
}

func withEncoded(a model.Attributes, tag model.Tag, hs []model.Header) (model.Attributes, error) {
	encoded, err := model.EncodeHeaders(hs)
	switch {
	case err != nil:
		return nil, InvalidHeader("%s", strings.TrimPrefix(err.Error(), model.ErrInvalid.Error()+": "))
	case encoded == nil:
		return a, nil
	}
	return a.With(tag, encoded), nil
}

func checkHeadersSize(c *model.Content) error {
	if len(c.Payload)+len(c.Attrs) > model.PayloadBytesMax && len(c.Payload)+c.Attrs.Headers(model.TagHeaders).Size() > model.PayloadBytesMax {
		return ErrHeadersTooLarge
	}
	return nil
}
