package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
)

const (
	lineA    = `{"topic":"t","payload":[1, 2],"payload_text":"[1,\n2]","receipt_handle":"0:0:1"}` + "\n"
	lineB    = `{"topic":"t","payload":"b","receipt_handle":"0:1:1"}` + "\n"
	lineStop = `{"end":{"status":503,"code":"shutting_down","error":"stopping"}}` + "\n"
	lineGone = `{"end":{"status":404,"code":"topic_not_found","error":"gone"}}` + "\n"
)

// streams is a step that sends a stream, and then takes the further steps.
func streams(text string, then ...step) step {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", streamType)
		_, _ = io.WriteString(w, text)
		w.(http.Flusher).Flush()
		for _, s := range then {
			s(w, r)
		}
	}
}

func TestStreamEndings(t *testing.T) {
	longest := `{"payload":"b"` + strings.Repeat(" ", responseBytesMax-len(`{"payload":"b"}`+"\n")) + "}\n"
	for name, tc := range map[string]struct {
		steps []step
		want  string // the payloads, and ! for each error that does not end the stream
		err   error
	}{
		"exact payload, keep-alive": {[]step{streams("\n" + lineA + "\n" + lineGone)}, "[1,\n2]", ErrNotFound},
		"a node stops":              {[]step{streams(lineB + lineStop), streams(lineB + lineGone)}, "bb", ErrNotFound},
		"cut within a line":         {[]step{streams(lineB + lineB[:len(lineB)-1]), streams(lineGone)}, "b", ErrNotFound},
		"silence":                   {[]step{streams(lineB, hangs), hangs, streams(lineGone)}, "b", ErrNotFound},
		"bad message":               {[]step{streams("{\n" + lineB + lineGone)}, "!b", ErrNotFound},
		"bad last line":             {[]step{streams(`{"end":1}` + "\n")}, "", ErrServer},
		"longest line":              {[]step{streams(longest + " " + longest), streams(lineGone)}, "b", ErrNotFound},
		"always stopping":           {[]step{streams(lineStop)}, "", ErrUnavailable},
		"not allowed":               {[]step{refuses(403, "forbidden"), streams(lineB)}, "", ErrForbidden},
		"parameter rejected":        {[]step{refuses(400, codeInvalidArgument), answers(200, `{"messages":[`+lineB+`]}`), refuses(403, "forbidden")}, "b", ErrForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var got string
				var last error
				for d, err := range over(t, []*script{newPipedScript(t, tc.steps...)}).Stream(t.Context(), "t", StreamOptions{}) {
					if got, last = got+string(d.Payload), err; err != nil && d.Topic != "" {
						got += "!"
					}
				}
				if got != tc.want || !errors.Is(last, tc.err) {
					t.Errorf("got %q and %v, want %q and %v", got, last, tc.want, tc.err)
				}
			})
		})
	}
}

func TestStreamNacksWhatItHasNotYielded(t *testing.T) {
	for _, leave := range []string{"break", "cancel"} {
		synctest.Test(t, func(t *testing.T) {
			var nacked bytes.Buffer
			s := newPipedScript(t)
			s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodGet {
					streams(lineA, streams(lineB), hangs)(w, r)
					return
				}
				_, _ = io.Copy(&nacked, r.Body)
				fmt.Fprint(&nacked, r.URL.RawQuery)
				answers(200, `{"results":[{"status":204}]}`)(w, r)
			})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			for d, err := range over(t, []*script{s}).Stream(ctx, "t", StreamOptions{}) {
				if err != nil || d.Handle != "0:0:1" {
					t.Errorf("%s: yielded %+v, %v", leave, d, err)
				}
				if leave == "break" {
					break
				}
				cancel()
				pause(t.Context(), 10*receiveGrace)
			}
			if want := `{"receipt_handles":["0:1:1"],"retry_after_ms":0}extend=0`; nacked.String() != want {
				t.Errorf("%s: sent %q, want %q", leave, nacked.String(), want)
			}
		})
	}
}

func FuzzStreamLines(f *testing.F) {
	f.Add([]byte(lineA + "\n" + lineB + lineStop))
	f.Add([]byte(`{"end":{"status":204}}` + "\n{"))
	f.Fuzz(func(t *testing.T, body []byte) {
		n := 0
		for lines := newLineScanner(bytes.NewReader(body)); lines.Scan(); n++ {
			if e := decodeStreamEnd(lines.Bytes()); e != nil && e.Status < 400 {
				t.Errorf("%q ends the stream with a success", lines.Bytes())
			}
			_, _ = decodeMessage(lines.Bytes(), "t")
		}
		if want := bytes.Count(body, []byte("\n")); n != want {
			t.Errorf("%d lines, want %d", n, want)
		}
	})
}

func TestAckAndReceiveRepeatsWhatIsNotKnownToBeAcked(t *testing.T) {
	reports := func(statuses string, s step) step {
		return func(w http.ResponseWriter, r *http.Request) { w.Header().Set(ackHeader, statuses); s(w, r) }
	}
	message, acked, stale := answers(200, `{"messages":[`+lineB+`]}`), answers(204, ""), refuses(410, "lease_gone")
	for name, tc := range map[string]struct {
		steps []step // all are used
		want  error
	}{
		"acked":              {[]step{reports("204", message)}, nil},
		"then waits":         {[]step{reports("204", answers(204, "")), message}, nil},
		"receive fails":      {[]step{reports("204", refuses(503, "owner_down")), message}, nil},
		"stale":              {[]step{reports("410", message), stale}, ErrLeaseLost},
		"leader away":        {[]step{reports("503", message), acked}, nil},
		"away, then stale":   {[]step{reports("503", message), stale}, ErrLeaseLost},
		"outcome unknown":    {[]step{reports("502", message), stale}, nil},
		"too many statuses":  {[]step{reports("204,204", message), stale}, nil},
		"response lost":      {[]step{resets, stale, message}, nil},
		"throttled":          {[]step{refuses(429, "too_many_in_flight"), acked, message}, nil},
		"parameter ignored":  {[]step{message, acked}, nil},
		"ignored, and stale": {[]step{message, stale}, ErrLeaseLost},
		"parameter rejected": {[]step{refuses(400, codeInvalidArgument), acked, message}, nil},
	} {
		s := newScript(t, tc.steps...)
		ds, acks, err := quick(t, s.URL).AckAndReceive(t.Context(), "t", []string{"0:0:1"}, ReceiveOptions{Wait: DefaultWait})
		if err != nil || len(ds) != 1 || !errors.Is(acks[0], tc.want) || int(s.calls.Load()) != len(tc.steps) {
			t.Errorf("%s: %d messages, %v; ack: %v; %d requests", name, len(ds), err, acks, s.calls.Load())
		}
	}

	// net/http resends the request, whose ack is then stale.
	s := newScript(t, answers(204, ""), resets, reports("410", message), stale, message)
	c := quick(t, s.URL)
	_, _ = c.Receive(t.Context(), "t", ReceiveOptions{})
	if _, acks, err := c.AckAndReceive(t.Context(), "t", []string{"0:0:1"}, ReceiveOptions{}); err != nil || acks[0] != nil {
		t.Errorf("a resent request: %v, %v", acks, err)
	}
}
