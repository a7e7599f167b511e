package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// Far more producers than three replicas can serve wait for their turn, or are rejected before
// anything is stored. None is left with an unknown outcome.
func TestDSP11OverloadedReplicasFitTheBudget(t *testing.T) {
	c := form(t, 3, "NARAD_TOPIC_DEFAULT_REPLICAS=3", "GOMEMLIMIT=460MiB")
	api := c.initial[0].client()
	if _, err := api.CreateTopic(t.Context(), client.CreateTopic{Name: "busy", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	c.whole("busy")
	flood := testutil.Flood{Body: testutil.BatchBody(1000, false), For: 8 * time.Second}
	for _, n := range c.initial {
		flood.URLs = append(flood.URLs, n.url+"/v1/topics/busy/produce/batch")
	}
	accepted := int64(0)
	for _, flood.Connections = range []int{8, 500} {
		began := time.Now()
		outcomes := flood.Run(t.Context())
		t.Logf("%d producers: %v, %.0f messages/s", flood.Connections, outcomes, float64(1000*outcomes[testutil.Accepted])/time.Since(began).Seconds())
		accepted += 1000 * int64(outcomes[testutil.Accepted])
		for outcome, n := range outcomes {
			if outcome != testutil.Accepted && outcome != "503 overloaded retry" {
				t.Fatalf("%d requests of %d producers ended with %s", n, flood.Connections, outcome)
			}
		}
	}
	d, err := api.DescribeTopic(t.Context(), "busy")
	if err != nil {
		t.Fatal(err)
	}
	if d.Messages.Ready < accepted {
		t.Errorf("%d messages are ready, and %d were accepted", d.Messages.Ready, accepted)
	}
	for _, n := range c.initial {
		if peak := n.PeakRSS(); peak >= 512<<20 {
			t.Errorf("%s had %d MiB resident", n.ID, peak>>20)
		}
	}
}

// Messages that one node has accepted and not committed are in the depth that another node shows.
func TestQ30PendingMessagesAreSeenThroughAnyNode(t *testing.T) {
	c := form(t, 3)
	accepts, api := c.initial[0], c.initial[1].client()
	if _, err := api.CreateTopic(t.Context(), client.CreateTopic{Name: "busy", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	depth := func() client.Depth {
		d, err := api.DescribeTopic(t.Context(), "busy")
		if err != nil {
			t.Fatal(err)
		}
		return *d.Messages
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	outcomes := make(chan map[string]int, 1)
	go func() {
		outcomes <- testutil.Flood{
			URLs: []string{accepts.url + "/v1/topics/busy/produce/batch"}, Body: testutil.BatchBody(1000, false), Connections: 1, For: patience,
		}.Run(ctx)
	}()
	testutil.Eventually(t, patience, func() bool { return depth().Pending > 0 }, "pending messages to show")
	stop()
	accepted := 1000 * int64((<-outcomes)[testutil.Accepted])
	testutil.Eventually(t, patience, func() bool { d := depth(); return d.Pending == 0 && d.Ready >= accepted }, "all messages to be ready")
}
