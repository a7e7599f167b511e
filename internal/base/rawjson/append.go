package rawjson

import (
	"encoding/base64"
	"math/bits"
	"unicode/utf8"
)

// AppendBase64 appends any bytes as a JSON string of standard padded base64.
func AppendBase64(dst, src []byte) []byte {
	dst = append(dst, '"')
	dst = base64.StdEncoding.AppendEncode(dst, src)
	return append(dst, '"')
}

const hexDigits = "0123456789abcdef"

// AppendString appends valid UTF-8 as a JSON string that is also safe inside
// HTML and JavaScript: what encoding/json writes, byte for byte.
func AppendString[T string | []byte](dst []byte, s T) []byte {
	dst = append(dst, '"')
	from := 0
	for i := 0; i < len(s); {
		c := s[i]
		if c < utf8.RuneSelf {
			if plainInHTML(c) {
				i = skipPlain(s, i+1)
				continue
			}
			dst = append(dst, s[from:i]...)
			dst = appendEscape(dst, c)
			i++
			from = i
			continue
		}
		// U+2028 and U+2029, E2 80 A8 and E2 80 A9, end lines in JavaScript.
		if c == 0xE2 && i+2 < len(s) && s[i+1] == 0x80 && s[i+2]|1 == 0xA9 {
			dst = append(dst, s[from:i]...)
			dst = append(dst, `\u202`...)
			dst = append(dst, hexDigits[s[i+2]&0xF])
			i += 3
			from = i
			continue
		}
		i = skipPlain(s, i+1)
	}
	dst = append(dst, s[from:]...)
	return append(dst, '"')
}

// skipPlain moves i past bytes that need no escape, eight at a time like Scanner.plain. It stops at
// the first that may need one, or when fewer than eight are left.
func skipPlain[T string | []byte](s T, i int) int {
	for ; len(s)-i >= 8; i += 8 {
		b := s[i : i+8]
		x := uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16 | uint64(b[3])<<24 |
			uint64(b[4])<<32 | uint64(b[5])<<40 | uint64(b[6])<<48 | uint64(b[7])<<56
		// '"' and '&' differ in one bit, and so do '<' and '>'.
		quoteOrAmp, angle := (x|ones*('"'^'&'))^(ones*'&'), (x|ones*('<'^'>'))^(ones*'>')
		slash, separator := x^(ones*'\\'), x^(ones*0xE2)
		marks := ((x-ones*0x20)|(quoteOrAmp-ones)|(angle-ones)|(slash-ones))&^x | (separator-ones)&^separator
		if marks &= tops; marks != 0 {
			return i + bits.TrailingZeros64(marks)/8
		}
	}
	return i
}

func plainInHTML(c byte) bool {
	return c >= 0x20 && c != '"' && c != '\\' && c != '<' && c != '>' && c != '&'
}

func appendEscape(dst []byte, c byte) []byte {
	switch c {
	case '"', '\\':
		return append(dst, '\\', c)
	case '\b':
		return append(dst, '\\', 'b')
	case '\f':
		return append(dst, '\\', 'f')
	case '\n':
		return append(dst, '\\', 'n')
	case '\r':
		return append(dst, '\\', 'r')
	case '\t':
		return append(dst, '\\', 't')
	}
	return append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&0xF])
}
