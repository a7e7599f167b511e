package httpapi

import (
	"fmt"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestBODY11AGuessDoesNotAck: the message stays leased, and the error names the guess and the right way.
func TestBODY11AGuessDoesNotAck(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "POST", "/v1/topics/t/produce", "x").expect(t, 202, "")
	ack := "/v1/topics/t/ack?receipt_handle=" + n.take(t, "t", "").Handle
	for pair, advice := range map[string]string{
		"nack=true": "/nack", "nack": "/nack", "n%61ck=1": "/nack", "requeue=true": "/nack", "action=nack": "/nack", "success=false": "/nack",
		"ack_wait=60": "/extend", "lease_time=0": "/nack", "visibility_timeout_ms=1": "use visibility_timeout",
		"Extend=true": "use extend", "amp;extend=0": "use extend", "delay_seconds=5": "retry_after", "multiple=true": "receipt_handles",
		"dry-run=true": "no dry run", "delete=false": "/nack", "negative=true": "/nack", "unack=1": "/nack", "keep=true": "/nack",
	} {
		got := n.do(t, "POST", ack+"&"+pair, "")
		got.expect(t, 400, advice)
		name, _, _ := strings.Cut(strings.Replace(pair, "%61", "a", 1), "=")
		got.expect(t, 400, `query parameter \"`+name+`\" is not supported`)
	}
	for _, body := range []string{`{"nack":true}`, "nack=true", `{"receipt_handles":["0:0:1"]}`, strings.Repeat(" ", strayBodyMax+1)} {
		n.do(t, "POST", ack, body).expect(t, 400, "takes no body")
	}
	n.do(t, "POST", ack+"&nack=false", "{ }\n").expect(t, 204, "")
}

func TestBODY11GuessesOnOtherRoutes(t *testing.T) {
	s := serveFake(t, &fake{}, nil)
	for line, advice := range map[string]string{ // "" = it asks for what the route does anyway
		"POST t/produce?run_at=60s": "deliver_at", "POST t/produce?DelaySeconds=5": "use delay", "POST t/produce?run_at=0": "", "POST t/produce/batch?x-delay=1": "delay_ms",
		"POST t/produce?expiration=5": "use ttl", "POST t/produce?MessageGroupId=a": "use key", "POST t/produce?Idempotency-Key=a": "use idempotency_key",
		"POST t/produce?MessageDeduplicationId=a": "Idempotency-Key", "POST t/produce?priority=9": "no priorities", "POST t/produce?dry_run=false": "",
		"GET t/consume?ack_wait=60s": "give lease", "GET t/consume?WaitTimeSeconds=20": "use wait", "GET t/consume?wait_ms=20": "use wait",
		"GET t/consume?auto_ack=true": "/ack", "GET t/consume?auto_ack=false": "", "GET t/consume?limit=10": "use max", "GET t/consume?dry_run=true": "/messages",
		"GET t/consume?timestamp=1798279200": "", "GET t?dry_run=true": "", "PATCH t?retention_ms=0": "JSON body",
		"POST t/nack?receipt_handle=0:0:1&requeue=false": "/ack", "POST t/nack?receipt_handle=0:0:1&requeue=true": "",
		"POST t/nack?receipt_handle=0:0:1&requeue=0": "dead=true", "POST t/redrive?to=u": "JSON body",
		"POST t/nack?receipt_handle=0:0:1&extend=true": "/extend", "POST t/extend?receipt_handle=0:0:1&extend=0": "/nack",
		"POST t/extend?receipt_handle=0:0:1&seconds=60": "visibility_timeout_ms", "POST t/nack?receiptHandle=0:0:1": "use receipt_handle",
	} {
		method, path, _ := strings.Cut(line, " ")
		body := ""
		if strings.Contains(path, "produce") {
			body = "x"
		}
		got := s.do(t, method, "/v1/topics/"+path, body)
		if advice == "" && got.status >= 300 || advice != "" && (got.status != 400 || !strings.Contains(got.body, advice)) {
			t.Errorf("%s: %d %s, want %q", line, got.status, got.body, advice)
		}
	}
}

// A wrong guess at a replay would return other messages than were asked for.
func TestBODY11GuessesAtAReplay(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	const replay = "/v1/topics/t/replay?partition=0"
	for pair, advice := range map[string]string{
		"limit=1000": "use max", "since=2026-12-26": "/offsets", "from=7": "/offsets", "to=9": "use max", "until=2026-12-26": "use max",
		"key=a": "cannot be selected", "partitions=1": "use partition", "wait=5s": "/consume", "ack=true": "/consume",
	} {
		n.do(t, "GET", replay+"&offset=0&"+pair, "").expect(t, 400, advice)
	}
	n.do(t, "GET", replay, "").expect(t, 400, "offset is required")
	n.do(t, "GET", "/v1/topics/t/consume?partition=0&offset=0&max=5", "", clientHeader+": test").expect(t, 400, "/replay")
}

