package conformance

import (
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// BenchmarkDescribe asks for the depths of 108 partitions on three nodes, each with messages: while
// their logs are open, and after a restart has left them closed.
func BenchmarkDescribe(b *testing.B) {
	const partitions, each = 108, 9
	nodes := clusterNodes(3, b)
	c, err := client.New(nodes[0].URL)
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	start := func() {
		for _, n := range nodes {
			n.Launch()
		}
		for _, n := range nodes {
			testutil.Eventually(b, clusterPatience, n.Ready, n.ID+" to become ready")
		}
	}
	describe := func() bool {
		d, err := c.DescribeTopic(b.Context(), "wide")
		return err == nil && d.Messages.Ready == partitions*each
	}
	measure := func(b *testing.B) {
		testutil.Eventually(b, clusterPatience, describe, "all messages to be counted")
		var took []time.Duration
		for b.Loop() {
			began := time.Now()
			if !describe() {
				b.Fatal("a description lacks messages")
			}
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		b.ReportMetric(took[len(took)*99/100].Seconds()*1000, "p99-ms")
	}
	start()
	ms := make([]client.Message, partitions*each)
	for i := range ms {
		ms[i] = client.Message{Payload: []byte("1"), Pin: client.Partition(i % partitions)}
	}
	if _, err = c.CreateTopic(b.Context(), client.CreateTopic{Name: "wide", Partitions: partitions}); err == nil {
		err = c.ProduceBatch(b.Context(), "wide", ms)
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Run("open", measure)
	for _, n := range nodes {
		n.Stop()
	}
	start()
	b.Run("closed", measure)
}
