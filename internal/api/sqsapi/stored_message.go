package sqsapi

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strconv"

	"github.com/narad-mq/narad/internal/base/model"
)

// How a message of SQS is stored (SQS-100, SQS-105): the body is the payload, the group is the key, and the
// attributes are the headers, with their types. The trace header is part of the trace context.

// Names under model.TagSystem. They are stored, so they never change.
const (
	storedSender          = "sender"
	storedDeduplicationID = "dedup"
)

// encodingAttribute marks a body that is the base64 of a payload which is no text.
const encodingAttribute = "narad-encoding"

// storedHeaders encodes headers whose names are known to be valid and distinct.
func storedHeaders(hs ...model.Header) model.Headers {
	encoded, _ := model.EncodeHeaders(hs)
	return encoded
}

// shownMessage returns the body and the attributes of a message, whichever API it came through. The attributes
// are sorted by name, and each has a type that fits its value. The slice is the caller's; the bytes alias m.
func shownMessage(m *model.Message) (body []byte, attributes []model.Header) {
	if body = m.Payload; !isText(body) {
		body = base64.StdEncoding.AppendEncode(nil, body)
		attributes = []model.Header{{Name: []byte(encodingAttribute), Type: []byte(typeString), Value: []byte("base64")}}
	}
	for _, tag := range [...]model.Tag{model.TagHeaders, model.TagTrace} {
		earlier := attributes
		for h := range m.Attrs.Headers(tag).All() {
			taken := slices.ContainsFunc(earlier, func(e model.Header) bool { return bytes.Equal(e.Name, h.Name) })
			if !taken && isText(h.Name) && !model.IsAWSTrace(tag, h) {
				h.Type = shownType(h)
				attributes = append(attributes, h)
			}
		}
	}
	sortAttributes(attributes)
	return body, attributes
}

// shownType returns the type of a header as an attribute. A native header has none: it is a String, or Binary if
// a string cannot hold its value.
func shownType(h model.Header) []byte {
	base := baseType(h.Type)
	known := base != "" && isText(h.Type)
	switch {
	case known && base == typeBinary && len(h.Value) > 0:
		return h.Type
	case !isText(h.Value):
		return []byte(typeBinary)
	case known && base != typeBinary:
		return h.Type
	}
	return []byte(typeString)
}

// senderOf returns the user who sent a message, or "" if it was produced natively or with security off.
func senderOf(m *model.Message) string { return storedText(m, model.TagSystem, storedSender) }

// deduplicationIDOf returns the deduplication id with which a message was sent, or "".
func deduplicationIDOf(m *model.Message) string {
	return storedText(m, model.TagSystem, storedDeduplicationID)
}

// traceHeaderOf returns the AWSTraceHeader of a message, or "".
func traceHeaderOf(m *model.Message) string {
	return storedText(m, model.TagTrace, model.AWSTraceHeader)
}

func storedText(m *model.Message, tag model.Tag, name string) string {
	for h := range m.Attrs.Headers(tag).All() {
		if string(h.Name) == name && isText(h.Value) {
			return string(h.Value)
		}
	}
	return ""
}

// groupOf returns the group of a message, or "" if it has no key. A native key that is no text comes in base64,
// because consumers of a FIFO queue tell groups apart by it.
func groupOf(m *model.Message) string {
	if !isText(m.Key) {
		return base64.StdEncoding.EncodeToString(m.Key)
	}
	return string(m.Key)
}

// sequenceNumber returns the SequenceNumber of the message that was first stored at an offset (SQS-72).
func sequenceNumber(offset int64) string {
	const first uint64 = 1e19 // every sum has 20 digits, or is far beyond any log
	return strconv.FormatUint(first+uint64(offset), 10)
}
