package httpapi

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/narad-mq/narad/internal/api/httpserver"
	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/service/request"
)

// TestLIM8_ConsumeCap: a consume holds one of the cap for its whole life, whatever its max;
// E-429C with Retry-After.
func TestLIM8_ConsumeCap(t *testing.T) {
	gate := make(chan struct{})
	var parked sync.WaitGroup
	parked.Add(2)
	f := &fake{consume: func(context.Context) ([]model.Delivery, error) {
		parked.Done()
		<-gate
		return nil, nil
	}}
	s := serveFake(t, f, func(c *config.HTTP) { c.MaxConsumeInFlightPerID = 2 })
	var wg sync.WaitGroup
	for _, q := range []string{"max=100", "wait=1s"} {
		wg.Go(func() { s.do(t, "GET", "/v1/topics/t/consume?"+q, "").expect(t, 204, "") })
	}
	parked.Wait()
	got := s.do(t, "GET", "/v1/topics/t/consume?max=2", "")
	got.expect(t, 429, `{"error":"too many in-flight consume requests for this identity (limit 2 per node)","code":"too_many_in_flight"}`)
	if got.header.Get("Retry-After") != "1" {
		t.Fatalf("headers %v", got.header)
	}
	close(gate)
	wg.Wait()
	s.idle(t)
	s.do(t, "GET", "/v1/topics/t/consume?max=0", "").expect(t, 400, "max")
}

// TestLIM8_AnswersWeighTheirMessages: what does not fit goes back, and at least one message
// always fits.
func TestLIM8_AnswersWeighTheirMessages(t *testing.T) {
	f := &fake{}
	for i := range 7 {
		f.deliver = append(f.deliver, model.Delivery{Message: model.Message{Topic: "t", Content: model.Content{Payload: []byte("1")}}, Handle: model.Handle{Offset: int64(i), Nonce: 1}})
	}
	a := New(Options{Clock: clock.Real(), Logger: telemetry.Discard()})
	be := f.backends()
	be.Queue = f.queue(queue.Options{Config: config.HTTP{MaxConsumeInFlightPerID: 5}})
	a.Begin(be.Backends)
	for _, others := range []int{0, 2, 4, 0} { // the last round finds the whole cap free again
		held := make([]queue.Consumer, others)
		for i := range held {
			var err error
			if held[i], err = be.Queue.AdmitConsume(request.Caller{Caller: access.SecurityOff(), LimitKey: "me"}, "t", false); err != nil {
				t.Fatal(err)
			}
		}
		f.released = nil
		out, req := httptest.NewRecorder(), httptest.NewRequest("GET", "/v1/topics/t/consume?max=7", nil)
		req.RemoteAddr = "me"
		req.Header.Set(clientHeader, "x")
		a.ServeHTTP(out, req)
		if n := strings.Count(out.Body.String(), "receipt_handle"); n != 5-others || len(f.released) != 7-n || f.released[0].Offset != int64(n) {
			t.Errorf("beside %d: %d messages, released %v", others, n, f.released)
		}
		for i := range held {
			held[i].Close()
		}
	}
}

// TestLIM9_ProduceCap: a batch weighs its count once that is known (E-429P).
func TestLIM9_ProduceCap(t *testing.T) {
	gate, entered := make(chan struct{}), make(chan struct{})
	f := &fake{accept: func(context.Context) error { entered <- struct{}{}; <-gate; return nil }}
	s := serveFake(t, f, func(c *config.HTTP) { c.MaxProduceInFlightPerID = 4 })
	var wg sync.WaitGroup
	wg.Go(func() {
		s.do(t, "POST", "/v1/topics/t/produce/batch", list(3, `{"payload":1}`)).expect(t, 202, "3")
	})
	<-entered
	s.do(t, "POST", "/v1/topics/t/produce/batch", list(2, `{"payload":1}`)).
		expect(t, 429, "too many in-flight produce requests for this identity (limit 4 per node)")
	wg.Go(func() { s.do(t, "POST", "/v1/topics/t/produce", "x").expect(t, 202, "") })
	<-entered
	s.do(t, "POST", "/v1/topics/t/produce", "x").expect(t, 429, "limit 4")
	close(gate)
	wg.Wait()
	s.idle(t)
	wg.Go(func() { s.do(t, "POST", "/v1/topics/t/produce/batch", list(9, `{"payload":1}`)).expect(t, 202, "9") })
	<-entered
	wg.Wait()
}

