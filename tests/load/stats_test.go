package load

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const statsPolls = 15

// TestStatsPollCost measures the processor time that a node spends on one poll of /v1/stats per second, with ten
// thousand topics that each hold a message. The time includes what the node uses in between.
func TestStatsPollCost(t *testing.T) {
	needLinux(t)
	needFiles(t, idleTopics+1000)
	node := testutil.NewNode(t, volume(t))
	node.Start()
	c := node.Client(client.WithIdleConnections(idleWorkers))
	each(t, func(i int) error {
		if _, err := c.CreateTopic(t.Context(), client.CreateTopic{Name: idleName(i)}); err != nil {
			return err
		}
		return c.Produce(t.Context(), idleName(i), client.Message{Payload: []byte(`1`)})
	})
	measure := func(what string) {
		testutil.Eventually(t, patience, func() bool {
			s, err := c.Stats(t.Context(), client.StatsQuery{})
			return err == nil && s.Totals.Ready == idleTopics && !s.Partial && s.Totals.Rates.Produced == 0
		}, "every message to be counted")
		p := processOf(t, node)
		without := p.cpuOver(idleWindow) / (idleWindow / time.Second)
		before, ticks := p.cpu(), time.NewTicker(time.Second)
		defer ticks.Stop()
		for range statsPolls {
			<-ticks.C
			if s, err := c.Stats(t.Context(), client.StatsQuery{Sort: "oldest"}); err != nil || s.Matched != idleTopics {
				t.Fatalf("%d topics: %v", s.Matched, err)
			}
		}
		t.Logf("%s: %v of a processor per second with a poll, %v without", what, (p.cpu()-before)/statsPolls, without)
	}
	measure("all topics open, and with recent traffic")

	stop(t, node)
	node.Start()
	c = node.Client()
	measure("all topics closed")
	if open, _ := node.Metric("narad_open_partition_logs"); open != 0 {
		t.Errorf("the polls opened %v partitions", open)
	}
}
