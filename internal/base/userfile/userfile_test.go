package userfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"
)

// encodings returns text as editors and shells save it.
func encodings(text string) map[string]string {
	var le, be []byte
	for _, u := range utf16.Encode([]rune(text)) {
		le, be = append(le, byte(u), byte(u>>8)), append(be, byte(u>>8), byte(u))
	}
	return map[string]string{
		"UTF-8": text, "UTF-8 with a mark": bomUTF8 + text,
		"little-endian": string(le), "little-endian with a mark": bomUTF16LE + string(le),
		"big-endian": string(be), "big-endian with a mark": bomUTF16BE + string(be),
	}
}

// allLines returns "number:text" for each line, and then the error.
func allLines(r io.Reader, limit int) string {
	var got []string
	l := NewLines(r, "f", limit)
	for l.Next() {
		got = append(got, fmt.Sprintf("%d:%s", l.Number(), l.Bytes()))
	}
	if l.Err() != nil {
		got = append(got, l.Err().Error())
	}
	return strings.Join(got, "|")
}

func TestINP1EveryEncodingAndLineEndingGivesTheSameText(t *testing.T) {
	const text = "ab é\n \t\n😀 z\n"
	for _, ending := range []string{"\n", "\r\n", "\r"} {
		for name, saved := range encodings(strings.ReplaceAll(text, "\n", ending)) {
			for _, wrap := range []func(io.Reader) io.Reader{iotest.OneByteReader, iotest.DataErrReader, iotest.HalfReader} {
				if got, err := Text(wrap(strings.NewReader(saved)), "f", 100); string(got) != text || err != nil {
					t.Errorf("%s, %q: text %q, %v", name, ending, got, err)
				}
				if got := allLines(wrap(strings.NewReader(saved)), 100); got != "1:ab é|3:😀 z" {
					t.Errorf("%s, %q: lines %q", name, ending, got)
				}
			}
			if got, err := Bytes(strings.NewReader(saved), "f", 100); string(got) != saved || err != nil {
				t.Errorf("%s, %q: bytes %q, %v", name, ending, got, err)
			}
		}
	}
}

func TestLines(t *testing.T) {
	for in, want := range map[string]string{
		"":                                "",
		"a":                               "1:a",
		"\xff\xfea\x00\x3d\xd8\x00\xde":   "1:a😀",
		"a\rb\n c \r\r\n":                 "1:a\rb|2: c ",
		"a\n\xff\xfe\x00\n":               "1:a|2:\xff\xfe\x00",
		"\xef\xbb\n":                      "1:\xef\xbb",
		bomUTF8 + "a\n" + bomUTF8 + "b\n": "1:a|2:b",
		"12345678\r\n123456789\nb\n":      "1:12345678|f:2: the line is too large: the limit is 8 bytes",
		"a\n" + strings.Repeat("x", 99):   "1:a|f:2: the line is too large: the limit is 8 bytes",
		strings.Repeat("1234567\r", 4):    "1:1234567|2:1234567|3:1234567|4:1234567",
		"\xff\xfea\x00\n\x00b\x00c":       "1:a|f:2: " + errUTF16.Error(),
		"\xff\xfe\x00\xdca\x00":           "f:1: " + errUTF16.Error(),
		"\xff\xfe\x00\x00a\x00\x00\x00":   "f:1: the text is UTF-32; save it as UTF-8",
		"\x1f\x8b\x08\x00\n":              "f:1: this is gzip data, not text; decompress it first",
	} {
		if got := allLines(strings.NewReader(in), 8); got != want {
			t.Errorf("%q:\n got %q\nwant %q", in, got, want)
		}
	}
	broken := io.MultiReader(strings.NewReader("whole\nhal"), iotest.ErrReader(errors.New("broken")))
	if got := allLines(broken, 8); got != "1:whole|f:2: broken" {
		t.Errorf("a read that fails: %q", got)
	}
}

