package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// consuming runs a Consume beside the test; stop ends it and returns what it returned.
func consuming(t *testing.T, c *client.Client, topic string, h client.Handler, o client.ConsumeOptions) (stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(bg)
	done := make(chan error, 1)
	go func() { done <- c.Consume(ctx, topic, h, o) }()
	var once sync.Once
	var err error
	stop = func() error {
		once.Do(func() {
			cancel()
			select {
			case err = <-done:
			case <-time.After(20 * time.Second):
				err = errors.New("Consume does not return")
			}
		})
		return err
	}
	t.Cleanup(func() { _ = stop() })
	return stop
}

func produceN(t testing.TB, c *client.Client, topic string, n int) {
	t.Helper()
	for i := 0; i < n; {
		var ms []client.Message
		for ; i < n && len(ms) < 500; i++ {
			ms = append(ms, client.Message{Payload: fmt.Append(nil, i)})
		}
		if _, err := c.ProduceBatchCommitted(bg, topic, ms); err != nil {
			t.Fatal(err)
		}
	}
}

// left is how many messages of a topic can be received now.
func left(t testing.TB, c *client.Client, topic string) (n int) {
	t.Helper()
	for {
		ds, err := c.Receive(bg, topic, client.ReceiveOptions{Max: 100})
		if err != nil {
			t.Fatal(err)
		}
		if len(ds) == 0 {
			return n
		}
		n += len(ds)
	}
}

// tally counts how often each payload came.
type tally struct {
	mu   sync.Mutex
	seen map[string]int
}

func (y *tally) add(d client.Delivery) int {
	y.mu.Lock()
	defer y.mu.Unlock()
	if y.seen == nil {
		y.seen = map[string]int{}
	}
	y.seen[string(d.Payload)]++
	return y.seen[string(d.Payload)]
}

func (y *tally) distinct() int {
	y.mu.Lock()
	defer y.mu.Unlock()
	return len(y.seen)
}

// staysSettled fails if a message comes back after the leases of the test ran out.
func staysSettled(t testing.TB, c *client.Client, topic string, visibility time.Duration) {
	t.Helper()
	ds, err := c.Receive(bg, topic, client.ReceiveOptions{Max: 100, Wait: visibility + 1500*time.Millisecond})
	if err != nil || len(ds) > 0 {
		t.Errorf("%d messages came back though all were acked, %v", len(ds), err)
	}
}

func TestConsumeWorksOnEverythingOnce(t *testing.T) {
	t.Parallel()
	for _, o := range []client.ConsumeOptions{{}, {Workers: 8}, {Workers: 4, InFlight: 4}, {Workers: 16, InFlight: 500}} {
		t.Run(fmt.Sprintf("%d workers, %d in flight", o.Workers, o.InFlight), func(t *testing.T) {
			t.Parallel()
			c := dial(t)
			const visibility = 2 * time.Second
			topic := newTopic(t, c, client.CreateTopic{VisibilityTimeout: visibility})
			const n = 300
			produceN(t, c, topic, n)
			var y tally
			var running, most atomic.Int64
			stop := consuming(t, c, topic, func(_ context.Context, d client.Delivery) error {
				now := running.Add(1)
				defer running.Add(-1)
				for m := most.Load(); now > m && !most.CompareAndSwap(m, now); m = most.Load() {
				}
				if y.add(d) > 1 || d.DeliveryCount != 1 {
					t.Errorf("%s came again, delivery %d", d.Payload, d.DeliveryCount)
				}
				return nil
			}, o)
			eventually(t, func() bool { return y.distinct() == n }, "every message to be worked on")
			if err := stop(); err != nil {
				t.Error(err)
			}
			if most.Load() > int64(max(o.Workers, 1)) {
				t.Errorf("%d handlers at once", most.Load())
			}
			staysSettled(t, c, topic, visibility)
		})
	}
}

func TestConsumeHandsFailuresBack(t *testing.T) {
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, client.CreateTopic{VisibilityTimeout: time.Minute})
	produceN(t, c, topic, 20)
	var y tally
	var done atomic.Int64
	stop := consuming(t, c, topic, func(_ context.Context, d client.Delivery) error {
		switch y.add(d) {
		case 1:
			return errors.New("not today")
		case 2:
			panic("oh no")
		}
		done.Add(1)
		return nil
	}, client.ConsumeOptions{Workers: 4})
	// The visibility timeout is a minute: they come back because they are nacked.
	eventually(t, func() bool { return done.Load() == 20 }, "every message to succeed at its third delivery")
	if err := stop(); err != nil {
		t.Error(err)
	}
}

