package load

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// BenchmarkIdempotencyKeys produces ten million messages with a key each and as many without, in alternating
// rounds, to a node with the memory of a small container. It reports the keyed rate as a ratio to the plain one.
func BenchmarkIdempotencyKeys(b *testing.B) {
	const rounds, batches, batch = 20, 500, 1000
	payload := bytes.Repeat([]byte("1"), 100)
	for b.Loop() {
		node := testutil.NewNode(b, b.TempDir())
		node.Env = []string{"GOMEMLIMIT=" + containerLimit}
		node.Start()
		c := node.Client(client.WithRetries(1), client.WithIdleConnections(idleWorkers))
		took := map[string]time.Duration{}
		for round := range rounds {
			for _, topic := range []string{"plain", "keyed"} {
				if _, err := c.EnsureTopic(b.Context(), client.CreateTopic{Name: topic, Partitions: 3}); err != nil {
					b.Fatal(err)
				}
				began := time.Now()
				workers(b, batches, func(n int) error {
					ms := make([]client.Message, batch)
					for i := range ms {
						if ms[i].Payload = payload; topic == "keyed" {
							ms[i].IdempotencyKey = fmt.Sprint((round*batches+n)*batch + i)
						}
					}
					return c.ProduceBatch(b.Context(), topic, ms)
				})
				took[topic] += time.Since(began)
			}
		}
		b.ReportMetric(took["plain"].Seconds()/took["keyed"].Seconds(), "keyed/plain")
		b.ReportMetric(rounds*batches*batch/took["keyed"].Seconds(), "keyed-msgs/s")
		b.ReportMetric(float64(node.PeakRSS()>>20), "peak-MiB")
		node.Kill()
	}
}
