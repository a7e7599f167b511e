package main

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// printable escapes what could drive a terminal or disguise the text around it: control characters
// other than tab, bidirectional controls, Unicode line separators and invalid UTF-8. Newlines are
// escaped only with oneLine. Characters are written as JSON writes them, so a JSON string keeps its
// value.
func printable(s string, oneLine bool) string {
	var b strings.Builder
	copied := 0
	for i := 0; i < len(s); {
		if c := s[i]; ' ' <= c && c <= '~' || c == '\t' || c == '\n' && !oneLine {
			i++
			continue
		}
		c, size := utf8.DecodeRuneInString(s[i:])
		var escape string
		switch {
		case c == '\n':
			escape = `\n`
		case c == '\r':
			escape = `\r`
		case c == utf8.RuneError && size == 1:
			escape = fmt.Sprintf(`\x%02x`, s[i])
		case unicode.In(c, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp):
			escape = fmt.Sprintf(`\u%04x`, c)
		}
		if escape != "" {
			b.WriteString(s[copied:i])
			b.WriteString(escape)
			copied = i + size
		}
		i += size
	}
	if copied == 0 {
		return s
	}
	return b.String() + s[copied:]
}
