package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/client"
)

// produceSink is a server that records the payloads it accepts.
type produceSink struct {
	url string

	mu       sync.Mutex
	payloads []string
	requests int
}

// newProduceSink starts a sink. Unless reject is nil it sees each request first, and returns true
// if it has responded.
func newProduceSink(t *testing.T, reject func(w http.ResponseWriter, request, size int) bool) *produceSink {
	noLogin(t)
	s := &produceSink{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.requests++; reject != nil && reject(w, s.requests, len(body)) {
			return
		}
		var batch struct {
			Messages []struct {
				Payload  json.RawMessage
				Encoding string `json:"payload_encoding"`
			}
		}
		if !strings.HasSuffix(r.URL.Path, "/batch") {
			s.payloads = append(s.payloads, string(body))
		} else if err := json.Unmarshal(body, &batch); err != nil {
			t.Error(err)
		}
		for _, m := range batch.Messages {
			if m.Encoding == "base64" {
				m.Payload, _ = base64.StdEncoding.DecodeString(strings.Trim(string(m.Payload), `"`))
			}
			s.payloads = append(s.payloads, string(m.Payload))
		}
		w.WriteHeader(http.StatusAccepted)
	}))
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// take returns what was accepted since the last call.
func (s *produceSink) take() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	got := s.payloads
	s.payloads = nil
	return got
}

// userFile writes a file and returns its path.
func userFile(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// asUTF16 is ASCII text as Windows PowerShell redirects it.
func asUTF16(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(text, "\n", "\r\n"), ""), "\x00") + "\x00"
}

func TestINP4LinesAsPeopleSaveThem(t *testing.T) {
	s := newProduceSink(t, nil)
	const a, b = `{"id":1}`, `{"id":2}`
	for _, content := range []string{"\ufeff" + a + "\r\n" + b + "\r\n", asUTF16(a + "\n" + b + "\n"), a + "\n   \n" + b, a + "\r" + b + "\r"} {
		must(t, "", "produce", "t", "-s", s.url, "--lines", "-f", userFile(t, "m", content))
		must(t, content, "produce", "t", "-s", s.url, "--lines")
		must(t, content, "produce", "t", "-s", s.url)
		if got := s.take(); !slices.Equal(got, []string{a, b, a, b, content}) {
			t.Errorf("%q as lines, twice, and as one message: %q", content, got)
		}
	}
	for _, tc := range []struct {
		content  string
		accepted int
		said     string
	}{
		{"[\n  " + a + ",\n  " + b + "\n]\n", 0, "narad: standard input:1: this is a JSON array, not one message per line"},
		{"\n[" + a + ",\n" + b + "]", 0, "narad: standard input:2: this is a JSON array"},
		{"{\n  \"id\": 1\n}\n", 0, "narad: standard input:1: the JSON object does not end on this line"},
		{"[" + a + "," + b + "]\n", 1, "warning: standard input is one line with a JSON array"},
		{a + "\n{\"caf\xe9\":1}\n", 2, "warning: standard input:2: the text is not UTF-8"},
		{a + "\n{\"id\":2,}\n", 2, "warning: standard input:2: trailing comma"},
		{"[1]\n[2]\n", 2, "accepted"},
		{"[INFO] started\n[\n", 2, "accepted"},
		{strings.Repeat("x", payloadBytesMax) + "\r\n", 1, "accepted"},
		{strings.Repeat("x", payloadBytesMax+1), 0, `narad: produce to "t": 0 messages accepted, and none from line 1 of standard input on: standard input:1: the line is too large`},
	} {
		_, _, said := cli(t, tc.content, "produce", "t", "-s", s.url, "--lines")
		if n := len(s.take()); n != tc.accepted || !strings.HasPrefix(said, tc.said) {
			t.Errorf("%.30q: %d accepted, %q; want %d, %q", tc.content, n, said, tc.accepted, tc.said)
		}
	}
}

