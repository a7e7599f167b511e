package rawjson

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
)

// DecodeStrict reads one JSON value into a struct, and rejects unknown fields and a second value.
// The error is an Error that speaks of JSON and never of Go types; it calls the whole text by name.
func DecodeStrict(text []byte, name string, into any) error {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.DisallowUnknownFields()
	err := dec.Decode(into)
	if mistyped, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		path := fieldPath(mistyped.Field)
		if inList(text, mistyped.Offset) {
			path = "each element of " + path
		}
		return Error(cmp.Or(path, name) + " " + expectation(mistyped))
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		before := text[:min(max(syntax.Offset-1, 0), int64(len(text)))]
		return Error(fmt.Sprintf("%v, in line %d", syntax, bytes.Count(before, []byte("\n"))+1))
	}
	switch {
	case errors.Is(err, io.EOF):
		return Error(name + " is empty, and must be an object")
	case errors.Is(err, io.ErrUnexpectedEOF):
		return Error("unexpected end of JSON input")
	case err != nil:
		return Error(err.Error())
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return Error("a second value follows the first")
	}
	return nil
}

// fieldPath drops the names of embedded structs from a path of encoding/json. They alone begin
// with a capital letter.
func fieldPath(path string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(path, "."), func(name string) bool {
		return name != "" && name[0] >= 'A' && name[0] <= 'Z'
	}), ".")
}

// inList reports whether the value whose first token ends at offset is an element of a list. The
// path of encoding/json is the same for a list and its elements.
func inList(text []byte, offset int64) bool {
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	var open []json.Token
	for {
		token, err := dec.Token()
		if err != nil || dec.InputOffset() >= offset {
			return len(open) > 0 && open[len(open)-1] == json.Delim('[')
		}
		switch token {
		case json.Delim('['), json.Delim('{'):
			open = append(open, token)
		case json.Delim(']'), json.Delim('}'):
			open = open[:len(open)-1]
		}
	}
}

// expectation says what a value should have been.
func expectation(e *json.UnmarshalTypeError) string {
	switch v := reflect.Zero(e.Type); {
	case v.CanInt() || v.CanUint():
		if digits, ok := strings.CutPrefix(e.Value, "number "); ok && !strings.ContainsAny(digits, ".eE") {
			return "is out of range"
		}
		return "must be a whole number"
	case v.CanFloat():
		return "must be a number"
	case v.Kind() == reflect.Bool:
		return "must be true or false"
	case v.Kind() == reflect.Slice:
		return "must be a list"
	case v.Kind() == reflect.Struct || v.Kind() == reflect.Map:
		return "must be an object"
	}
	return "must be a string"
}
