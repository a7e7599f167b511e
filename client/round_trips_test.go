package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// longLeases is a topic whose messages never come back by themselves.
var longLeases = client.CreateTopic{VisibilityTimeout: time.Hour}

// awaitAcked waits until every message of the topic is acked.
func awaitAcked(t testing.TB, c *client.Client, topic string) {
	t.Helper()
	eventually(t, func() bool {
		d, err := c.DescribeTopic(bg, topic)
		return err == nil && !slices.ContainsFunc(d.PartitionStats, func(p client.PartitionStats) bool { return p.FirstUnsettled != p.HighWatermark })
	}, "every message to be acked")
}

// ways are the ways to consume and ack n messages. Each passes the messages to handle.
var ways = map[string]func(t testing.TB, c *client.Client, topic string, n int, handle func(client.Delivery)){
	"AckAndReceive": func(t testing.TB, c *client.Client, topic string, n int, handle func(client.Delivery)) {
		var handles []string
		for n > 0 || len(handles) > 0 {
			ds, acks, err := c.AckAndReceive(bg, topic, handles, client.ReceiveOptions{Max: 2, Wait: time.Duration(min(n, 1)) * time.Second})
			if err = errors.Join(append(acks, err)...); err != nil {
				t.Fatal(err)
			}
			handles, n = nil, n-len(ds)
			for _, d := range ds {
				handle(d)
				handles = append(handles, d.Handle)
			}
		}
	},
	"Stream": func(t testing.TB, c *client.Client, topic string, n int, handle func(client.Delivery)) {
		for d, err := range c.Stream(bg, topic, client.StreamOptions{Window: 2}) {
			if err != nil {
				t.Fatal(err)
			}
			handle(d)
			if err := c.Ack(bg, topic, d.Handle); err != nil {
				t.Fatal(err)
			}
			if n--; n == 0 {
				return
			}
		}
	},
	"Consume": func(t testing.TB, c *client.Client, topic string, n int, handle func(client.Delivery)) {
		ctx, cancel := context.WithCancel(bg)
		defer cancel()
		err := c.Consume(ctx, topic, func(_ context.Context, d client.Delivery) error {
			handle(d)
			if n--; n == 0 {
				cancel()
			}
			return nil
		}, client.ConsumeOptions{})
		if err != nil {
			t.Fatal(err)
		}
	},
}

func TestEveryWayAcksEachMessageOnce(t *testing.T) {
	t.Parallel()
	released := testutil.NewNode(t, t.TempDir())
	released.Binary = testutil.ReleaseBinary(t, testutil.ReleaseFormat2)
	released.Start()
	var requests atomic.Int64
	mixed := newMeddler(t, func(_ http.ResponseWriter, r *http.Request, forward func()) {
		// Some consumes reach a node that ignores the parameters, as they do behind a load balancer.
		if q := r.URL.Query(); q.Has("stream") || q.Has("ack") && requests.Add(1)%3 == 0 {
			q.Del("ack")
			q.Del("stream")
			q.Del("window")
			r.URL.RawQuery = q.Encode()
		}
		forward()
	})
	for server, url := range map[string]string{"current": addr, "released": released.URL, "mixed": mixed.URL} {
		for way, consume := range ways {
			t.Run(server+"/"+way, func(t *testing.T) {
				t.Parallel()
				const n = 30
				c := dialTo(t, url)
				topic := newTopic(t, c, longLeases)
				produceN(t, c, topic, n-1)
				const lines = "{\r\n\"a\": 1\n}\n"
				if _, err := c.ProduceCommitted(bg, topic, client.Message{Payload: []byte(lines)}); err != nil {
					t.Fatal(err)
				}
				var y tally
				consume(t, c, topic, n, func(d client.Delivery) { y.add(d) })
				if y.distinct() != n || y.seen[lines] != 1 {
					t.Errorf("got %v", y.seen)
				}
				awaitAcked(t, c, topic)
			})
		}
	}
}

func TestAckAndReceiveReportsEachHandle(t *testing.T) {
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, longLeases)
	produceN(t, c, topic, client.ReceiveMax+2)
	ds, err := c.Receive(bg, topic, client.ReceiveOptions{Max: client.ReceiveMax})
	if err != nil || len(ds) != client.ReceiveMax {
		t.Fatal(len(ds), err)
	}
	var handles []string
	for _, d := range ds {
		handles = append(handles, d.Handle)
	}
	if _, acks, err := c.AckAndReceive(bg, topic, append(handles, "0:0:1"), client.ReceiveOptions{}); !errors.Is(err, client.ErrBatchFull) || acks[0] == nil {
		t.Errorf("too many handles: %v", err)
	}
	if err := c.Ack(bg, topic, handles[1]); err != nil {
		t.Fatal(err)
	}
	ds, acks, err := c.AckAndReceive(bg, topic, handles, client.ReceiveOptions{})
	if err != nil || len(ds) != 1 || !errors.Is(acks[1], client.ErrLeaseLost) || errors.Join(slices.Delete(acks, 1, 2)...) != nil {
		t.Fatalf("%d messages, %v, %v", len(ds), acks, err)
	}
	ds, acks, err = c.AckAndReceive(bg, topic, []string{"nonsense", ds[0].Handle}, client.ReceiveOptions{})
	if err != nil || len(ds) != 1 || !errors.Is(acks[0], client.ErrBadRequest) || acks[1] != nil {
		t.Errorf("a malformed handle: %d messages, %v, %v", len(ds), acks, err)
	}
}