func TestINP5BatchesShrinkWhenTooLarge(t *testing.T) {
	const limit = 64 << 10
	rejected := 0
	s := newProduceSink(t, func(w http.ResponseWriter, _, size int) bool {
		if size > limit {
			rejected++
			http.Error(w, "<html><title>413 Request Entity Too Large</title></html>", http.StatusRequestEntityTooLarge)
		}
		return size > limit
	})
	var lines []string
	for i := range 4 * batchMessages {
		lines = append(lines, fmt.Sprintf("%500d", i))
	}
	lines = append(lines, strings.Repeat("x", limit)) // fits only without base64
	must(t, strings.Join(lines, "\n"), "produce", "t", "-s", s.url, "--lines")
	if got := s.take(); !slices.Equal(got, lines) || rejected > 4 {
		t.Errorf("%d of %d lines arrived, after %d rejected requests; want all, in order", len(got), len(lines), rejected)
	}
	_, _, said := cli(t, "a\n"+strings.Repeat("x", limit+1)+"\nb\n", "produce", "t", "-s", s.url, "--lines")
	want(t, "a line over the limit", said, `narad: produce to "t": 1 messages accepted; the batch of lines 2 to 2 .* larger than a proxy .*\n`)
}

func TestINP5LinesWaitForAnOverloadedNode(t *testing.T) {
	s := newProduceSink(t, func(w http.ResponseWriter, request, _ int) bool {
		if request <= client.DefaultRetries {
			http.Error(w, `{"error":"busy","code":"too_many_in_flight"}`, http.StatusTooManyRequests)
		}
		return request <= client.DefaultRetries
	})
	_, said := must(t, "a\nb\n", "produce", "t", "-s", s.url, "--lines")
	if got := s.take(); !slices.Equal(got, []string{"a", "b"}) || !strings.Contains(said, "0 messages accepted; retrying in 1s") {
		t.Errorf("accepted %q, and said %q", got, said)
	}
}

func TestINP5TheWaitForABusyNodeIsBounded(t *testing.T) {
	for _, tc := range []struct {
		err   client.Error
		calls int
	}{
		{client.Error{Status: 503, Code: "overloaded", RetryAfter: 2 * time.Minute}, 3},
		{client.Error{Status: 503, Code: "overloaded", RetryAfter: busyWaitMax + time.Second}, 1},
		{client.Error{Status: 503, Code: "not_enough_replicas"}, 1},
		{client.Error{Status: 400, RetryAfter: time.Second}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			p, calls := &producer{r: &app{stdio: stdio{err: io.Discard}}, retryFor: busyWaitMax}, 0
			err := p.request(t.Context(), 1, func(context.Context) ([]client.Place, error) { calls++; return nil, &tc.err })
			if err == nil || calls != tc.calls {
				t.Errorf("%+v: %v after %d calls, want %d", tc.err, err, calls, tc.calls)
			}
		})
	}
}

func TestINP6AnInterruptSaysWhatWasAccepted(t *testing.T) {
	for hangs, text := range map[bool]string{
		false: `1000 messages accepted, and none from line 1001 of standard input on: interrupted`,
		true:  `500 messages accepted; the batch of lines 501 to 1000 of standard input may have been stored: interrupted`,
	} {
		ctx, interrupt := testContext(t)
		ended := make(chan struct{})
		s := newProduceSink(t, func(_ http.ResponseWriter, request, _ int) bool {
			if request == 2 {
				if interrupt(); hangs {
					<-ended
				}
			}
			return false
		})
		var said bytes.Buffer
		in := strings.NewReader(strings.Repeat("m\n", 3*batchMessages))
		code := run(ctx, []string{"produce", "t", "-s", s.url, "--lines"}, stdio{in: in, out: io.Discard, err: &said})
		close(ended)
		want(t, "the report", said.String(), `narad: produce to "t": `+text+`\n`)
		if n := len(s.take()); code != exitFailure || n != 2*batchMessages {
			t.Errorf("exit code %d, %d messages stored", code, n)
		}
	}
}

func TestINP6ProgressOfALongInput(t *testing.T) {
	file, err := os.Open(userFile(t, "m", "1234"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	file.Read(make([]byte, 1))
	for terminal, text := range map[bool]string{
		false: `100 messages so far \(10 msg/s\), 25% of the input\n`,
		true:  `\r10 messages so far .*\r100 messages so far [^\r]*\r +\r`,
	} {
		var said bytes.Buffer
		start := time.Now()
		p := produceProgress{w: &said, terminal: terminal, file: file, start: start, shown: start}
		for _, n := range []int{1, 10, 100, 101} {
			p.update(n, start.Add(time.Duration(n)*100*time.Millisecond))
		}
		p.clear()
		want(t, "progress", said.String(), text)
	}
}
