// Package rawjson reads and writes JSON as text, for the bodies that carry messages: payloads pass through
// unchanged, without a copy and without reflection. Fuzzing compares it with encoding/json, in what it accepts and
// in the strings it writes.
package rawjson

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"strconv"
)

// depthMax bounds nesting in a request.
const depthMax = 10_000

// Bounds of what Portable accepts. jq 1.6 stops at 128 nested objects, Python at about 1,000 levels
// and at 4,300 digits, Jackson at 1,000 digits.
const (
	portableDepthMax  = 100
	portableNumberMax = 1000 // characters
)

// The lowest and the highest bit of each byte of a word.
const (
	ones = 0x0101010101010101
	tops = 0x8080808080808080
)

var errNotJSON = errors.New("not JSON")

// Error says what is wrong with a text, in the words of encoding/json.
type Error string

func (e Error) Error() string { return string(e) }

// Scanner walks JSON text without copying or building values. It accepts exactly
// what encoding/json accepts: strings may hold invalid UTF-8.
type Scanner struct {
	b        []byte
	i        int
	quiet    bool // errors need no detail: nobody will read them
	portable bool // reject what Portable does
}

// NewScanner returns a scanner at the start of a text. Its results may share memory with the text.
func NewScanner(text []byte) *Scanner { return &Scanner{b: text} }

// Valid reports whether b is exactly one JSON value within the depth bound.
func Valid(b []byte) bool {
	s := Scanner{b: b, quiet: true}
	return s.value() == nil && s.End() == nil
}

// Portable reports whether b is one JSON value that common parsers can read: not deeply nested,
// without a huge number, and without an escape for half of a surrogate pair.
func Portable(b []byte) bool {
	s := Scanner{b: b, quiet: true, portable: true}
	return s.value() == nil && s.End() == nil
}

// End rejects anything but white space up to the end of the text.
func (s *Scanner) End() error {
	if s.ws(); s.i < len(s.b) {
		return s.bad("after top-level value")
	}
	return nil
}

func (s *Scanner) ws() {
	for s.i < len(s.b) {
		switch s.b[s.i] {
		case ' ', '\t', '\r', '\n':
			s.i++
		default:
			return
		}
	}
}

// Peek skips white space and returns the byte that follows, 0 at the end.
func (s *Scanner) Peek() byte {
	s.ws()
	if s.i < len(s.b) {
		return s.b[s.i]
	}
	return 0
}

// expect takes one byte.
func (s *Scanner) expect(c byte, where string) error {
	if s.Peek() != c {
		return s.bad(where)
	}
	s.i++
	return nil
}

// bad reports the byte at the cursor as out of place.
func (s *Scanner) bad(where string) error {
	if s.quiet {
		return errNotJSON
	}
	if s.i >= len(s.b) {
		return Error("unexpected end of JSON input")
	}
	return Error(fmt.Sprintf("invalid character %s %s", strconv.QuoteRuneToASCII(rune(s.b[s.i])), where))
}

// nesting is the stack of open containers: one bit each, 1 = object.
type nesting struct {
	depth int
	first [4]uint64
	more  []uint64
}

func (n *nesting) word(d int) *uint64 {
	if d < 256 {
		return &n.first[d/64]
	}
	if d/64-4 == len(n.more) {
		n.more = append(n.more, 0)
	}
	return &n.more[d/64-4]
}

func (n *nesting) push(object bool) bool {
	if n.depth == depthMax {
		return false
	}
	w := n.word(n.depth)
	*w &^= 1 << (n.depth % 64)
	if object {
		*w |= 1 << (n.depth % 64)
	}
	n.depth++
	return true
}

func (n *nesting) inObject() bool {
	return *n.word(n.depth - 1)>>((n.depth-1)%64)&1 == 1
}

// value skips one JSON value, checking all of it.
func (s *Scanner) value() error {
	var n nesting
	for {
		opened, err := s.open(&n)
		if err != nil {
			return err
		}
		if opened {
			continue
		}
		for {
			if n.depth == 0 {
				return nil
			}
			more, err := s.next(&n)
			if err != nil {
				return err
			}
			if more {
				break
			}
		}
	}
}

// open takes a scalar, an empty container (both: opened is false), or the start
// of a container up to where its first value begins.
func (s *Scanner) open(n *nesting) (opened bool, err error) {
	switch c := s.Peek(); {
	case c == '"':
		_, _, err = s.str()
		return false, err
	case c == '{' || c == '[':
		if s.portable && n.depth == portableDepthMax || !n.push(c == '{') {
			return false, Error("exceeded max depth")
		}
		s.i++
		if s.Peek() == c+2 { // '}' and ']' follow two after their openers
			s.i++
			n.depth--
			return false, nil
		}
		if c == '{' {
			return true, s.name()
		}
		return true, nil
	case c == '-' || c >= '0' && c <= '9':
		from := s.i
		if err = s.number(); s.portable && s.i-from > portableNumberMax {
			err = errNotJSON
		}
		return false, err
	case c == 't':
		return false, s.literal("true")
	case c == 'f':
		return false, s.literal("false")
	case c == 'n':
		return false, s.literal("null")
	}
	return false, s.bad("looking for beginning of value")
}

