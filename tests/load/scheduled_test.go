package load

import (
	"bytes"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// BenchmarkScheduled compares a node that gets a million messages, due in random order, with one that gets plain
// messages. It then restarts the first and consumes. NARAD_BENCH_MESSAGES sets another number. Run it with
// -benchtime 1x.
func BenchmarkScheduled(b *testing.B) {
	messages := 1_000_000
	if n, err := strconv.Atoi(os.Getenv("NARAD_BENCH_MESSAGES")); err == nil {
		messages = n
	}
	spread := time.Duration(messages) * time.Second / 20_000
	plain, node := testutil.NewNode(b, b.TempDir()), testutil.NewNode(b, b.TempDir())
	plainTook := produceScheduled(b, plain, messages, func() time.Time { return time.Time{} })
	plainPeak := plain.PeakRSS()
	plain.Stop()
	first := time.Now().Add(4*plainTook + 10*time.Second)
	took := produceScheduled(b, node, messages, func() time.Time { return first.Add(rand.N(spread)) })
	b.ReportMetric(plainTook.Seconds()/took.Seconds(), "produce/plain")
	b.ReportMetric(float64(node.PeakRSS()-plainPeak)/(1<<20), "extra-MiB")

	node.Stop()
	began := time.Now()
	node.Start()
	awaitDepth(b, node.Client(), messages)
	b.ReportMetric(time.Since(began).Seconds(), "restart-s")
	if time.Now().After(first) {
		b.Log("messages came due before the consumers started, which adds to their lateness")
	}

	var mu sync.Mutex
	var late []time.Duration
	var got atomic.Int64
	c := node.Client()
	workers(b, 4, func(int) error {
		for got.Load() < int64(messages) {
			ds, err := c.Receive(b.Context(), "t", client.ReceiveOptions{Max: client.ReceiveMax, Wait: time.Second})
			if err != nil {
				return err
			}
			now, handles := time.Now(), make([]string, len(ds))
			mu.Lock()
			for i, d := range ds {
				due, _ := strconv.ParseInt(string(d.Payload[1:14]), 10, 64)
				late, handles[i] = append(late, now.Sub(time.UnixMilli(due))), d.Handle
			}
			mu.Unlock()
			if got.Add(int64(len(ds))); len(ds) > 0 {
				if _, err := c.AckBatch(b.Context(), "t", handles); err != nil {
					return err
				}
			}
		}
		return nil
	})
	slices.Sort(late)
	b.ReportMetric(late[0].Seconds(), "min-late-s")
	b.ReportMetric(late[len(late)*99/100].Seconds(), "p99-late-s")
}

// produceScheduled starts a node, produces messages of 256 bytes that name their due times, and returns how long
// it took until all were committed.
func produceScheduled(b *testing.B, node *testutil.Node, messages int, due func() time.Time) time.Duration {
	node.Start()
	c := node.Client()
	if _, err := c.CreateTopic(b.Context(), client.CreateTopic{Name: "t"}); err != nil {
		b.Fatal(err)
	}
	began, padding := time.Now(), append(bytes.Repeat([]byte("x"), 241), '"')
	var sent atomic.Int64
	workers(b, 4, func(int) error {
		batch := make([]client.Message, client.BatchMessagesMax)
		for sent.Add(int64(len(batch))) <= int64(messages) {
			for i := range batch {
				m := &batch[i]
				m.DeliverAt = due()
				m.Payload = append(strconv.AppendInt(append(m.Payload[:0], '"'), max(m.DeliverAt.UnixMilli(), 1e12), 10), padding...)
			}
			if err := c.ProduceBatch(b.Context(), "t", batch); err != nil {
				return err
			}
		}
		return nil
	})
	awaitDepth(b, c, messages)
	return time.Since(began)
}

// awaitDepth waits until the node counts all messages, as ready or as delayed.
func awaitDepth(b *testing.B, c *client.Client, messages int) {
	testutil.Eventually(b, 10*time.Minute, func() bool {
		d, err := c.DescribeTopic(b.Context(), "t")
		return err == nil && d.Messages != nil && d.Messages.Ready+d.Messages.Delayed >= int64(messages)
	}, "the depth")
}
