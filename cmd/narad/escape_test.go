package main

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestCLI4Printable(t *testing.T) {
	for text, escaped := range map[string]string{
		"plain\t\\ \"é\" 日本 👩\u200d💻 \ufffd": "plain\t\\ \"é\" 日本 👩\u200d💻 \ufffd",
		"a\x1b[2Jb\x00\x7f":                  `a\u001b[2Jb\u0000\u007f`,
		"\u009b31m\u0085":                    `\u009b31m\u0085`,
		"\u202egpj\u2066\u200f\u061c\u2028":  `\u202egpj\u2066\u200f\u061c\u2028`,
		"one\r\ntwo\x9b":                     `one\r\ntwo\x9b`,
	} {
		if got := printable(text, true); got != escaped {
			t.Errorf("%q is printed as %q, want %q", text, got, escaped)
		}
	}
}

func FuzzPrintable(f *testing.F) {
	f.Add("a\u009b\u202e\n\x7f\xff")
	f.Fuzz(func(t *testing.T, s string) {
		if got := printable(s, true); !utf8.ValidString(got) || strings.ContainsAny(got, "\n\r\x1b\u009b\u202e") {
			t.Errorf("%q is printed as %q", s, got)
		}
		var back string
		if b, err := encodeJSON(s, "", true); err != nil || json.Unmarshal(b, &back) != nil || utf8.ValidString(s) && back != s {
			t.Errorf("%q is encoded as %s: %v", s, b, err)
		}
	})
}
