package sqsapi

import (
	"bytes"
	"reflect"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/narad-mq/narad/internal/base/rawjson"
)

// appendJSONResult appends the response of an action that succeeded (SQS-2, SQS-3).
func appendJSONResult(dst []byte, a *action, output reflect.Value) []byte {
	if a.out == nil {
		return append(dst, "{}"...)
	}
	return appendJSON(dst, a.out, output)
}

// appendJSONError appends the body of an error (SQS-85).
func appendJSONError(dst []byte, e *apiError) []byte {
	dst = append(append(dst, `{"__type":"com.amazonaws.sqs#`...), errorKinds[e.kind].jsonType...)
	return append(appendJSONString(append(dst, `","message":`...), e.message), '}')
}

func appendJSON(dst []byte, s *shape, v reflect.Value) []byte {
	switch s.kind {
	case stringShape:
		return appendJSONString(dst, v.String())
	case textShape:
		b := v.Bytes()
		if !utf8.Valid(b) {
			b = bytes.ToValidUTF8(b, []byte("\ufffd"))
		}
		return rawjson.AppendString(dst, b)
	case blobShape:
		return rawjson.AppendBase64(dst, v.Bytes())
	case integerShape:
		return strconv.AppendInt(dst, v.Int(), 10)
	case booleanShape:
		return strconv.AppendBool(dst, v.Bool())
	case optionalShape:
		return appendJSON(dst, s.elem, v.Elem())
	case listShape:
		dst = append(dst, '[')
		for i := range v.Len() {
			dst = append(appendJSON(dst, s.elem, v.Index(i)), ',')
		}
		return closeJSON(dst, ']')
	case mapShape:
		dst = append(dst, '{')
		for _, key := range sortedKeys(v) {
			dst = append(appendJSONString(dst, key.String()), ':')
			dst = append(appendJSON(dst, s.elem, v.MapIndex(key)), ',')
		}
		return closeJSON(dst, '}')
	}
	dst = append(dst, '{')
	for i := range s.members {
		m := &s.members[i]
		if field := v.FieldByIndex(m.index); m.always || !m.empty(field) {
			dst = append(append(append(dst, '"'), m.name...), '"', ':')
			dst = append(appendJSON(dst, m.shape, field), ',')
		}
	}
	return closeJSON(dst, '}')
}

// closeJSON ends an array or an object, each of whose elements is followed by a comma.
func closeJSON(dst []byte, end byte) []byte {
	if dst[len(dst)-1] == ',' {
		dst = dst[:len(dst)-1]
	}
	return append(dst, end)
}

func appendJSONString(dst []byte, s string) []byte {
	if !utf8.ValidString(s) {
		s = strings.ToValidUTF8(s, "\ufffd")
	}
	return rawjson.AppendString(dst, s)
}
