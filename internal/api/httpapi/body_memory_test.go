package httpapi

import (
	"bytes"
	"compress/gzip"
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/base/memory"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/service/queue"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// freeBody is the largest body that takes no memory from the pool; a larger one takes twice its size (LIM-16).
const freeBody = 16 << 10

func gzipText(t *testing.T, text string) string {
	t.Helper()
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if _, err := z.Write([]byte(text)); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestLIM16BodiesWaitForMemory(t *testing.T) {
	f, pool := &fake{}, memory.NewPool("requests", 4<<20)
	s := serve(t, nil)
	s.begin(f, queue.Options{Memory: pool})
	const line = "/v1/topics/t/produce"
	large := strings.Repeat("x", bodyMax)
	pool.Force(pool.Size())

	s.do(t, "POST", line, large[:freeBody]).expect(t, 202, "")
	got := s.do(t, "POST", line, large)
	if got.expect(t, 503, `"code":"overloaded"`); got.header.Get("Retry-After") != "1" {
		t.Errorf("headers %v", got.header)
	}
	go func() {
		defer pool.Release(pool.Size())
		testutil.Eventually(t, time.Minute, func() bool { return pool.Waiting() == 1 }, "the produce to wait")
	}()
	s.do(t, "POST", line, large[:freeBody+1]).expect(t, 202, "")
	s.idle(t)
	if len(f.accepted) != 2 || pool.Used() != 0 {
		t.Errorf("%d messages accepted, %d bytes still held", len(f.accepted), pool.Used())
	}
}

func TestP29ASingleMessageIsDecompressed(t *testing.T) {
	f := &fake{}
	s := serveFake(t, f, nil)
	const line, header = "/v1/topics/t/produce", "Content-Encoding: gzip"
	s.do(t, "POST", line, gzipText(t, `{"id":1}`), header).expect(t, 202, "")
	s.do(t, "POST", line, gzipText(t, strings.Repeat("x", bodyMax)), header).expect(t, 202, "")
	s.do(t, "POST", line, gzipText(t, strings.Repeat("x", bodyMax+1)), header).expect(t, 413, "message_too_large")
	s.do(t, "POST", line, "this is not compressed", header).expect(t, 400, "does not match its Content-Encoding")
	s.do(t, "POST", line, "x", "Content-Encoding: br").expect(t, 415, "unsupported_content_encoding")
	s.do(t, "POST", line, "x", "Content-Encoding: utf-8").expect(t, 202, "")
	if len(f.accepted) != 3 || string(f.accepted[0].Payload) != `{"id":1}` {
		t.Errorf("%d messages accepted, the first is %q", len(f.accepted), f.accepted[0].Payload)
	}
}

func TestP30AnIdempotencyKeyIsNeverIgnored(t *testing.T) {
	f := &fake{}
	s := serveFake(t, f, nil)
	const line = "/v1/topics/t/produce"
	s.do(t, "POST", line+"?idempotency_key=order%207", "m").expect(t, 202, "")
	s.do(t, "POST", line+"?idempotency_key=order%207", "m", "Idempotency-Key: order 7").expect(t, 202, "")
	s.do(t, "POST", line+"?idempotency_key=a", "m", "Idempotency-Key: b").expect(t, 400, "invalid_idempotency_key")
	s.do(t, "POST", line+"?idempotency_key=", "m").expect(t, 400, "invalid_idempotency_key")
	batch := list(2, `{"payload":1}`)
	s.do(t, "POST", line+"/batch?idempotency_key=a", batch).expect(t, 400, "give each message")
	s.do(t, "POST", line+"/batch", batch, "Idempotency-Key: a").expect(t, 400, "give each message")
	if len(f.accepted) != 2 || f.accepted[0].IdempotencyKey != "order 7" || f.accepted[1].IdempotencyKey != "order 7" {
		t.Errorf("accepted %+v", f.accepted)
	}
}

// stuckTopic is a producer whose produces to the topic "stuck" wait until gate is closed.
type stuckTopic struct {
	*fake
	gate chan struct{}
}

func (p stuckTopic) Accept(ctx context.Context, topic string, m ingress.Message) error {
	if topic == "stuck" {
		<-p.gate
	}
	return p.fake.Accept(ctx, topic, m)
}

func TestLIM16OneTopicLeavesMemoryToTheOthers(t *testing.T) {
	const size, producers = 64 << 10, 12
	f, pool := stuckTopic{&fake{}, make(chan struct{})}, memory.NewPool("requests", 8*2*size)
	s := serve(t, nil)
	s.begin(f.fake, queue.Options{Memory: pool, Ingress: f})
	body := strings.Repeat("x", size)
	var all sync.WaitGroup
	finish := sync.OnceFunc(func() { close(f.gate); all.Wait() })
	defer finish()
	for range producers {
		all.Go(func() { s.do(t, "POST", "/v1/topics/stuck/produce", body) }) // 202, or 503 on a slow machine
	}
	testutil.Eventually(t, time.Minute, func() bool {
		return pool.Used() >= pool.Size()/4*3 && promtest.ToFloat64(s.api.metrics.inFlight) > 8
	}, "the stuck topic to use up its memory")

	s.do(t, "POST", "/v1/topics/quiet/produce", body).expect(t, 202, "")
	s.do(t, "POST", "/v1/topics/quiet/produce/batch", list(100, `{"payload":1}`)).expect(t, 202, `"accepted":100`)
	finish()
	s.idle(t)
	if pool.Used() != 0 {
		t.Errorf("%d bytes are still held", pool.Used())
	}
}
