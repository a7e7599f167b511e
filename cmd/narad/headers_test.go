package main

import (
	"maps"
	"strings"
	"testing"

	"github.com/narad-mq/narad/client"
)

func TestQ33HeaderFlags(t *testing.T) {
	got, err := parseHeaders([]string{"a=b=c,d", "Url: http://x", "empty="})
	if err != nil || !maps.Equal(got, map[string]string{"a": "b=c,d", "Url": "http://x", "empty": ""}) {
		t.Errorf("%q, %v", got, err)
	}
	for _, flags := range [][]string{{"a"}, {"=b"}, {"a=1", "a=2"}} {
		if _, err := parseHeaders(flags); err == nil {
			t.Errorf("%q is accepted", flags)
		}
	}
}

func TestQ33HeadersArePrintedAsText(t *testing.T) {
	d := client.Delivery{Payload: []byte("1"), ID: "an-id", Headers: map[string]string{"a\x1b": "[2J\n", "b": "\xff"}}
	if line := messageLine(d, false); strings.ContainsAny(line, "\x1b\n") || !strings.Contains(line, ", b=ff(binary)] ") {
		t.Errorf("%q", line)
	}
	b, err := encodeJSON(jsonMessage(d), "", false)
	if want := `{"header_encodings":{"b":"base64"},"headers":{"a\u001b":"[2J\n","b":"/w=="},"id":"an-id",`; err != nil || !strings.HasPrefix(string(b), want) {
		t.Errorf("%s, %v", b, err)
	}
}
