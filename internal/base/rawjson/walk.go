package rawjson

import (
	"encoding/json"
	"fmt"
	"strconv"
	"unicode/utf8"
)

// Text takes the string that Peek has shown and returns its value: a slice of the text where it holds
// no escapes. ok is false for a string that is not valid UTF-8, which no value
// can stand for.
func (s *Scanner) Text() (v []byte, ok bool, err error) {
	from := s.i
	raw, escaped, err := s.str()
	if err != nil || !utf8.Valid(raw) {
		return raw, false, err
	}
	if !escaped {
		return raw, true, nil
	}
	var out string
	if err := json.Unmarshal(s.b[from:s.i], &out); err != nil {
		return nil, false, Error(err.Error())
	}
	return []byte(out), true, nil
}

// Null takes the literal null if it comes next.
func (s *Scanner) Null() (bool, error) {
	if s.Peek() != 'n' {
		return false, nil
	}
	return true, s.literal("null")
}

// Object walks the members of one object. field is called with each name, the
// cursor before the value, and takes the value.
func (s *Scanner) Object(of string, field func(name []byte) error) error {
	return s.object(of, false, field)
}

// RawObject is Object with each name as it is written between its quotes: a slice of the text.
func (s *Scanner) RawObject(of string, field func(name []byte) error) error {
	return s.object(of, true, field)
}

func (s *Scanner) object(of string, raw bool, field func(name []byte) error) (err error) {
	if s.Peek() != '{' {
		return s.Mistyped(of, "object")
	}
	s.i++
	if s.Peek() == '}' {
		s.i++
		return nil
	}
	for {
		if s.Peek() != '"' {
			return s.bad("looking for beginning of object key string")
		}
		var name []byte
		if raw {
			name, _, err = s.str()
		} else {
			name, _, err = s.Text()
		}
		if err != nil {
			return err
		}
		if err := s.expect(':', "after object key"); err != nil {
			return err
		}
		if err := field(name); err != nil {
			return err
		}
		if s.Peek() == '}' {
			s.i++
			return nil
		}
		if err := s.expect(',', "after object key:value pair"); err != nil {
			return err
		}
	}
}

// Array walks the elements of one array; elem takes each.
func (s *Scanner) Array(of string, elem func() error) error {
	if s.Peek() != '[' {
		return s.Mistyped(of, "array")
	}
	s.i++
	if s.Peek() == ']' {
		s.i++
		return nil
	}
	for {
		if err := elem(); err != nil {
			return err
		}
		if s.Peek() == ']' {
			s.i++
			return nil
		}
		if err := s.expect(',', "after array element"); err != nil {
			return err
		}
	}
}

// Mistyped rejects a value of the wrong JSON type, or reports the syntax error if it is not a value at all.
func (s *Scanner) Mistyped(field, want string) error {
	if err := s.value(); err != nil {
		return err
	}
	return Error(fmt.Sprintf("json: field %s: want %s", field, want))
}

// UnknownField rejects a member that the object must not have.
func UnknownField(name []byte) error {
	return Error(fmt.Sprintf("json: unknown field %q", name))
}

// OptionalText takes a string or null, which counts as absent.
func (s *Scanner) OptionalText(field string) (v []byte, ok bool, err error) {
	switch s.Peek() {
	case '"':
		return s.Text()
	case 'n':
		return nil, true, s.literal("null")
	}
	return nil, false, s.Mistyped(field, "string")
}

// OptionalInt takes an integer that fits 64 bits, or null.
func (s *Scanner) OptionalInt(field string) (v int64, set bool, err error) {
	c := s.Peek()
	if c == 'n' {
		return 0, false, s.literal("null")
	}
	from := s.i
	if err := s.value(); err != nil {
		return 0, false, err
	}
	v, err = strconv.ParseInt(string(s.b[from:s.i]), 10, 64)
	if err != nil {
		return 0, false, Error(fmt.Sprintf("json: field %s: want integer", field))
	}
	return v, true, nil
}

// Raw takes any value and returns it as it is written: a slice of the text.
func (s *Scanner) Raw() ([]byte, error) {
	s.ws()
	from := s.i
	err := s.value()
	return s.b[from:s.i:s.i], err
}