// next takes what follows a value in a container: a comma, up to where the next
// value begins (more), or the end of the container.
func (s *Scanner) next(n *nesting) (more bool, err error) {
	object := n.inObject()
	switch c := s.Peek(); {
	case c == ',':
		s.i++
		if object {
			return true, s.name()
		}
		return true, nil
	case c == '}' && object, c == ']' && !object:
		s.i++
		n.depth--
		return false, nil
	}
	if object {
		return false, s.bad("after object key:value pair")
	}
	return false, s.bad("after array element")
}

// name takes a member name and its colon.
func (s *Scanner) name() error {
	if s.Peek() != '"' {
		return s.bad("looking for beginning of object key string")
	}
	if _, _, err := s.str(); err != nil {
		return err
	}
	return s.expect(':', "after object key")
}

func (s *Scanner) literal(word string) error {
	for j := range len(word) {
		if s.i >= len(s.b) || s.b[s.i] != word[j] {
			return s.bad("in literal")
		}
		s.i++
	}
	return nil
}

func (s *Scanner) number() error {
	if s.b[s.i] == '-' {
		s.i++
	}
	if s.i < len(s.b) && s.b[s.i] == '0' {
		s.i++
	} else if err := s.digits(); err != nil {
		return err
	}
	if s.i < len(s.b) && s.b[s.i] == '.' {
		s.i++
		if err := s.digits(); err != nil {
			return err
		}
	}
	if s.i < len(s.b) && s.b[s.i]|0x20 == 'e' {
		s.i++
		if s.i < len(s.b) && (s.b[s.i] == '+' || s.b[s.i] == '-') {
			s.i++
		}
		return s.digits()
	}
	return nil
}

func (s *Scanner) digits() error {
	from := s.i
	for s.i < len(s.b) && s.b[s.i] >= '0' && s.b[s.i] <= '9' {
		s.i++
	}
	if s.i == from {
		return s.bad("in numeric literal")
	}
	return nil
}

// str takes a string and returns what stands between its quotes, as written.
func (s *Scanner) str() (raw []byte, escaped bool, err error) {
	s.i++ // the opening quote
	from := s.i
	for {
		s.plain()
		if s.i >= len(s.b) {
			return nil, false, s.bad("")
		}
		switch s.b[s.i] {
		case '"':
			raw = s.b[from:s.i]
			s.i++
			return raw, escaped, nil
		case '\\':
			escaped = true
			if err := s.escape(); err != nil {
				return nil, false, err
			}
		default:
			return nil, false, s.bad("in string literal")
		}
	}
}

// plain moves to the next byte that means something inside a string: a quote, a
// backslash or a control byte. Eight at a time: a byte below the bound, or equal
// after the xor, leaves its top bit set, and false marks can only stand above a
// true one, so the lowest mark is always right.
func (s *Scanner) plain() {
	b, i := s.b, s.i
	for i+8 <= len(b) {
		x := binary.LittleEndian.Uint64(b[i:])
		quote, slash := x^(ones*'"'), x^(ones*'\\')
		marks := ((x-ones*0x20)&^x | (quote-ones)&^quote | (slash-ones)&^slash) & tops
		if marks != 0 {
			s.i = i + bits.TrailingZeros64(marks)/8
			return
		}
		i += 8
	}
	for i < len(b) && b[i] >= 0x20 && b[i] != '"' && b[i] != '\\' {
		i++
	}
	s.i = i
}

func (s *Scanner) escape() error {
	s.i++ // the backslash
	if s.i >= len(s.b) {
		return s.bad("")
	}
	switch s.b[s.i] {
	case '"', '\\', '/', 'b', 'f', 'n', 'r', 't':
		s.i++
		return nil
	case 'u':
		s.i++
	default:
		return s.bad("in string escape code")
	}
	for range 4 {
		if s.i >= len(s.b) || !hexDigit(s.b[s.i]) {
			return s.bad("in \\u hexadecimal character escape")
		}
		s.i++
	}
	if s.portable {
		return s.surrogatePair()
	}
	return nil
}

// surrogatePair comes after a \u escape. If that is a high surrogate, it takes the low one that has
// to follow; a low one that comes first is an error.
func (s *Scanner) surrogatePair() error {
	first := s.b[s.i-4 : s.i]
	if first[0]|0x20 != 'd' || first[1] < '8' {
		return nil
	}
	next := s.b[s.i:]
	if first[1]|0x20 >= 'c' || len(next) < 6 || next[0] != '\\' || next[1] != 'u' ||
		next[2]|0x20 != 'd' || next[3]|0x20 < 'c' || !hexDigit(next[3]) || !hexDigit(next[4]) || !hexDigit(next[5]) {
		return errNotJSON
	}
	s.i += 6
	return nil
}

func hexDigit(c byte) bool {
	return c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'f'
}