// A message that always fails is tried ever more seldom, is logged, and neither stops nor
// slows the others, although it alone fills all slots.
func TestConsumeRestsWhatFails(t *testing.T) {
	t.Parallel()
	var lines safeBuffer
	c := dial(t, client.WithBackoff(20*time.Millisecond, time.Minute), client.WithLogger(slog.New(slog.NewTextHandler(&lines, nil))))
	topic := newTopic(t, c, client.CreateTopic{Partitions: 3})
	produceN(t, c, topic, 500)
	var y tally
	var bad, done atomic.Int64
	stop := consuming(t, c, topic, func(_ context.Context, d client.Delivery) error {
		if string(d.Payload) == "7" {
			bad.Add(1)
			return errors.New("always")
		}
		y.add(d)
		done.Add(1)
		return nil
	}, client.ConsumeOptions{InFlight: 1})
	eventually(t, func() bool { return done.Load() == 499 }, "all others to be done")
	eventually(t, func() bool { return bad.Load() >= 5 }, "the bad one to be tried again")
	began := time.Now()
	produceN(t, c, topic, 7)
	eventually(t, func() bool { return done.Load() == 506 }, "what came later")
	if took := time.Since(began); took > 5*time.Second {
		t.Errorf("the others waited %v", took)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
	if n := bad.Load(); n > 20 { // 20 ms, doubling
		t.Errorf("tried %d times", n)
	}
	if !strings.Contains(lines.String(), `msg="handler failed; message will be redelivered"`) || !strings.Contains(lines.String(), "err=always") {
		t.Errorf("logged %s", lines.String())
	}
	if n := left(t, c, topic); n != 1 {
		t.Errorf("%d messages left after the end, want the bad one given back", n)
	}
}

// safeBuffer takes log lines from several goroutines.
type safeBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (s *safeBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *safeBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

// shortLease is for tests that outlast a lease. An extension gets a third of it, also on a busy machine.
const shortLease = 3 * time.Second

func TestConsumeKeepsLeasesAlive(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, client.CreateTopic{VisibilityTimeout: shortLease})
	produceN(t, c, topic, 6)
	var y tally
	var done atomic.Int64
	// One worker: five messages wait, leased, while one is worked on.
	stop := consuming(t, c, topic, func(ctx context.Context, d client.Delivery) error {
		if y.add(d) > 1 {
			t.Errorf("%s came again", d.Payload)
		}
		if d.Offset == 0 && d.Partition == 0 {
			select {
			case <-time.After(shortLease * 3 / 2):
			case <-ctx.Done():
				t.Errorf("context of a held lease ended: %v", context.Cause(ctx))
			}
		}
		done.Add(1)
		return nil
	}, client.ConsumeOptions{Workers: 1, InFlight: 6})
	eventually(t, func() bool { return done.Load() == 6 }, "all messages to be worked on")
	if err := stop(); err != nil {
		t.Error(err)
	}
	staysSettled(t, c, topic, shortLease)
}

func TestConsumeEndsHandlersOfLostLeases(t *testing.T) {
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, client.CreateTopic{VisibilityTimeout: shortLease})
	produceN(t, c, topic, 1)
	lost := make(chan error, 1)
	var y tally
	stop := consuming(t, c, topic, func(ctx context.Context, d client.Delivery) error {
		if y.add(d) > 1 {
			return nil
		}
		if err := c.Nack(bg, topic, d.Handle); err != nil { // somebody takes it away
			t.Error(err)
		}
		<-ctx.Done()
		lost <- context.Cause(ctx)
		return ctx.Err()
	}, client.ConsumeOptions{})
	select {
	case err := <-lost:
		if !errors.Is(err, client.ErrLeaseLost) {
			t.Errorf("cause %v, want ErrLeaseLost", err)
		}
	case <-time.After(10 * time.Second):
		t.Error("the handler's context did not end")
	}
	eventually(t, func() bool { y.mu.Lock(); defer y.mu.Unlock(); return y.seen["0"] == 2 }, "the message to come again")
	if err := stop(); err != nil {
		t.Error(err)
	}
}

