package load

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A parent with 100 children gets 45,000 keyed messages. Every child gets all of them, another topic is served
// meanwhile, and the node stays within its container.
func TestFO18HundredChildrenFitTheBudget(t *testing.T) {
	const children, partitions, batches, batch = 100, 12, 45, 1000
	node := startLimited(t, containerLimit)
	c := node.Client()
	childName := func(i int) string { return fmt.Sprint("child-", i) }
	create := func(name, parent string) error {
		_, err := c.CreateTopic(t.Context(), client.CreateTopic{Name: name, Parent: parent, Partitions: partitions})
		return err
	}
	workers(t, 2, func(i int) error { return create([]string{"parent", "other"}[i], "") })
	workers(t, children, func(i int) error { return create(childName(i), "parent") })

	payload := bytes.Repeat([]byte{'1'}, 200)
	workers(t, batches, func(b int) error {
		ms := make([]client.Message, batch)
		for i := range ms {
			ms[i] = client.Message{Key: fmt.Append(nil, "key-", b*batch+i), Payload: payload}
		}
		return c.ProduceBatch(t.Context(), "parent", ms)
	})

	var produced int64
	var slowest time.Duration
	complete := 0
	testutil.Eventually(t, 5*patience, func() bool {
		began := time.Now()
		if _, err := c.ProduceCommitted(t.Context(), "other", client.Message{Payload: payload}); err != nil {
			t.Fatalf("produce to another topic: %v", err)
		}
		produced, slowest = produced+1, max(slowest, time.Since(began))
		for complete < children && storedIn(t, c, childName(complete)) >= batches*batch {
			complete++
		}
		return complete == children
	}, "every child to have every message")
	t.Logf("%d produces to another topic meanwhile, the slowest in %v", produced, slowest)

	for i := range children {
		if n := storedIn(t, c, childName(i)); n != batches*batch {
			t.Errorf("%s has %d messages, want %d", childName(i), n, batches*batch)
		}
	}
	wantPeakBelow(t, node, containerBytes)
	testutil.Eventually(t, patience, func() bool { return poolMetric(t, node, "used_bytes", "fanout") == 0 }, "idle cursors to hold no memory")
}
