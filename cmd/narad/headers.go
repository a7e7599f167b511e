package main

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"
)

// parseHeaders reads the values of --header: name=value, or "name: value" as curl takes it.
func parseHeaders(flags []string) (map[string]string, error) {
	headers := map[string]string{}
	for _, flag := range flags {
		at := strings.IndexAny(flag, "=:")
		if at < 1 {
			return nil, usagef("--header %q: want name=value", flag)
		}
		name, value := flag[:at], flag[at+1:]
		if flag[at] == ':' {
			value = strings.TrimLeft(value, " ")
		}
		if _, twice := headers[name]; twice {
			return nil, usagef("--header %q is given twice", name)
		}
		headers[name] = value
	}
	return headers, nil
}

// headersText is the headers in the one-line form of a message, with a space after them; "" for none.
func headersText(headers map[string]string) string {
	if len(headers) == 0 {
		return ""
	}
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		value := headers[name]
		if !utf8.ValidString(value) {
			value = hex.EncodeToString([]byte(value)) + "(binary)"
		}
		pairs = append(pairs, printable(name+"="+value, true))
	}
	return fmt.Sprintf("[%s] ", strings.Join(pairs, ", "))
}

// addHeaders adds the headers to a message object, as the server sends them.
func addHeaders(m map[string]any, headers map[string]string) {
	values, encodings := map[string]any{}, map[string]string{}
	for name, value := range headers {
		if values[name] = value; !utf8.ValidString(value) {
			values[name], encodings[name] = []byte(value), "base64"
		}
	}
	if len(values) > 0 {
		m["headers"] = values
	}
	if len(encodings) > 0 {
		m["header_encodings"] = encodings
	}
}