func TestConsumeShutdown(t *testing.T) {
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, client.CreateTopic{VisibilityTimeout: time.Minute})
	produceN(t, c, topic, 10)
	begun, finish := make(chan struct{}, 10), make(chan struct{})
	stop := consuming(t, c, topic, func(ctx context.Context, _ client.Delivery) error {
		begun <- struct{}{}
		<-finish
		if ctx.Err() != nil {
			t.Error("context of a running handler ended within its grace")
		}
		return nil
	}, client.ConsumeOptions{Workers: 2, InFlight: 10})
	<-begun
	<-begun
	stopped := make(chan error)
	go func() { stopped <- stop() }()
	select {
	case err := <-stopped:
		t.Fatalf("Consume returned with handlers running: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	close(finish)
	if err := <-stopped; err != nil {
		t.Fatal(err)
	}
	// Two were acked; eight were given back, long before their leases run out.
	if n := left(t, c, topic); n != 8 {
		t.Errorf("%d messages can be received, want the 8 that no handler had begun", n)
	}
}

func TestConsumeGrace(t *testing.T) {
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, client.CreateTopic{VisibilityTimeout: time.Minute})
	produceN(t, c, topic, 1)
	begun := make(chan struct{})
	stop := consuming(t, c, topic, func(ctx context.Context, _ client.Delivery) error {
		close(begun)
		<-ctx.Done()
		if errors.Is(context.Cause(ctx), client.ErrLeaseLost) {
			t.Error("the cause is a lost lease")
		}
		return ctx.Err()
	}, client.ConsumeOptions{Grace: 50 * time.Millisecond})
	<-begun
	if err := stop(); err != nil {
		t.Error(err)
	}
	if n := left(t, c, topic); n != 1 {
		t.Errorf("%d messages can be received, want the one that was not finished", n)
	}
}

func TestConsumeStubbornHandler(t *testing.T) {
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, client.CreateTopic{})
	produceN(t, c, topic, 1)
	begun, end, ended := make(chan struct{}), make(chan struct{}), make(chan struct{})
	stop := consuming(t, c, topic, func(context.Context, client.Delivery) error {
		close(begun)
		<-end
		close(ended)
		return nil
	}, client.ConsumeOptions{Grace: time.Millisecond})
	<-begun
	if err := stop(); err == nil || err.Error() != fmt.Sprintf("consume %s: 1 handlers did not return after their contexts were canceled", topic) {
		t.Errorf("got %v", err)
	}
	close(end) // and it does no harm when it returns after all
	<-ended
}

func TestConsumeRefused(t *testing.T) {
	t.Parallel()
	c := dial(t)
	nop := func(context.Context, client.Delivery) error { return nil }
	if err := c.Consume(bg, "no-such-topic", nop, client.ConsumeOptions{}); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("no topic: %v", err)
	}
	ended, cancel := context.WithCancel(bg)
	cancel()
	if err := c.Consume(ended, "no-such-topic", nop, client.ConsumeOptions{}); err != nil {
		t.Errorf("context ended before: %v", err)
	}
	for _, o := range []client.ConsumeOptions{{Workers: -1}, {Workers: 1 << 20}, {Workers: 2, InFlight: 1}, {InFlight: 1 << 21}, {Wait: -1}, {Grace: -1}} {
		if err := c.Consume(bg, "t", nop, o); err == nil {
			t.Errorf("%+v is accepted", o)
		}
	}
	topic := newTopic(t, c, client.CreateTopic{})
	done := make(chan error, 1)
	go func() { done <- c.Consume(bg, topic, nop, client.ConsumeOptions{Wait: 100 * time.Millisecond}) }()
	if err := c.DeleteTopic(bg, topic); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-done:
		if !errors.Is(err, client.ErrNotFound) {
			t.Errorf("topic deleted: %v", err)
		}
	case <-time.After(10 * time.Second):
		t.Error("goes on consuming a deleted topic")
	}
}

// newMeddler stands between a client and the node.
func newMeddler(t *testing.T, f func(w http.ResponseWriter, r *http.Request, forward func())) *httptest.Server {
	return newMeddlerTo(t, addr, f)
}

func newMeddlerTo(t *testing.T, target string, f func(w http.ResponseWriter, r *http.Request, forward func())) *httptest.Server {
	u, err := url.Parse(target)
	if err != nil {
		t.Fatal(err)
	}
	tr := &http.Transport{}
	proxy := httputil.NewSingleHostReverseProxy(u)
	proxy.Transport, proxy.ErrorLog = tr, log.New(io.Discard, "", 0)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f(w, r, func() { proxy.ServeHTTP(w, r) })
	}))
	t.Cleanup(func() { s.Close(); tr.CloseIdleConnections() })
	return s
}

// Acks whose answer is lost, and acks that are refused for a while, are repeated
// until they are settled.
func TestConsumeInsistsOnAcks(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(w http.ResponseWriter, forward func()){
		"answer lost": func(w http.ResponseWriter, forward func()) { forward(); panic(http.ErrAbortHandler) },
		"never sent":  func(http.ResponseWriter, func()) { panic(http.ErrAbortHandler) },
		"refused":     func(w http.ResponseWriter, _ func()) { w.WriteHeader(503) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const visibility = 8 * time.Second
			var acks atomic.Int64
			m := newMeddler(t, func(w http.ResponseWriter, r *http.Request, forward func()) {
				if strings.HasSuffix(r.URL.Path, "/ack") && acks.Add(1) <= 6 {
					spoil(w, forward)
					return
				}
				forward()
			})
			c := dialTo(t, m.URL, client.WithBackoff(time.Millisecond, 10*time.Millisecond))
			topic := newTopic(t, c, client.CreateTopic{VisibilityTimeout: visibility})
			produceN(t, c, topic, 50)
			var y tally
			stop := consuming(t, c, topic, func(_ context.Context, d client.Delivery) error {
				if y.add(d) > 1 {
					t.Errorf("%s came again", d.Payload)
				}
				return nil
			}, client.ConsumeOptions{Workers: 4})
			eventually(t, func() bool { return y.distinct() == 50 }, "every message to be worked on")
			if err := stop(); err != nil {
				t.Error(err)
			}
			staysSettled(t, c, topic, visibility)
		})
	}
}

