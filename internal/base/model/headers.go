package model

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"unicode/utf8"
)

// Bounds of the headers of one message, whichever API they come through.
const (
	HeadersMax    = 128
	HeaderNameMax = 256 // characters of a name, and of a type
)

// Header is one header of a message. Name and Type are UTF-8, and the case of a name counts.
type Header struct {
	Name  []byte
	Type  []byte // empty = none
	Value []byte // any bytes
}

// AWSTraceHeader is the name under TagTrace of the trace header of SQS (SQS-54).
const AWSTraceHeader = "AWSTraceHeader"

// IsAWSTrace reports whether a header under a tag is that trace header, which no API shows among the producer's.
func IsAWSTrace(tag Tag, h Header) bool { return tag == TagTrace && string(h.Name) == AWSTraceHeader }

// Headers is the value of TagHeaders, TagTrace or TagSystem. It holds name, type and value of each
// header, each after its uvarint length, in byte order of the names.
type Headers []byte

// EncodeHeaders sorts hs by name and encodes them. It returns nil for none. Its errors are ErrInvalid.
func EncodeHeaders(hs []Header) (Headers, error) {
	if len(hs) == 0 {
		return nil, nil
	}
	if len(hs) > HeadersMax {
		return nil, fmt.Errorf("%w: %d headers, at most %d", ErrInvalid, len(hs), HeadersMax)
	}
	slices.SortFunc(hs, func(a, b Header) int { return bytes.Compare(a.Name, b.Name) })
	size := 0
	for i, h := range hs {
		switch {
		case len(h.Name) == 0 || !validHeaderName(h.Name):
			return nil, fmt.Errorf("%w: header name %.40q: want 1 to %d characters of UTF-8", ErrInvalid, h.Name, HeaderNameMax)
		case !validHeaderName(h.Type):
			return nil, fmt.Errorf("%w: type of header %q: want at most %d characters of UTF-8", ErrInvalid, h.Name, HeaderNameMax)
		case i > 0 && bytes.Equal(h.Name, hs[i-1].Name):
			return nil, fmt.Errorf("%w: header %q is given twice", ErrInvalid, h.Name)
		}
		size += h.size() + 3*binary.MaxVarintLen16
	}
	out := make([]byte, 0, size)
	for _, h := range hs {
		out = appendSized(appendSized(appendSized(out, h.Name), h.Type), h.Value)
	}
	return out, nil
}

func (h Header) size() int { return len(h.Name) + len(h.Type) + len(h.Value) }

func validHeaderName(b []byte) bool { return utf8.Valid(b) && utf8.RuneCount(b) <= HeaderNameMax }

// Headers returns the headers under a tag, or nil. They alias a.
func (a Attributes) Headers(tag Tag) Headers { return a.Get(tag) }

// All yields the headers up to the end of hs, or up to one that is cut short. They alias hs.
func (hs Headers) All() iter.Seq[Header] {
	return func(yield func(Header) bool) {
		for h, rest, ok := cutHeader(hs); ok && yield(h); {
			h, rest, ok = cutHeader(rest)
		}
	}
}

// Size returns the bytes of all names, types and values, which count against the payload's bound.
func (hs Headers) Size() (n int) {
	for h := range hs.All() {
		n += h.size()
	}
	return n
}

func cutHeader(b []byte) (h Header, rest []byte, ok bool) {
	h.Name, rest, _ = cutSized(b)
	h.Type, rest, _ = cutSized(rest)
	h.Value, rest, ok = cutSized(rest)
	return h, rest, ok
}

// validHeaders reports whether EncodeHeaders accepts the headers in b, and they are in its order.
func validHeaders(b []byte) bool {
	var last []byte
	for range HeadersMax {
		h, rest, ok := cutHeader(b)
		if !ok || bytes.Compare(h.Name, last) <= 0 || !validHeaderName(h.Name) || !validHeaderName(h.Type) {
			return false
		}
		if b, last = rest, h.Name; len(b) == 0 {
			return true
		}
	}
	return false
}

func appendSized[T ~string | ~[]byte](dst []byte, field T) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(field))), field...)
}

// cutSized splits b after a field with a uvarint length. If b is too short, nothing is left of it.
func cutSized(b []byte) (field, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	return b[n:][:size:size], b[n:][size:], true
}
