package cluster

import (
	"slices"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A node misses messages that take seconds to copy at the allowed rate. It is ready only once it
// has them, also when the whole cluster restarts while it is behind.
func TestRUN5ReadyOnceReplicasAreInSync(t *testing.T) {
	c := form(t, 3, "NARAD_CLUSTER_REPLICA_CATCHUP_BYTES_PER_SECOND=1048576")
	late, cl := c.followers()[0], c.leader().client()
	if _, err := cl.CreateTopic(t.Context(), client.CreateTopic{Name: "orders", Partitions: 3, Replicas: 3}); err != nil {
		t.Fatal(err)
	}
	c.whole("orders")
	fallBehind := func() {
		c.stop(late)
		for i := range 6 {
			testutil.Eventually(t, patience, func() bool {
				_, err := cl.ProduceCommitted(t.Context(), "orders", client.Message{Payload: make([]byte, 1<<20), Pin: client.Partition(i % 3)})
				return err == nil
			}, "a commit without "+late.ID)
		}
	}
	readyAndInSync := func() {
		t.Helper()
		c.ready(late)
		all, err := late.client().Placements(t.Context())
		if err != nil || slices.ContainsFunc(all, func(p client.Placement) bool { return !slices.Contains(p.InSync, late.ID) }) {
			t.Fatalf("%s is ready with %+v, %v", late.ID, all, err)
		}
	}

	fallBehind()
	c.launch(late)
	readyAndInSync()

	fallBehind()
	c.kill(c.living()...)
	c.launch(c.initial...)
	readyAndInSync()
	c.ready(c.initial...)
}