// TestBODY11And13OnEveryRoute: the backends are missing, so a request that reached its handler would panic.
func TestBODY11And13OnEveryRoute(t *testing.T) {
	s := serve(t, nil)
	s.api.Begin(Backends{})
	for _, r := range routes {
		if r.ops {
			continue
		}
		t.Run(r.label(), func(t *testing.T) {
			path := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(r.path, "0")
			if r.method != "GET" && !slices.Contains(r.params, "dry_run") {
				s.do(t, r.method, path+"?dry_run=true", "").expect(t, 400, `\"dry_run\" is not supported`)
			}
			for _, name := range r.params {
				s.do(t, r.method, path+"?"+strings.ToUpper(name)+"=1", "").expect(t, 400, "use "+name)
			}
			switch r.body {
			case noBody:
				s.do(t, r.method, path, strings.Repeat(" ", strayBodyMax+1)).expect(t, 400, "takes no body")
				names := r.params
				if r.method != "GET" {
					names = append([]string{"dry_run"}, names...)
				}
				for _, name := range names {
					for _, form := range []string{`{"a":1,"%s": true}`, "{%s:true}", "a=1&%s=true"} {
						s.do(t, r.method, path, fmt.Sprintf(form, name)).expect(t, 400, "takes no body")
					}
				}
			case jsonBody:
				s.do(t, r.method, path, "\x1f\x8b", "Content-Encoding: GZIP").expect(t, 415, "unsupported_content_encoding")
			}
		})
	}
}

func TestBODY13ABodyThatAsksForNothingIsIgnored(t *testing.T) {
	s := serveFake(t, &fake{}, nil)
	for _, body := range []string{"x", `{"trace":7,"auto_ack":false}`, strings.Repeat(" ", strayBodyMax)} {
		s.do(t, "GET", "/v1/topics/t/consume", body).expect(t, 204, "")
	}
	for _, body := range []string{"{}", "null", `""`, `{"name":"t","partitions":3}`} {
		s.do(t, "DELETE", "/v1/topics/t", body).expect(t, 204, "")
	}
	s.do(t, "DELETE", "/v1/topics/t", `{"partition":1}`).expect(t, 400, "takes no body")
}

func TestBODY13ACharacterSetIsNoCompression(t *testing.T) {
	s := serveFake(t, &fake{}, nil)
	s.do(t, "POST", "/v1/topics", `{"name":"t"}`, "Content-Encoding: UTF-8").expect(t, 201, "{")
}

// Every row can match: its routes exist, and its stems are written as stemOf gives them.
func TestGuessesCanMatch(t *testing.T) {
	for _, g := range guesses {
		for _, op := range g.ops {
			if !slices.ContainsFunc(routes[:], func(r route) bool { return r.op == op }) {
				t.Errorf("no route is called %q", op)
			}
		}
		for stem := range strings.FieldsSeq(g.stems) {
			if stemOf(stem) != stem {
				t.Errorf("%q never matches: write %q", stem, stemOf(stem))
			}
		}
	}
}

func TestBODY12IgnoredParametersAreNamed(t *testing.T) {
	s := serveFake(t, &fake{}, nil)
	for target, want := range map[string]string{
		"/v1/topics?limit=1": "", "/v1/topics?&=1&": "", "/v1/topics?foo=1&limit=1&_=2&foo": "foo, _", "/healthz?verbose&dry_run=true": "verbose, dry_run",
		"/v1/topics?a%0d%0aSet-Cookie:%1b,=1&%zz":                "a%0D%0ASet-Cookie%3A%1B%2C, %25zz",
		"/v1/topics?a&b&c&d&e&f&g&h&i&j":                         "a, b, c, d, e, f, g, h, i, j",
		"/v1/topics?a&b&c&d&e&f&g&h&i&j&k&l":                     "a, b, c, d, e, f, g, h, i, j, ...",
		"/v1/topics?" + strings.Repeat("%ff", nameBytesMax+5000): strings.Repeat("%FF", nameBytesMax),
	} {
		if got := s.do(t, "GET", target, ""); got.status != 200 || got.header.Get(ignoredHeader) != want {
			t.Errorf("%.80s: %d, header %q, want %q", target, got.status, got.header.Get(ignoredHeader), want)
		}
	}
	s.do(t, "POST", "/v1/topics/t/ack?a&b&c&d&e&f&g&h&i&j&k&l&nack=true&receipt_handle=0:0:1", "").expect(t, 400, "nack")
}

func TestKnownParametersCostNoAllocation(t *testing.T) {
	r, _ := resolve("GET", "/v1/topics/t/consume")
	c := &call{route: r, query: "wait=10s&max=100"}
	if n := testing.AllocsPerRun(10, func() { _ = c.checkParams() }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// FuzzCheckParams: whatever the query holds, the header is short and printable.
func FuzzCheckParams(f *testing.F) {
	f.Add("receipt_handle=1&Nack=true")
	f.Add("%0a=1&\xff&%&ms")
	r, _ := resolve("POST", "/v1/topics/t/ack")
	safe := regexp.MustCompile(fmt.Sprintf(`^(?:[\w%%+.~-]{1,%d}(?:, |$))*$`, 3*nameBytesMax))
	f.Fuzz(func(t *testing.T, query string) {
		w := httptest.NewRecorder()
		_ = (&call{route: r, query: query, resp: w}).checkParams()
		if h := w.Header().Get(ignoredHeader); len(h) > 2048 || !safe.MatchString(h) {
			t.Fatalf("%q", h)
		}
	})
}
