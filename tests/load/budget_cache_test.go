package load

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/narad-mq/narad/client"
)

// 432 partitions get 300 MB, which is then read. A node with half a container's memory caches only its share.
func TestCachesFitTheBudget(t *testing.T) {
	const topics, partitions, each = 4, 108, 11
	node := startLimited(t, "230MiB")
	c := node.Client(client.WithIdleConnections(idleWorkers))
	topic := func(i int) string { return fmt.Sprint("cached-", i%topics) }
	workers(t, topics, func(i int) error {
		_, err := c.CreateTopic(t.Context(), client.CreateTopic{Name: topic(i), Partitions: partitions})
		return err
	})
	payload := bytes.Repeat([]byte{'x'}, 64<<10)
	for i := range topics * partitions {
		ms := make([]client.Message, each)
		for j := range ms {
			ms[j] = client.Message{Payload: payload, Pin: client.Partition(i / topics)}
		}
		if _, err := c.ProduceBatchCommitted(t.Context(), topic(i), ms); err != nil {
			t.Fatal(err)
		}
	}
	workers(t, topics*partitions, func(i int) error {
		for offset := range int64(each) {
			d, ok, err := c.Read(t.Context(), topic(i), i/topics, offset)
			if err != nil {
				return err
			}
			if !ok || !bytes.Equal(d.Payload, payload) {
				return fmt.Errorf("offset %d: found %v, with %d bytes", offset, ok, len(d.Payload))
			}
		}
		return nil
	})
	wantPeakBelow(t, node, containerBytes/2)
	if used, size := poolMetric(t, node, "used_bytes", "cache"), poolMetric(t, node, "budget_bytes", "cache"); used == 0 || used > size {
		t.Errorf("the cache holds %s of %s", mib(used), mib(size))
	}
}
