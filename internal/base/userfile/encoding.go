package userfile

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	bomUTF8    = "\xef\xbb\xbf"
	bomUTF16LE = "\xff\xfe"
	bomUTF16BE = "\xfe\xff"
)

// HasByteOrderMark reports whether b begins with the byte order mark of UTF-8 or UTF-16.
func HasByteOrderMark(b []byte) bool {
	return slices.ContainsFunc([]string{bomUTF8, bomUTF16LE, bomUTF16BE}, func(bom string) bool {
		return len(b) >= len(bom) && string(b[:len(bom)]) == bom
	})
}

// signature is a way that input can begin, and what that says about the rest.
type signature struct {
	prefix string           // '?' stands for an ASCII character of text
	bom    bool             // the prefix is not part of the text
	order  binary.ByteOrder // of UTF-16; nil for UTF-8
	reject string           // why the input cannot be read as text
}

// signatures lists a longer prefix before a shorter one that it begins with.
var signatures = []signature{
	{prefix: "\xff\xfe\x00\x00", reject: "the text is UTF-32; save it as UTF-8"},
	{prefix: "\x00\x00\xfe\xff", reject: "the text is UTF-32; save it as UTF-8"},
	{prefix: "\x1f\x8b\x08", reject: "this is gzip data, not text; decompress it first"},
	{prefix: "\x28\xb5\x2f\xfd", reject: "this is zstd data, not text; decompress it first"},
	{prefix: "PK\x03\x04", reject: "this is a zip archive or an office document, not text"},
	{prefix: bomUTF8, bom: true},
	{prefix: bomUTF16LE, bom: true, order: binary.LittleEndian},
	{prefix: bomUTF16BE, bom: true, order: binary.BigEndian},
	{prefix: "?\x00?\x00", order: binary.LittleEndian},
	{prefix: "\x00?\x00?", order: binary.BigEndian},
}

// agrees reports whether head and the prefix are equal as far as both go.
func (s signature) agrees(head []byte) bool {
	for i, c := range head[:min(len(head), len(s.prefix))] {
		text := ' ' <= c && c <= '~' || c == '\t' || c == '\r' || c == '\n'
		if c != s.prefix[i] && (s.prefix[i] != '?' || !text) {
			return false
		}
	}
	return true
}

var errUTF16 = errors.New("the text begins as UTF-16 but is not valid UTF-16; save it as UTF-8")

// decoder turns UTF-16 into UTF-8 and drops a leading byte order mark. Other input passes through
// unchanged. It never waits for more of src than it needs, so it works on a slow pipe, and leaves
// what follows a first line unread when it is read one byte at a time.
type decoder struct {
	src      io.Reader
	detected bool
	order    binary.ByteOrder // nil unless src is UTF-16
	raw      []byte           // read from src and not yet decoded
	out      []byte           // decoded and not yet returned
	err      error            // returned once out is empty
}

func (d *decoder) Read(p []byte) (int, error) {
	if !d.detected {
		d.detect()
	}
	for len(d.out) == 0 && d.err == nil && len(p) > 0 {
		var n int
		n, d.err = d.src.Read(p)
		if d.order == nil {
			return n, d.err
		}
		d.raw = append(d.raw, p[:n]...)
		d.decodeUTF16()
	}
	if len(d.out) == 0 {
		return 0, d.err
	}
	n := copy(p, d.out)
	d.out = d.out[n:]
	return n, nil
}

// detect reads src until its first bytes match a signature or rule out all of them.
func (d *decoder) detect() {
	d.detected = true
	var b [1]byte
	for _, s := range signatures {
		for len(d.raw) < len(s.prefix) && s.agrees(d.raw) && d.err == nil {
			var n int
			n, d.err = d.src.Read(b[:])
			d.raw = append(d.raw, b[:n]...)
		}
		if len(d.raw) < len(s.prefix) || !s.agrees(d.raw) {
			continue
		}
		if s.reject != "" {
			d.raw, d.err = nil, errors.New(s.reject)
		} else if d.order = s.order; s.bom {
			d.raw = d.raw[len(s.prefix):]
		}
		break
	}
	if d.order == nil {
		d.out, d.raw = d.raw, nil
		return
	}
	d.decodeUTF16()
}

// decodeUTF16 moves the complete characters of raw to out.
func (d *decoder) decodeUTF16() {
	rest := d.raw
	for len(rest) >= 2 {
		c, size := rune(d.order.Uint16(rest)), 2
		if utf16.IsSurrogate(c) {
			if len(rest) < 4 {
				break
			}
			if c, size = utf16.DecodeRune(c, rune(d.order.Uint16(rest[2:]))), 4; c == utf8.RuneError {
				d.err = errUTF16
				return
			}
		}
		d.out, rest = utf8.AppendRune(d.out, c), rest[size:]
	}
	if d.raw = append(d.raw[:0], rest...); len(rest) > 0 && errors.Is(d.err, io.EOF) {
		d.err = errUTF16
	}
}
