package sqsapi

import (
	"bytes"
	"encoding/base64"
	"errors"
	"reflect"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/narad-mq/narad/internal/base/rawjson"
)

// decodeJSON fills an input struct from the body of a JSON request (SQS-2). An empty body counts as
// {}. It unescapes strings in place, and members of type text share the body's memory.
func decodeJSON(body []byte, s *shape, input reflect.Value) error {
	if len(body) == 0 {
		return nil
	}
	d := jsonDecoder{Scanner: rawjson.NewScanner(body)}
	err := d.value("body", s, input)
	if err == nil {
		err = d.End()
	}
	if malformed, ok := errors.AsType[rawjson.Error](err); ok {
		return invalidParameterValue.errorf("the request body does not parse: %v", malformed)
	}
	return err
}

type jsonDecoder struct {
	*rawjson.Scanner
	values int // decoded so far
}

// value decodes one value into v. name is that of its member, for errors.
func (d *jsonDecoder) value(name string, s *shape, v reflect.Value) error {
	if d.values++; d.values > valuesMax {
		return errTooManyValues
	}
	switch s.kind {
	case structShape:
		return d.object(name, s, v)
	case listShape:
		return d.list(name, s, v)
	case mapShape:
		return d.dictionary(name, s, v)
	case optionalShape:
		v.Set(reflect.New(s.elem.typ))
		return d.value(name, s.elem, v.Elem())
	}
	quoted := s.kind != integerShape && s.kind != booleanShape
	if quoted && d.Peek() != '"' {
		return d.Mistyped(name, "string")
	}
	raw, err := d.Raw()
	if err != nil {
		return err
	}
	if quoted {
		raw = unescapeJSON(raw[1 : len(raw)-1])
	}
	return setScalar(name, s, v, raw)
}

func (d *jsonDecoder) object(name string, s *shape, v reflect.Value) error {
	return d.members(name, func(key []byte) error {
		for i := range s.members {
			if m := &s.members[i]; m.name == string(key) {
				return d.value(m.name, m.shape, v.FieldByIndex(m.index))
			}
		}
		_, err := d.Raw()
		return err
	})
}

func (d *jsonDecoder) dictionary(name string, s *shape, v reflect.Value) error {
	s.makeEmpty(v)
	count := 0
	return d.members(name, func(key []byte) error {
		if count++; count > elementsMax {
			return tooMany(name)
		}
		elem := reflect.New(s.elem.typ).Elem()
		err := d.value(name, s.elem, elem)
		v.SetMapIndex(reflect.ValueOf(string(key)), elem)
		return err
	})
}

// members calls take for each member of an object that is not null.
func (d *jsonDecoder) members(name string, take func(key []byte) error) error {
	return d.RawObject(name, func(key []byte) error {
		if null, err := d.Null(); null {
			return err
		}
		return take(unescapeJSON(key))
	})
}

func (d *jsonDecoder) list(name string, s *shape, v reflect.Value) error {
	s.makeEmpty(v)
	if name == "Entries" {
		v.Grow(batchEntriesMax) // one allocation instead of five
	}
	return d.Array(name, func() error {
		if null, err := d.Null(); null {
			return err
		}
		if v.Len() == elementsMax {
			return tooMany(name)
		}
		return d.value(name, s.elem, appendElement(v))
	})
}

// setScalar sets a value that has no parts from its unescaped text, which is the same in both protocols.
func setScalar(name string, s *shape, v reflect.Value, value []byte) error {
	switch s.kind {
	case stringShape:
		v.SetString(string(value))
	case textShape:
		if value == nil {
			value = []byte{}
		}
		v.SetBytes(value[:len(value):len(value)])
	case blobShape:
		decoded, err := base64.StdEncoding.AppendDecode([]byte{}, value)
		if err != nil {
			return invalidParameterValue.errorf("%s is not standard padded base64", name)
		}
		v.SetBytes(decoded)
	case integerShape:
		n, err := strconv.ParseInt(string(value), 10, s.typ.Bits())
		if err != nil {
			return invalidParameterValue.errorf("%s must be an integer, not %.40q", name, value)
		}
		v.SetInt(n)
	case booleanShape:
		yes := bytes.EqualFold(value, []byte("true"))
		if !yes && !bytes.EqualFold(value, []byte("false")) {
			return invalidParameterValue.errorf("%s must be true or false, not %.40q", name, value)
		}
		v.SetBool(yes)
	}
	return nil
}

// unescapeJSON replaces the escapes in a well-formed JSON string, given without its quotes, in place.
// Unlike encoding/json it repairs nothing: bad UTF-8 stays, and a lone surrogate becomes the three
// bytes that UTF-8 forbids for it, so that the actions can reject both (SQS-50).
func unescapeJSON(s []byte) []byte {
	at := bytes.IndexByte(s, '\\')
	if at < 0 {
		return s
	}
	out := s[:at]
	for rest := s[at:]; len(rest) > 0; {
		out, rest = appendUnescaped(out, rest)
		if at = bytes.IndexByte(rest, '\\'); at < 0 {
			at = len(rest)
		}
		out, rest = append(out, rest[:at]...), rest[at:]
	}
	return out
}

// appendUnescaped appends the character of the escape that starts s, and returns what follows that.
func appendUnescaped(dst, s []byte) (out, rest []byte) {
	const size = len(`\u0000`)
	if s[1] != 'u' {
		const escapes, meanings = `"\/bfnrt`, "\"\\/\b\f\n\r\t"
		return append(dst, meanings[bytes.IndexByte([]byte(escapes), s[1])]), s[2:]
	}
	r := hexValue(s[2:size])
	if s = s[size:]; !utf16.IsSurrogate(r) {
		return utf8.AppendRune(dst, r), s
	}
	if bytes.HasPrefix(s, []byte(`\u`)) {
		if pair := utf16.DecodeRune(r, hexValue(s[2:size])); pair != utf8.RuneError {
			return utf8.AppendRune(dst, pair), s[size:]
		}
	}
	return append(dst, 0xE0|byte(r>>12), 0x80|byte(r>>6)&0x3F, 0x80|byte(r)&0x3F), s
}

// hexValue returns the value of up to four hexadecimal digits, or -1 if there is another character.
func hexValue(digits []byte) (r rune) {
	for _, c := range digits {
		switch lower := c | 0x20; {
		case c >= '0' && c <= '9':
			r = r<<4 | rune(c-'0')
		case lower >= 'a' && lower <= 'f':
			r = r<<4 | rune(lower-'a'+10)
		default:
			return -1
		}
	}
	return r
}
