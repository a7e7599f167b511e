package client_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestQ21ConsumeRunsTheHandlersOfAKeyInOrder(t *testing.T) {
	t.Parallel()
	const keys, each = 5, 60
	c := dial(t, client.WithBackoff(time.Millisecond, time.Millisecond))
	topic := newTopic(t, c, client.CreateTopic{Ordering: client.OrderingKey, VisibilityTimeout: time.Hour})
	var ms []client.Message
	for i := range keys * each {
		ms = append(ms, client.Message{Key: fmt.Append(nil, i%keys), Payload: fmt.Append(nil, i/keys)})
	}
	if err := c.ProduceBatch(bg, topic, ms); err != nil {
		t.Fatal(err)
	}
	var running [keys]atomic.Bool
	var next [keys]atomic.Int64
	var handled atomic.Int64
	handler := func(_ context.Context, d client.Delivery) error {
		key, _ := strconv.Atoi(string(d.Key))
		n, _ := strconv.ParseInt(string(d.Payload), 10, 64)
		if running[key].Swap(true) || n != next[key].Load() {
			t.Errorf("key %d: message %d ran out of turn; %d is next", key, n, next[key].Load())
		}
		defer running[key].Store(false)
		runtime.Gosched()
		if n%20 == 7 && d.DeliveryCount == 1 {
			return errors.New("try again")
		}
		next[key].Add(1)
		handled.Add(1)
		return nil
	}
	for range 2 {
		consuming(t, c, topic, handler, client.ConsumeOptions{Workers: 8, InFlight: 40})
	}
	testutil.Eventually(t, time.Minute, func() bool { return handled.Load() >= keys*each }, "all messages to be handled")
}

// A handler that outlasts its lease keeps its key, although the server has delivered the key again.
func TestQ21ConsumeWaitsForAHandlerThatLostItsLease(t *testing.T) {
	t.Parallel()
	c := dial(t)
	topic := newTopic(t, c, client.CreateTopic{Ordering: client.OrderingKey, Partitions: 1, VisibilityTimeout: time.Hour})
	produce := func(key string) {
		if err := c.Produce(bg, topic, client.Message{Key: []byte(key), Payload: []byte("1")}); err != nil {
			t.Error(err)
		}
	}
	produce("a")
	var first, again atomic.Bool
	other := make(chan struct{})
	consuming(t, c, topic, func(ctx context.Context, d client.Delivery) error {
		switch {
		case string(d.Key) == "b":
			close(other)
		case d.DeliveryCount == 1:
			first.Store(true)
			defer first.Store(false)
			if err := c.Nack(ctx, topic, d.Handle); err != nil {
				t.Error(err)
			}
			produce("b") // delivered after the redelivery of "a"
			select {
			case <-other:
			case <-ctx.Done():
			}
		case first.Load():
			t.Error("two handlers of one key ran at once")
			fallthrough
		default:
			again.Store(true)
		}
		return nil
	}, client.ConsumeOptions{Workers: 3})
	testutil.Eventually(t, time.Minute, again.Load, "the redelivery to be handled")
}

// BenchmarkOrderByKey produces, consumes and acks b.N messages of 1 KiB with 1,000 keys in random order, in batches
// of 100, on a plain topic and on an ordered one. It reports the ordered rates as fractions of the plain ones.
func BenchmarkOrderByKey(b *testing.B) {
	const clients, rounds = 8, 4
	c := dial(b)
	// took runs step on all clients until it has processed n messages.
	took := func(n int, step func() (int, error)) float64 {
		var done atomic.Int64
		var all sync.WaitGroup
		began := time.Now()
		for range clients {
			all.Go(func() {
				for done.Load() < int64(n) && !b.Failed() {
					count, err := step()
					if done.Add(int64(count)); err != nil {
						b.Error(err)
					}
				}
			})
		}
		all.Wait()
		return time.Since(began).Seconds()
	}
	var produce, consume [2]float64
	body := payload(1024)
	for round := range 2 * rounds {
		kind := round % 2
		topic := newTopic(b, c, client.CreateTopic{Ordering: []string{"", client.OrderingKey}[kind]})
		produce[kind] += took(b.N/rounds, func() (int, error) {
			ms := make([]client.Message, benchBatch)
			for i := range ms {
				ms[i] = client.Message{Key: strconv.AppendInt(nil, rand.Int64N(1000), 10), Payload: body}
			}
			return len(ms), c.ProduceBatch(bg, topic, ms)
		})
		consume[kind] += took(b.N/rounds, func() (int, error) {
			ds, err := c.Receive(bg, topic, client.ReceiveOptions{Max: benchBatch, Wait: 10 * time.Millisecond})
			handles := make([]string, len(ds))
			for i := range ds {
				handles[i] = ds[i].Handle
			}
			if len(ds) > 0 {
				_, err = c.AckBatch(bg, topic, handles)
			}
			return len(ds), err
		})
	}
	b.ReportMetric(produce[0]/produce[1], "produce-ratio")
	b.ReportMetric(consume[0]/consume[1], "consume-ratio")
	b.ReportMetric(float64(b.N)/consume[1], "ordered-msg/s")
}
