package httpapi

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// lines is the client's side of a stream.
type lines struct {
	*bufio.Reader
	t     testing.TB
	close context.CancelFunc
}

func (s *server) stream(t testing.TB, query string) lines {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	req, _ := http.NewRequestWithContext(ctx, "GET", "http://"+s.addr+"/v1/topics/t/consume?stream=true&"+query, nil)
	resp, err := http.DefaultClient.Do(req)
	if err != nil || resp.StatusCode != 200 {
		t.Fatalf("%+v, %v", resp, err)
	}
	return lines{bufio.NewReader(resp.Body), t, cancel}
}

func (l lines) line() string {
	l.t.Helper()
	line, err := l.ReadString('\n')
	if err != nil {
		l.t.Fatalf("%.100q, %v", line, err)
	}
	return line
}

// next returns the next line that is no keep-alive.
func (l lines) next() (line string) {
	l.t.Helper()
	for line = "\n"; line == "\n"; line = l.line() {
	}
	return line
}

func (l lines) message() (m message) {
	l.t.Helper()
	if line := l.next(); json.Unmarshal([]byte(line), &m) != nil || m.Handle == "" {
		l.t.Fatalf("%.100q is no message", line)
	}
	return m
}

// silent wants n keep-alives.
func (l lines) silent(n int) {
	l.t.Helper()
	for range n {
		if line := l.line(); line != "\n" {
			l.t.Fatalf("%.100q, want a keep-alive", line)
		}
	}
}

func (s *server) awaitMetric(t testing.TB, line string) {
	t.Helper()
	testutil.Eventually(t, time.Minute, func() bool {
		page := httptest.NewRecorder()
		s.api.scrape.ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
		return strings.Contains(page.Body.String(), "\n"+line+"\n")
	}, line)
}

func quickKeepAlive(c *config.HTTP) { c.MaxConsumeWait = 100 * time.Millisecond }

// bottomless is a topic with any number of messages of one size, which it hands out in batches.
func bottomless(batch, size int, taken *atomic.Int64) *fake {
	payload := []byte(strings.Repeat("x", size))
	return &fake{consume: func(context.Context) ([]model.Delivery, error) {
		ds := make([]model.Delivery, batch)
		for i := range ds {
			ds[i].Payload, ds[i].Handle = payload, model.Handle{Offset: taken.Add(1), Nonce: 1}
		}
		return ds, nil
	}}
}

func TestC32AnIdleStreamOutlivesTheTimeouts(t *testing.T) {
	t.Parallel()
	f := &fake{consume: func(ctx context.Context) ([]model.Delivery, error) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		<-ctx.Done()
		return nil, nil
	}}
	s := serveFake(t, f, func(c *config.HTTP) {
		quickKeepAlive(c)
		c.WriteTimeout, c.ReadTimeout = 2*time.Second, 2*time.Second
	})
	l := s.stream(t, "")
	l.silent(22)
	l.close()
	s.idle(t)
}

func TestC32AClientThatStopsReadingIsDropped(t *testing.T) {
	t.Parallel()
	var taken atomic.Int64
	f, pool := bottomless(4, 1<<20, &taken), memory.NewPool("requests", 1<<30)
	s := serve(t, func(c *config.HTTP) { c.WriteTimeout = 5 * time.Second }) // time to fill the buffers before DropIfStalled acts
	s.begin(f, queue.Options{Memory: pool})
	l := s.stream(t, "window=1000")
	s.awaitMetric(t, `narad_consume_streams_ended_total{reason="stalled"} 1`)
	s.idle(t)
	body, err := io.ReadAll(l)
	discarded := errors.Is(err, syscall.ECONNRESET) // DropIfStalled has acted since, on lines that were written
	if written := strings.Count(string(body), "\n"); !discarded && written+f.releases() < int(taken.Load()) || f.releases() == 0 || f.releases() > 4 || pool.Used() != 0 {
		t.Errorf("of %d messages %d were written and %d released; %d bytes are held", taken.Load(), written, f.releases(), pool.Used())
	}
}

func TestC31AFullWindowTakesNothing(t *testing.T) {
	n := newNode(t, quickKeepAlive)
	n.do(t, "POST", "/v1/topics", `{"name":"t","visibility_timeout_ms":600000}`).expect(t, 201, `"t"`)
	batch := `{"messages":[` + strings.Repeat(`{"payload":1,"partition":0},`, queue.StreamWindowDefault+1) + `{"payload":1,"partition":0}]}`
	n.do(t, "POST", "/v1/topics/t/produce/batch", batch).expect(t, 202, "{")
	l := n.stream(t, "")
	var last message
	for range queue.StreamWindowDefault {
		last = l.message()
	}
	l.silent(2)
	n.settle(t, "t", last.Handle, "").expect(t, 204, "")
	l.message()
	l.silent(2)
	n.do(t, "POST", "/v1/topics/t/seek", `{"to":"oldest"}`).expect(t, 200, "offsets") // ends all leases
	for range queue.StreamWindowDefault {
		l.message()
	}
	l.silent(1)
}

