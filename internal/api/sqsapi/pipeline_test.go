package sqsapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
)

// probeAction is an action of the tests, which runs the function in its request's context.
const probeAction = "Probe"

type probeKey struct{}

var _ = register(probeAction, func(c *call, _ *struct{}) (*noResult, error) {
	if run, ok := c.ctx().Value(probeKey{}).(func(*call) error); ok {
		return nil, run(c)
	}
	return nil, nil
})

// pipeline is an API with security off, and the memory for its bodies.
type pipeline struct {
	*API
	pool *memory.Pool
}

func startingPipeline() pipeline {
	o := Options{Config: config.Default().SQS, Clock: clock.Real(), Logger: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry()}
	return pipeline{New(o), memory.NewPool("requests", 64<<20)}
}

func (p pipeline) begin(current func(context.Context) error) pipeline {
	p.Begin(Backends{Queue: queue.New(queue.Options{Config: config.Default().HTTP, Memory: p.pool}), Current: current})
	return p
}

func probeRequest(body string, run func(*call) error) *http.Request {
	r := httptest.NewRequest("POST", "/", strings.NewReader(body))
	r.Header.Set(targetHeader, targetPrefix+probeAction)
	if run != nil {
		r = r.WithContext(context.WithValue(r.Context(), probeKey{}, run))
	}
	return r
}

// expect serves a JSON request, and checks its status, code and whether it closes the connection.
func (p pipeline) expect(t *testing.T, r *http.Request, want string) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	p.ServeHTTP(w, r)
	h := w.Header()
	got := strings.Join(strings.Fields(fmt.Sprintln(w.Code, strings.Join(h["x-amzn-query-error"], ""), h.Get("Connection"))), " ") //lint:ignore SA1008 the case is Amazon's
	if got != want {
		t.Errorf("%s, want %s: %s", got, want, w.Body)
	}
	if used := p.pool.Used(); used != 0 && p.pool.Size() != used {
		t.Errorf("%d bytes are still held", used)
	}
	return w
}

func paddedJSON(size int) string { return "{" + strings.Repeat(" ", size-2) + "}" }

func TestStartAndStop(t *testing.T) {
	p := startingPipeline()
	p.expect(t, probeRequest("{}", nil), "503 ServiceUnavailable;Receiver close")
	p.begin(nil).expect(t, probeRequest("{}", nil), "200")
	p.Stop()
	p.expect(t, probeRequest("{}", nil), "200 close")
	if n := promtest.ToFloat64(p.metrics.serverErrors); n != 0 {
		t.Errorf("%v server errors", n)
	}
}

func TestANodeThatFallsBehindRunsNoAction(t *testing.T) {
	for _, goodChecks := range []int{0, 1} { // before the body, and after it
		p := startingPipeline().begin(func(context.Context) error {
			if goodChecks--; goodChecks < 0 {
				return model.ErrBehind
			}
			return nil
		})
		p.expect(t, probeRequest("{}", func(*call) error { return errNoSuchQueue }), "503 ServiceUnavailable;Receiver close")
	}
}

func TestServiceErrorsGetTheirCodes(t *testing.T) {
	p := startingPipeline().begin(nil)
	for err, want := range map[error]string{
		model.ErrTopicNotFound:     "400 AWS.SimpleQueueService.NonExistentQueue;Sender",
		model.ErrNameTaken:         "400 QueueAlreadyExists;Sender",
		model.ErrInvalid:           "400 InvalidParameterValue;Sender",
		model.ErrTooLarge:          "400 InvalidParameterValue;Sender",
		model.ErrDelayedChild:      "400 AWS.SimpleQueueService.UnsupportedOperation;Sender",
		model.ErrHeldBack:          "400 AWS.SimpleQueueService.UnsupportedOperation;Sender",
		model.ErrBadHandle:         "404 ReceiptHandleIsInvalid;Sender",
		model.ErrRedriveNotFound:   "404 ResourceNotFoundException;Sender",
		model.ErrForbidden:         "403 AccessDenied;Sender",
		model.ErrKeyBusy:           "403 RequestThrottled;Sender",
		model.ErrOwnerUnreachable:  "503 ServiceUnavailable;Receiver",
		model.ErrNotOwner:          "503 ServiceUnavailable;Receiver",
		model.ErrShuttingDown:      "503 ServiceUnavailable;Receiver close",
		model.ErrCommitUnknown:     "500 InternalFailure;Receiver",
		errors.New("a secret bug"): "500 InternalFailure;Receiver close",
	} {
		w := p.expect(t, probeRequest("{}", func(*call) error { return fmt.Errorf("context: %w", err) }), want)
		if strings.Contains(w.Body.String(), "secret") {
			t.Errorf("the client sees %s", w.Body)
		}
	}
}

func TestErrorMessagesAreBounded(t *testing.T) {
	whole := strings.Repeat("é", messageBytesMax/2)
	if got := invalidAction.errorf("%s", whole).message; got != whole {
		t.Errorf("a message at the bound is cut to %d bytes", len(got))
	}
	if got := invalidAction.errorf("x%s", whole).message; got != "x"+whole[2:]+"..." {
		t.Errorf("a message past the bound has %d bytes", len(got))
	}
}

type brokenWriter struct{ http.ResponseWriter }

func (brokenWriter) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

