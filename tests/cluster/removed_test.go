package cluster

import (
	"errors"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A dead member is given up, and comes back with its volume while nobody can tell it so. What it
// accepts until it is told arrives all the same, and then it accepts nothing. MEM-11 MEM-12 DSP-10.
func TestMEM12RemovedNodeHandsOnWhatItAcceptedUnaware(t *testing.T) {
	const accepted = 5
	c := form(t, 3, "NARAD_CLUSTER_AUTO_REBALANCE=false")
	ctx, cl := t.Context(), c.initial[0].client()
	if _, err := cl.CreateTopic(ctx, client.CreateTopic{Name: "orders", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	gone := c.join()
	testutil.Eventually(t, patience, func() bool { return c.voters() == 4 }, gone.ID+" to vote")
	c.kill(gone)
	testutil.Eventually(t, 2*patience, func() bool { return cl.Decommission(ctx, gone.ID, true) == nil }, gone.ID+" to be given up")
	over := c.kill(c.initial...)

	c.launch(gone)
	produce := func() error { return gone.client().Produce(ctx, "orders", client.Message{Payload: []byte(`{}`)}) }
	testutil.Eventually(t, patience, func() bool { return produce() == nil }, "a node that is cut off to accept")
	for range accepted - 1 {
		if err := produce(); err != nil {
			t.Fatal(err)
		}
	}
	c.revive(over, c.initial...)
	testutil.Eventually(t, patience, func() bool { return gone.Logged("ERROR", "was removed from its cluster", `"messages":5`) }, "a line with the count")
	var refused *client.Error
	if err := produce(); !errors.As(err, &refused) || refused.Code != "node_draining" {
		t.Errorf("produce at a removed node: %v", err)
	}
	testutil.Eventually(t, patience, func() bool {
		n := 0
		for _, err := range cl.Replay(ctx, "orders", client.ReplayOptions{}) {
			if err == nil {
				n++
			}
		}
		return n >= accepted
	}, "what it accepted to arrive")
}