func TestStreamRejectsBadOptions(t *testing.T) {
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, longLeases)
	produceN(t, c, topic, 1)
	for _, tc := range []struct {
		o    client.StreamOptions
		want string
	}{
		{client.StreamOptions{Window: client.WindowMax + 1}, "window"},
		{client.StreamOptions{Window: -1}, "window"},
		{client.StreamOptions{Lease: time.Millisecond}, "lease"},
		{client.StreamOptions{Pin: client.Partition(7)}, "partition"},
		{client.StreamOptions{Window: client.WindowMax}, "<nil>"},
	} {
		for _, err := range c.Stream(bg, topic, tc.o) {
			if !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Errorf("%+v: %v", tc.o, err)
			}
			break
		}
	}
}

// With one slot, every ack finds the consumer full, and goes with the next receive.
func TestConsumeAcksWithItsReceives(t *testing.T) {
	t.Parallel()
	const n = 20
	var requests atomic.Int64
	m := newMeddler(t, func(_ http.ResponseWriter, r *http.Request, forward func()) {
		if r.URL.Query().Has("ack") {
			requests.Add(1)
		}
		forward()
	})
	c := dialTo(t, m.URL)
	topic := newTopic(t, c, longLeases)
	produceN(t, c, topic, n)
	consuming(t, c, topic, func(context.Context, client.Delivery) error { return nil }, client.ConsumeOptions{InFlight: 1})
	awaitAcked(t, c, topic)
	if requests.Load() != n {
		t.Errorf("%d of %d acks went with a receive", requests.Load(), n)
	}
}

func TestConsumeKeepsToInFlightWhileItsAcksFail(t *testing.T) {
	t.Parallel()
	released := testutil.NewNode(t, t.TempDir())
	released.Binary = testutil.ReleaseBinary(t, testutil.ReleaseFormat2)
	released.Start()
	for server, target := range map[string]string{"current": addr, "released": released.URL} {
		t.Run(server, func(t *testing.T) {
			var failing atomic.Bool
			var refused, handled atomic.Int64
			failing.Store(true)
			m := newMeddlerTo(t, target, func(w http.ResponseWriter, r *http.Request, forward func()) {
				switch q := r.URL.Query(); {
				case !failing.Load():
				case q.Has("ack"):
					q.Set("ack", "0:0:1") // which fails, and leaves the lease in place
					r.URL.RawQuery = q.Encode()
				case strings.HasSuffix(r.URL.Path, "/ack"):
					refused.Add(1)
					w.WriteHeader(503)
					return
				}
				forward()
			})
			c := dialTo(t, m.URL, client.WithBackoff(time.Millisecond, time.Millisecond))
			topic := newTopic(t, c, longLeases)
			produceN(t, c, topic, 10)
			consuming(t, c, topic, func(context.Context, client.Delivery) error { handled.Add(1); return nil }, client.ConsumeOptions{InFlight: 1})
			eventually(t, func() bool { return refused.Load() > 20 }, "refused acks")
			d, err := c.DescribeTopic(bg, topic)
			if err != nil || handled.Load() != 1 || d.Messages != nil && d.Messages.Leased != 1 {
				t.Errorf("one slot and no ack: handled %d messages; %+v, %v", handled.Load(), d.Messages, err)
			}
			failing.Store(false)
			awaitAcked(t, c, topic)
		})
	}
}

// BenchmarkConsumeSmall drains a backlog with few messages in flight, where round trips set the rate.
func BenchmarkConsumeSmall(b *testing.B) {
	for _, workers := range []int{1, 16, 100, 800} {
		b.Run(fmt.Sprintf("workers=%d", workers), func(b *testing.B) {
			c := dial(b)
			topic := filled(b, c, b.N)
			ctx, cancel := context.WithCancel(bg)
			defer cancel()
			var done atomic.Int64
			b.ResetTimer()
			err := c.Consume(ctx, topic, func(context.Context, client.Delivery) error {
				if done.Add(1) == int64(b.N) {
					b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "msg/s")
					cancel()
				}
				return nil
			}, client.ConsumeOptions{Workers: workers})
			if err != nil {
				b.Fatal(err)
			}
		})
	}
}