// TestLIM10_BatchBudget (PB-13, PB-14): bodies over 1 MiB take from the budget as
// they grow; a small one never does.
func TestLIM10_BatchBudget(t *testing.T) {
	s := serveFake(t, &fake{}, func(c *config.HTTP) { c.MaxBatchBodyBytesInFlight = 3 << 20 })
	big := list(2, `{"payload":"`+strings.Repeat("x", 900_000)+`"}`) // 2 steps
	release := s.holdBatchBudget(t, 2<<20)
	got := s.do(t, "POST", "/v1/topics/t/produce/batch", big)
	got.expect(t, 503, `{"error":"batch produce bodies in flight on this node are at their limit; retry","code":"batch_body_budget"}`)
	if got.header.Get("Retry-After") != "1" {
		t.Fatalf("headers %v", got.header)
	}
	s.do(t, "GET", "/metrics", "").expect(t, 200, "narad_http_batch_body_budget_rejections_total 1\n")
	s.do(t, "POST", "/v1/topics/t/produce/batch", list(1, `{"payload":1}`)).expect(t, 202, "1")
	release()
	s.do(t, "POST", "/v1/topics/t/produce/batch", big).expect(t, 202, "2")
	s.expectFreeBatchBudget(t)
}

// TestBodyBounds: LIM-1 to LIM-4 at the bound and one past it, declared and
// chunked.
func TestBodyBounds(t *testing.T) {
	f := &fake{}
	s := serveFake(t, f, nil)
	pad := func(prefix string, n int) string { return prefix + strings.Repeat(" ", n-len(prefix)) }
	for _, tc := range []struct {
		name, method, path, body string
		status                   int
		text                     string
	}{
		{"LIM-1 create at the bound", "POST", "/v1/topics", pad(`{"name":"t"}`, 1<<20), 201, `"name":"t"`},
		{"TC-14", "POST", "/v1/topics", pad(`{"name":"t"}`, 1<<20+1), 413, "request body too large"},
		{"TA-16", "PATCH", "/v1/topics/t", pad(`{"retention_ms":0}`, 1<<20+1), 413, "request body too large"},
		{"LIM-3 message at the bound", "POST", "/v1/topics/t/produce", pad("", 1<<20), 202, ""},
		{"P-10", "POST", "/v1/topics/t/produce", pad("", 1<<20+1), 413, "message too large"},
		{"LIM-2 batch at the bound", "POST", "/v1/topics/t/produce/batch", pad(list(1, `{"payload":1}`), 16<<20), 202, "1"},
		{"PB-10", "POST", "/v1/topics/t/produce/batch", pad(list(1, `{"payload":1}`), 16<<20+1), 413, "request body too large"},
		{"LIM-4 ack at the bound", "POST", "/v1/topics/t/ack", pad(`{"receipt_handles":["0:0:1"]}`, 64<<10), 200, "204"},
		{"AB-5", "POST", "/v1/topics/t/ack", pad(`{"receipt_handles":["0:0:1"]}`, 64<<10+1), 413, "request body too large"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s.do(t, tc.method, tc.path, tc.body).expect(t, tc.status, tc.text)
			req, err := http.NewRequest(tc.method, "http://"+s.addr+tc.path, io.MultiReader(strings.NewReader(tc.body)))
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set(clientHeader, "t")
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			if resp.StatusCode != tc.status {
				t.Fatalf("chunked: %d, want %d", resp.StatusCode, tc.status)
			}
		})
	}
}