func TestFirstLineLeavesTheRestUnread(t *testing.T) {
	for _, line := range []string{"ab\n", "secrét 😀\r\n"} {
		for name, saved := range encodings(line) {
			r := strings.NewReader(saved + "rest")
			got, err := FirstLine(r, "f", 12)
			if want := strings.TrimRight(line, "\r\n"); got != want || err != nil || r.Len() != len("rest") {
				t.Errorf("%s: %q, %v, %d bytes left; want %q and 4", name, got, err, r.Len(), want)
			}
		}
	}
	for _, in := range []string{"", "\n", bomUTF8 + "\r\n", "1234567890123\n", strings.Repeat("x", 99)} {
		if got, err := FirstLine(strings.NewReader(in), "f", 12); err == nil {
			t.Errorf("%q gives %q", in, got)
		}
	}
}

func TestFilesAreBounded(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	if _, err := ReadText(name, 4); !errors.Is(err, fs.ErrNotExist) || err.Error() != name+": no such file or directory" {
		t.Errorf("no file: %v", err)
	}
	if _, err := ReadText(filepath.Dir(name), 4); err == nil || err.Error() != filepath.Dir(name)+": is a directory" {
		t.Errorf("a directory: %v", err)
	}
	for size, tooLarge := range map[int64]bool{4: false, 5: true, 2 << 30: true} {
		if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Truncate(name, size)); err != nil {
			t.Fatal(err)
		}
		for _, read := range []func(string, int) ([]byte, error){ReadBytes, ReadText} {
			if _, err := read(name, 4); errors.Is(err, ErrTooLarge) != tooLarge {
				t.Errorf("%d bytes: %v", size, err)
			}
		}
	}
}

func TestINP1JSONErrorsNameLineAndCause(t *testing.T) {
	for in, want := range map[string]string{
		"{\n\"a\": [1],\n\n}":       "f:2: trailing comma",
		"[1,]":                      "f:1: trailing comma",
		" \n":                       "f: it is empty",
		"{\n\"a\": 1\n\n":           "f:2: the JSON ends too early",
		"{\n// why\n}":              "f:2: JSON does not allow comments",
		"{'a': 1}":                  "f:1: JSON needs straight double quotes",
		"{\"a\": “b”}":              "f:1: JSON needs straight double quotes",
		"{a: 1}":                    "f:1: unexpected 'a': want a name in double quotes",
		"{\"a\": 1\n\"b\": 2}":      `f:2: unexpected '"': a comma or } is missing`,
		"[1 2]":                     "f:1: unexpected '2': a comma or ] is missing",
		`{"a" 1}`:                   "f:1: unexpected '1': a colon is missing",
		"{\"a\": \"b\n}":            "f:1: a string is not closed",
		"\"\x1b\"":                  `f:1: the control character '\x1b'`,
		`"C:\data"`:                 "f:1: invalid escape",
		"{}\nx":                     "f:2: text after the end",
		"[True]":                    "f:1: unexpected 'T': want a JSON value",
		"[\n\"caf\xe9\"]":           "f:2: the text is not UTF-8",
		strings.Repeat("[", 20_000): "f:1: the JSON is nested too deeply",
		"{\n\"a\": 1}":              "f:2: a must be a string",
		"[]":                        "f:1: the document must be an object",
	} {
		var into struct {
			A string `json:"a"`
		}
		if err := DecodeJSON("f", []byte(in), &into); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%.40q: %v, want %q", in, err, want)
		}
	}
}

func FuzzText(f *testing.F) {
	for _, saved := range encodings("{\"a\":\"😀\",}\r\n") {
		f.Add([]byte(saved))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		text, err := Text(bytes.NewReader(in), "f", 1<<10)
		slow, slowErr := Text(iotest.OneByteReader(bytes.NewReader(in)), "f", 1<<10)
		if !bytes.Equal(text, slow) || (err == nil) != (slowErr == nil) {
			t.Errorf("%q, %v; but byte by byte %q, %v", text, err, slow, slowErr)
		}
		if bytes.HasPrefix(in, []byte(bomUTF16LE)) && !utf8.Valid(text) {
			t.Errorf("UTF-16 became %q", text)
		}
		allLines(bytes.NewReader(in), 16)
		_, _ = FirstLine(bytes.NewReader(in), "f", 16)
		_ = DecodeJSON("f", text, new(map[string]int))
	})
}
