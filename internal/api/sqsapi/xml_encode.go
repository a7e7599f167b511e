package sqsapi

import (
	"encoding/base64"
	"reflect"
	"strconv"
	"unicode/utf8"
)

const xmlNamespace = ` xmlns="http://queue.amazonaws.com/doc/2012-11-05/"`

// appendXMLResult appends the Query response of an action that succeeded (SQS-6).
func appendXMLResult(dst []byte, a *action, output reflect.Value, requestID string) []byte {
	dst = appendAll(dst, "<", a.name, "Response", xmlNamespace, ">")
	if a.out != nil {
		dst = appendAll(dst, "<", a.name, "Result>")
		opened := len(dst)
		if dst = appendXMLContent(dst, a.out, output); len(dst) == opened {
			dst = append(dst[:opened-1], "/>"...)
		} else {
			dst = appendAll(dst, "</", a.name, "Result>")
		}
	}
	return appendAll(dst, "<ResponseMetadata><RequestId>", requestID, "</RequestId></ResponseMetadata></", a.name, "Response>")
}

// appendXMLError appends the Query response of an error (SQS-4, SQS-86).
func appendXMLError(dst []byte, e *apiError, requestID string) []byte {
	if e.kind == unknownOperation {
		return append(dst, "<UnknownOperationException/>"...)
	}
	dst = appendAll(dst, "<ErrorResponse", xmlNamespace, "><Error><Type>", e.kind.fault(), "</Type><Code>", e.kind.code(), "</Code><Message>")
	dst = appendXMLText(dst, e.message)
	return appendAll(dst, "</Message><Detail/></Error><RequestId>", requestID, "</RequestId></ErrorResponse>")
}

func appendAll(dst []byte, parts ...string) []byte {
	for _, part := range parts {
		dst = append(dst, part...)
	}
	return dst
}

// appendXMLContent appends what stands between the tags of a value that is not a list or a map.
func appendXMLContent(dst []byte, s *shape, v reflect.Value) []byte {
	switch s.kind {
	case stringShape:
		return appendXMLText(dst, v.String())
	case textShape:
		return appendXMLText(dst, v.Bytes())
	case blobShape:
		return base64.StdEncoding.AppendEncode(dst, v.Bytes())
	case integerShape:
		return strconv.AppendInt(dst, v.Int(), 10)
	case booleanShape:
		return strconv.AppendBool(dst, v.Bool())
	case optionalShape:
		return appendXMLContent(dst, s.elem, v.Elem())
	}
	for i := range s.members {
		m := &s.members[i]
		if field := v.FieldByIndex(m.index); !m.empty(field) {
			dst = appendXMLMember(dst, m, field)
		}
	}
	return dst
}

// appendXMLMember appends a member of a struct. A list or a map has no wrapper: its elements repeat.
func appendXMLMember(dst []byte, m *member, v reflect.Value) []byte {
	switch m.kind {
	case listShape:
		for i := range v.Len() {
			dst = appendXMLElement(dst, m.queryName, m.elem, v.Index(i))
		}
	case mapShape:
		for _, key := range sortedKeys(v) {
			dst = appendXMLText(appendAll(dst, "<", m.queryName, "><", m.keyName, ">"), key.String())
			dst = appendXMLElement(appendAll(dst, "</", m.keyName, ">"), "Value", m.elem, v.MapIndex(key))
			dst = appendAll(dst, "</", m.queryName, ">")
		}
	default:
		dst = appendXMLElement(dst, m.queryName, m.shape, v)
	}
	return dst
}

func appendXMLElement(dst []byte, name string, s *shape, v reflect.Value) []byte {
	return appendAll(appendXMLContent(appendAll(dst, "<", name, ">"), s, v), "</", name, ">")
}

// appendXMLText appends character data. It escapes a carriage return, which parsers would turn into a
// line feed (SQS-6), and writes U+FFFD for what XML cannot hold (SQS-86).
func appendXMLText[T string | []byte](dst []byte, s T) []byte {
	from := 0
	for i := 0; i < len(s); {
		c, size, escape := s[i], 1, "\ufffd"
		switch {
		case c >= utf8.RuneSelf:
			var r rune
			r, size = utf8.DecodeRuneInString(string(s[i:min(i+utf8.UTFMax, len(s))]))
			if size > 1 && r != 0xFFFE && r != 0xFFFF {
				i += size
				continue
			}
		case c == '&':
			escape = "&amp;"
		case c == '<':
			escape = "&lt;"
		case c == '>':
			escape = "&gt;"
		case c == '"':
			escape = "&quot;"
		case c == '\r':
			escape = "&#xD;"
		case c >= ' ', c == '\t', c == '\n':
			i++
			continue
		}
		dst = append(append(dst, s[from:i]...), escape...)
		i += size
		from = i
	}
	return append(dst, s[from:]...)
}
