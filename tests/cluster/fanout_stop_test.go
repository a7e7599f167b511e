package cluster

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// All nodes are stopped in good order at the same time, under load, and started again: each
// finds the others gone in the middle of a copy, and the child has every message once.
func TestClusterStoppedAtOnceCopiesOnce(t *testing.T) {
	const parentParts, childParts = 6, 5
	c := form(t, 3)
	c.family(client.CreateTopic{Name: "orders", Partitions: parentParts}, client.CreateTopic{Name: "copy", Partitions: childParts, Parent: "orders"})
	var senders sync.WaitGroup
	halt := make(chan struct{})
	accepted := make([][]string, len(c.initial))
	for i, n := range c.initial {
		senders.Go(func() { accepted[i] = n.stream(i, "orders", halt) })
	}
	ended := sync.OnceFunc(func() { close(halt); senders.Wait() })
	t.Cleanup(ended)
	for range testutil.Rounds(3) {
		<-time.After(2 * time.Second) // of traffic
		var stops sync.WaitGroup
		for _, n := range c.initial {
			stops.Go(func() { c.stop(n) })
		}
		stops.Wait()
		c.start(c.initial...)
	}
	ended()
	n := c.initial[0]
	testutil.Eventually(t, drainTimeout, func() bool {
		held := n.times("copy", childParts)
		return !slices.ContainsFunc(slices.Concat(accepted...), func(payload string) bool { return held[payload] == 0 })
	}, "every accepted message to be in the child")
	c.settled("orders", "copy")
	copied, parent, twice := n.times("copy", childParts), n.times("orders", parentParts), 0
	for payload, times := range copied {
		if times > parent[payload] {
			twice++
		}
	}
	t.Logf("%d messages", len(copied))
	if twice > 0 {
		t.Errorf("%d messages are in the child more often than in the parent", twice)
	}
}

// stream produces through a node until halt, and returns what was accepted. What got no
// answer is not sent again.
func (n *node) stream(by int, topic string, halt <-chan struct{}) (accepted []string) {
	cl := n.client()
	for i := 0; ; i++ {
		select {
		case <-halt:
			return accepted
		case <-time.After(pace):
		}
		ms := make([]client.Message, batchSize)
		for j := range ms {
			ms[j].Payload = fmt.Appendf(nil, `"%d-%d-%d"`, by, i, j)
		}
		if cl.ProduceBatch(n.c.t.Context(), topic, ms) == nil {
			for _, m := range ms {
				accepted = append(accepted, string(m.Payload))
			}
		}
	}
}

// times is how often each payload is in a topic.
func (n *node) times(topic string, parts int) map[string]int {
	n.c.t.Helper()
	out := map[string]int{}
	for p := range parts {
		for _, s := range n.partOf(topic, p) {
			out[s.raw]++
		}
	}
	return out
}
