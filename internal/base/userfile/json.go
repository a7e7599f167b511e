package userfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"
)

const jsonSpace = " \t\r\n"

// lineAt returns the number of the line that the byte at offset is in.
func lineAt(text []byte, offset int) int { return 1 + bytes.Count(text[:offset], []byte("\n")) }

// CheckUTF8 returns an *Error for the first line of text that is not UTF-8.
func CheckUTF8(name string, text []byte) error {
	number := 0
	for line := range bytes.Lines(text) {
		if number++; !utf8.Valid(line) {
			return Errorf(name, number, "the text is not UTF-8; save it as UTF-8")
		}
	}
	return nil
}

// CheckJSON returns an *Error unless text is one JSON value in UTF-8.
func CheckJSON(name string, text []byte) error {
	if err := CheckUTF8(name, text); err != nil {
		return err
	}
	// With a space appended, only input that ends too early fails at the last byte.
	err := json.Unmarshal(append(text[:len(text):len(text)], ' '), new(json.RawMessage))
	syntax, ok := errors.AsType[*json.SyntaxError](err)
	if !ok {
		return err
	}
	at := min(max(int(syntax.Offset)-1, 0), len(text))
	before := bytes.TrimRight(text[:at], jsonSpace)
	c, _ := utf8.DecodeRune(text[at:])
	switch {
	case at == len(text) && len(before) == 0:
		return Errorf(name, 0, "it is empty")
	case at == len(text):
		return Errorf(name, lineAt(text, len(before)), "the JSON ends too early: a closing bracket or quote is missing")
	case (c == '}' || c == ']') && bytes.HasSuffix(before, []byte(",")):
		return Errorf(name, lineAt(text, len(before)), "trailing comma")
	}
	return Errorf(name, lineAt(text, at), "%s", syntaxCause(c, syntax.Error()))
}

// syntaxCause explains the character c, given the message of encoding/json about it.
func syntaxCause(c rune, message string) string {
	says := func(part string) bool { return strings.Contains(message, part) }
	switch {
	case says("in string literal") && c == '\n':
		return "a string is not closed before the end of the line"
	case says("in string literal"):
		return fmt.Sprintf("the control character %q in a string must be escaped", c)
	case says("escape"):
		return `invalid escape in a string; write a backslash as \\`
	case says("max depth"):
		return "the JSON is nested too deeply"
	case c == '/' || c == '#':
		return "JSON does not allow comments"
	case strings.ContainsRune("'‘’“”", c):
		return fmt.Sprintf(`JSON needs straight double quotes ("), not %c`, c)
	case says("after top-level value"):
		return "text after the end of the JSON value"
	case says("object key string"):
		return fmt.Sprintf("unexpected %q: want a name in double quotes", c)
	case says("after object key:value pair"):
		return fmt.Sprintf("unexpected %q: a comma or } is missing before it", c)
	case says("after array element"):
		return fmt.Sprintf("unexpected %q: a comma or ] is missing before it", c)
	case says("after object key"):
		return fmt.Sprintf("unexpected %q: a colon is missing before it", c)
	}
	return fmt.Sprintf("unexpected %q: want a JSON value", c)
}

// DecodeJSON is json.Unmarshal with the errors of CheckJSON. A value of the wrong type is an
// *Error too.
func DecodeJSON(name string, text []byte, into any) error {
	if err := CheckJSON(name, text); err != nil {
		return err
	}
	err := json.Unmarshal(text, into)
	wrong, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return err
	}
	what, want := wrong.Field, "a number"
	what = cmp.Or(what, "the document")
	switch wrong.Type.Kind() {
	case reflect.String:
		want = "a string"
	case reflect.Bool:
		want = "true or false"
	case reflect.Slice, reflect.Array:
		want = "a list"
	case reflect.Map, reflect.Struct:
		want = "an object"
	}
	return Errorf(name, lineAt(text, min(int(wrong.Offset), len(text))), "%s must be %s", what, want)
}