func TestC34AStopEndsStreamsWithALastLine(t *testing.T) {
	n := newNode(t, nil)
	n.create(t, "t")
	n.do(t, "POST", "/v1/topics/t/produce", "1").expect(t, 202, "")
	full := n.stream(t, "window=1&lease=10m")
	m := full.message()
	idle := n.stream(t, "")
	n.api.Stop()
	for _, l := range []lines{full, idle} {
		last := l.next()
		if rest, err := io.ReadAll(l); !strings.HasPrefix(last, `{"end":{"status":503,"code":"shutting_down",`) || len(rest) > 0 || err != nil {
			t.Errorf("%q, then %q, %v", last, rest, err)
		}
	}
	n.do(t, "GET", "/v1/topics/t/consume?stream=true", "").expect(t, 503, "shutting_down")
	n.settle(t, "t", m.Handle, "").expect(t, 204, "")
}

func TestC35StreamsCountAgainstTheCap(t *testing.T) {
	n := newNode(t, func(c *config.HTTP) { quickKeepAlive(c); c.MaxConsumeInFlightPerID = 2 })
	n.do(t, "POST", "/v1/topics", `{"name":"t","visibility_timeout_ms":600000}`).expect(t, 201, `"t"`)
	n.do(t, "POST", "/v1/topics/t/produce/batch", `{"messages":[`+strings.Repeat(`{"payload":1},`, 9)+`{"payload":1}]}`).expect(t, 202, "{")
	first := n.stream(t, "")
	for range 10 { // more than the cap: it limits each write, not the window
		if m := first.message(); m.Count != 1 {
			t.Fatalf("%+v: a message that was cut from a write counts as delivered", m)
		}
	}
	first.silent(1)
	n.stream(t, "")
	n.do(t, "GET", "/v1/topics/t/consume?stream=true", "").expect(t, 429, "too_many_in_flight")
	first.close()
	testutil.Eventually(t, time.Minute, func() bool { return n.do(t, "GET", "/v1/topics/t/consume", "").status == 204 }, "room in the cap")
}

func TestC35StreamsWaitForTheirPartOfTheMemory(t *testing.T) {
	const size = 32 << 20 // more than a socket's buffers hold
	var taken atomic.Int64
	big, pool := bottomless(1, size, &taken).consume, memory.NewPool("requests", 4*3*size) // a quarter is enough for one write
	var large atomic.Bool
	large.Store(true)
	f := &fake{consume: func(ctx context.Context) ([]model.Delivery, error) {
		if large.Swap(false) {
			return big(ctx)
		}
		return bottomless(1, size/2+1<<20, &taken).consume(ctx)
	}}
	s := serve(t, func(c *config.HTTP) { quickKeepAlive(c); c.WriteTimeout = time.Hour })
	s.begin(f, queue.Options{Memory: pool})
	stuck := s.stream(t, "")
	if used := pool.Used(); used < size {
		t.Fatalf("%d bytes are counted for a write of %d", used, size)
	}
	waiting := s.stream(t, "")
	waiting.silent(2)
	s.awaitMetric(t, "narad_consume_streams 2")
	if f.releases() != 1 {
		t.Fatalf("%d messages were released, want the one that found no memory", f.releases())
	}
	stuck.close()
	for b, err := waiting.ReadByte(); b != '{'; b, err = waiting.ReadByte() {
		if err != nil {
			t.Fatal(err)
		}
	}
	waiting.close()
	s.awaitMetric(t, `narad_consume_streams_ended_total{reason="closed"} 2`)
	if s.idle(t); pool.Used() != 0 {
		t.Errorf("%d bytes are still held", pool.Used())
	}
}

func TestC30AFailedAckDoesNotFailTheConsume(t *testing.T) {
	var taken atomic.Int64
	for err, want := range map[error]string{model.ErrAckNotDelivered: "503", model.ErrAckUnanswered: "502", model.ErrNotOwner: "421"} {
		f := bottomless(1, 1, &taken)
		f.err = fmt.Errorf("at the leader: %w", err)
		a := serveFake(t, f, nil).do(t, "GET", "/v1/topics/t/consume?ack=0:0:1,1:0:1", "")
		if a.expect(t, 200, "receipt_handle"); a.header.Get(ackHeader) != want+","+want {
			t.Errorf("%v: %s is %q", err, ackHeader, a.header.Get(ackHeader))
		}
	}
}