// TestReadBodyMemory: a buffer is exact up to 64 KiB, never more than four times
// what has arrived beyond, and trimmed when mostly empty.
func TestReadBodyMemory(t *testing.T) {
	read := func(n, declared int, r io.Reader) []byte {
		t.Helper()
		if r == nil {
			r = iotest.HalfReader(bytes.NewReader(make([]byte, n)))
		}
		buf, err := readBody(&http.Request{Body: io.NopCloser(r), ContentLength: int64(declared)}, 16<<20, errBodyTooLarge, nil)
		if err != nil || len(buf) != n {
			t.Fatalf("%d bytes declared %d: %d, %v", n, declared, len(buf), err)
		}
		return buf
	}
	for _, n := range []int{1, 1000, 64 << 10} {
		if b := read(n, n, nil); cap(b) > n+n/4 { // the allocator's size class
			t.Errorf("%d bytes in a buffer of %d", n, cap(b))
		}
	}
	if b := read(100, -1, nil); cap(b) > 200 {
		t.Errorf("100 chunked bytes pin %d", cap(b))
	}
	if b := read(3<<20, 3<<20, nil); cap(b) > 3<<20+1<<13 {
		t.Errorf("3 MiB declared in a buffer of %d", cap(b))
	}
	got, grown := 0, 0
	probe := readerFunc(func(p []byte) (int, error) {
		if have := got + len(p); have > grown {
			grown = have
		}
		if limit := max(64<<10, 4*got) + 1<<13; got+len(p) > limit {
			t.Fatalf("%d bytes received, buffer of %d", got, got+len(p))
		}
		if got >= 5<<20 {
			return 0, io.EOF
		}
		n := min(len(p), 1<<15)
		got += n
		return n, nil
	})
	if _, err := (*queue.BodyMemory)(nil).Read(probe, 8<<20, 16<<20, errBodyTooLarge); err != nil || grown == 0 {
		t.Fatal(err)
	}
}

type readerFunc func(p []byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

// TestBodyErrors: what breaks while a body is read decides the answer.
func TestBodyErrors(t *testing.T) {
	gone, leave := context.WithCancel(t.Context())
	leave()
	for _, tc := range []struct {
		ctx  context.Context
		err  error
		want *apiError
	}{
		{t.Context(), io.ErrUnexpectedEOF, request.ErrClientGone},
		{gone, errors.New("connection reset"), request.ErrClientGone},
		{gone, &timeoutError{}, errBodyTimeout},
		{t.Context(), errors.New("malformed chunk"), errBodyUnreadable},
	} {
		for _, declared := range []int64{10, -1} {
			r := (&http.Request{Body: io.NopCloser(io.MultiReader(strings.NewReader("ab"), iotest.ErrReader(tc.err))), ContentLength: declared}).WithContext(tc.ctx)
			if _, err := readBody(r, 100, errBodyTooLarge, nil); err != error(tc.want) {
				t.Errorf("%v, declared %d: %v, want %v", tc.err, declared, err, tc.want)
			}
			d := decoders{}
			r.Body = io.NopCloser(io.MultiReader(strings.NewReader("\x1f\x8b\x08\x00"), iotest.ErrReader(tc.err)))
			if _, err := d.readCompressed(r, codingGzip, batchBodyMax, errBodyTooLarge, nil); err != error(tc.want) {
				t.Errorf("%v, gzip: %v, want %v", tc.err, err, tc.want)
			}
		}
	}
}

type timeoutError struct{}

func (*timeoutError) Error() string   { return "i/o timeout" }
func (*timeoutError) Timeout() bool   { return true }
func (*timeoutError) Temporary() bool { return true }

// TestServerSettings: the listener's limits.
func TestServerSettings(t *testing.T) {
	cfg := config.Default().HTTP
	a := New(Options{Config: cfg, Clock: clock.Real(), Logger: telemetry.Discard()})
	srv := httpserver.New(a, cfg, a.log, nil)
	if srv.ReadHeaderTimeout != 5*time.Second || srv.ReadTimeout != 10*time.Second || srv.WriteTimeout != 30*time.Second || srv.IdleTimeout != 2*time.Minute {
		t.Fatalf("timeouts %v %v %v", srv.ReadHeaderTimeout, srv.WriteTimeout, srv.IdleTimeout)
	}
	if cfg.ChangeTimeout() != 28*time.Second {
		t.Fatalf("a change may take %v", cfg.ChangeTimeout())
	}
	cfg.MaxHeaderBytes, cfg.MaxConsumeWait = 4096, 0
	if srv := httpserver.New(a, cfg, a.log, nil); srv.MaxHeaderBytes < 1 {
		t.Fatalf("MaxHeaderBytes %d means the library's own default", srv.MaxHeaderBytes)
	}
	if most := queue.New(queue.Options{Config: cfg}).MaxWait(); most != 30*time.Second {
		t.Fatalf("ceiling %v", most)
	}
}