func TestEveryEndOfARequestIsCountedAndCleanedUp(t *testing.T) {
	p := startingPipeline().begin(nil)
	for code, end := range map[string]func() error{
		outcomeOK:         func() error { return nil },
		outcomeClientGone: func() error { return nil },
		"AccessDenied":    func() error { return model.ErrForbidden },
		"InternalFailure": func() error { panic("a bug") },
	} {
		var w http.ResponseWriter = httptest.NewRecorder()
		if code == outcomeClientGone {
			w = brokenWriter{w}
		}
		var sent []bool
		p.ServeHTTP(w, probeRequest(paddedJSON(1<<20), func(c *call) error {
			if p.pool.Used() < 1<<20 {
				t.Error("the body's memory is not held")
			}
			c.afterResponse = func(ok bool) { sent = append(sent, ok) }
			return end()
		}))
		counted := promtest.ToFloat64(p.metrics.requests.WithLabelValues(probeAction, code))
		if len(sent) != 1 || sent[0] != (code == outcomeOK) || counted != 1 || p.pool.Used() != 0 || promtest.ToFloat64(p.metrics.inFlight) != 0 {
			t.Errorf("%s: sent %v, counted %v times, %d bytes held", code, sent, counted, p.pool.Used())
		}
	}
}

func TestBodyBound(t *testing.T) {
	p := startingPipeline().begin(nil)
	for size, want := range map[int]string{bodyBytesMax: "200", bodyBytesMax + 1: "400 InvalidParameterValue;Sender"} {
		for _, declared := range []int{size, -1} {
			r := probeRequest(paddedJSON(size), nil)
			r.ContentLength = int64(declared)
			p.expect(t, r, want)
		}
	}
	r := probeRequest("{}", nil)
	r.Body = io.NopCloser(iotest.ErrReader(errors.New("bad chunk")))
	p.expect(t, r, "400 InvalidParameterValue;Sender")
}

func TestARejectedBodyIsDiscardedUpToABound(t *testing.T) {
	p := startingPipeline().begin(nil)
	for _, left := range []int{0, 1} {
		body := strings.NewReader(strings.Repeat("x", discardBytesMax+left))
		r := probeRequest("", nil)
		r.Body, r.ContentLength = io.NopCloser(body), body.Size()
		if p.expect(t, r, "400 InvalidParameterValue;Sender"); body.Len() != left {
			t.Errorf("%d bytes are unread, want %d", body.Len(), left)
		}
	}
}

func TestALargeBodyWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startingPipeline().begin(nil)
		p.pool.Force(p.pool.Size())
		p.expect(t, probeRequest("{}", nil), "200")
		p.expect(t, probeRequest(paddedJSON(1<<20), nil), "503 ServiceUnavailable;Receiver")

		body, r := strings.NewReader(paddedJSON(1<<20)), probeRequest("", nil)
		r.Body, r.ContentLength = io.NopCloser(body), body.Size()
		go p.expect(t, r, "200")
		if synctest.Wait(); body.Len() != 1<<20 || p.pool.Waiting() != 1 {
			t.Error("the body was read without memory")
		}
		p.pool.Release(p.pool.Size())
	})
}

func TestHandles(t *testing.T) {
	p := startingPipeline()
	for path, want := range map[string]bool{
		"/": true, "/?Action=x": true, "/123456789012/q": true, "/123456789012/q.fifo?a=/": true, "http://h/123456789012/q": true,
		"//": false, "/v1/topics": false, "/123456789012": false, "/123456789012/": false, "/123456789012/q/": false,
		"/12345678901/qq": false, "/1234567890123/q": false, "/12345678901x/q": false,
	} {
		if got := p.Handles(httptest.NewRequest("GET", path, nil)); got != want {
			t.Errorf("%s: %v", path, got)
		}
	}
	if r := httptest.NewRequest("GET", "/v1/topics/orders/consume", nil); testing.AllocsPerRun(10, func() { p.Handles(r) }) != 0 {
		t.Error("a native request pays with an allocation")
	}
}

func TestQueueName(t *testing.T) {
	for queueURL, want := range map[string]string{
		"": "in.path", "jobs": "jobs", "https://sqs.example.com:443/1/jobs.fifo": "jobs.fifo", "http://h/prefix/1/jobs/": "jobs", "http://h/1/%6Aobs": "jobs",
		"arn:aws:sqs:r:1:jobs": "jobs", "/": "", strings.Repeat("q", queueNameBytesMax): strings.Repeat("q", queueNameBytesMax), strings.Repeat("q", queueNameBytesMax+1): "",
	} {
		c := call{path: "/000000000000/in%2Epath"}
		if got, err := c.queueName(queueURL); got != want || (want == "") != errors.Is(err, errNoSuchQueue) {
			t.Errorf("%q: %q, %v", queueURL, got, err)
		}
	}
}

func TestSchemeOfQueueURLs(t *testing.T) {
	for _, v := range []struct {
		tls             *tls.ConnectionState
		forwarded, want string
	}{{nil, "", "http"}, {new(tls.ConnectionState), "", "https"}, {nil, "HTTPS, http", "https"}, {new(tls.ConnectionState), "http", "http"}, {nil, "javascript", "http"}} {
		if got := scheme(&http.Request{TLS: v.tls, Header: http.Header{"X-Forwarded-Proto": {v.forwarded}}}); got != v.want {
			t.Errorf("%+v: %s", v, got)
		}
	}
}

func TestLoopbackHosts(t *testing.T) {
	for host, want := range map[string]bool{
		"localhost": true, "LOCALHOST:7942": true, "127.0.0.1": true, "127.1.2.3:1": true, "[::1]": true, "[::1]:7942": true,
		"": false, "localhost.example.com": false, "127.0.0.1.example.com": false, "0.0.0.0:7942": false, "192.0.2.1": false, "[::ffff:7f00:1]:7942": false,
	} {
		if got := isLoopback(host); got != want {
			t.Errorf("%q: %v", host, got)
		}
	}
}