// An owner that hangs costs its own partition's leases, and no other's.
func TestConsumeExtendsPartitionsSideBySide(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	const visibility = shortLease
	m := newMeddler(t, func(w http.ResponseWriter, r *http.Request, forward func()) {
		if r.URL.Query().Get("extend") == "true" {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				panic(http.ErrAbortHandler)
			}
			if bytes.Contains(body, []byte(`"0:`)) { // a handle of partition 0
				<-r.Context().Done()
				return
			}
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		forward()
	})
	c := dialTo(t, m.URL, client.WithBackoff(time.Millisecond, 10*time.Millisecond))
	topic := newTopic(t, c, client.CreateTopic{VisibilityTimeout: visibility})
	for partition := range 2 {
		if err := c.Produce(bg, topic, client.Message{Payload: []byte("x"), Pin: client.Partition(partition)}); err != nil {
			t.Fatal(err)
		}
	}
	var ended [2]atomic.Pointer[error] // the first delivery of each: why its handler ended
	stop := consuming(t, c, topic, func(ctx context.Context, d client.Delivery) error {
		if d.DeliveryCount > 1 {
			return nil
		}
		var cause error
		select {
		case <-time.After(2 * visibility):
		case <-ctx.Done():
			cause = context.Cause(ctx)
		}
		ended[d.Partition].Store(&cause)
		return nil
	}, client.ConsumeOptions{Workers: 2})
	eventually(t, func() bool { return ended[0].Load() != nil && ended[1].Load() != nil }, "both handlers to end")
	if err := *ended[0].Load(); !errors.Is(err, client.ErrLeaseLost) {
		t.Errorf("the handler whose lease cannot be extended: %v", err)
	}
	if err := *ended[1].Load(); err != nil {
		t.Errorf("the handler of another partition ended: %v", err)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}

// With every ack refused Consume still returns, and says nothing is wrong: the leases
// run out.
func TestConsumeShutdownWithoutAcks(t *testing.T) {
	t.Parallel()
	m := newMeddler(t, func(w http.ResponseWriter, r *http.Request, forward func()) {
		if strings.HasSuffix(r.URL.Path, "/ack") {
			w.WriteHeader(503)
			return
		}
		forward()
	})
	c := dialTo(t, m.URL, client.WithBackoff(time.Millisecond, 10*time.Millisecond))
	topic := newTopic(t, c, client.CreateTopic{VisibilityTimeout: 900 * time.Millisecond})
	produceN(t, c, topic, 5)
	var y tally
	stop := consuming(t, c, topic, func(_ context.Context, d client.Delivery) error { y.add(d); return nil }, client.ConsumeOptions{Workers: 2})
	eventually(t, func() bool { return y.distinct() == 5 }, "every message to be worked on")
	if err := stop(); err != nil {
		t.Error(err)
	}
}

func TestConsumeLetsALeaseLapse(t *testing.T) {
	t.Parallel()
	c := dial(t)
	lapse := func(lease time.Duration, deliveries int) (topic string, handles []string) {
		topic = newTopic(t, c, client.CreateTopic{VisibilityTimeout: lease})
		produceN(t, c, topic, 2)
		var calls atomic.Int64
		stop := consuming(t, c, topic, func(_ context.Context, d client.Delivery) error {
			handles = append(handles, d.Handle)
			calls.Add(1)
			return fmt.Errorf("not now: %w", client.ErrLetLapse)
		}, client.ConsumeOptions{Workers: 1, InFlight: 1})
		eventually(t, func() bool { return calls.Load() >= int64(deliveries) }, "the deliveries")
		if err := stop(); err != nil {
			t.Fatal(err)
		}
		return topic, handles
	}
	lapse(200*time.Millisecond, 3)        // nothing extends it
	topic, handles := lapse(time.Hour, 2) // it keeps no slot
	for _, h := range handles {
		if err := c.Ack(bg, topic, h); err != nil {
			t.Errorf("the lease did not outlive the consumer: %v", err)
		}
	}
}
