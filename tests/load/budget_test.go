package load

import (
	"fmt"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A container of 512 MiB, and the GOMEMLIMIT that a node derives from it.
const (
	containerBytes = 512 << 20
	containerLimit = "460MiB"
)

// startLimited starts a node with a GOMEMLIMIT, such as containerLimit, and more NAME=value settings.
func startLimited(t *testing.T, limit string, env ...string) *testutil.Node {
	t.Helper()
	needLinux(t)
	node := testutil.NewNode(t, t.TempDir())
	node.Env = append([]string{"GOMEMLIMIT=" + limit}, env...)
	node.Start()
	return node
}

// wantPeakBelow fails the test if the node has ever had limit bytes resident.
func wantPeakBelow(t *testing.T, node *testutil.Node, limit int64) {
	t.Helper()
	peak := node.PeakRSS()
	t.Logf("peak RSS %s", mib(peak))
	if peak >= limit {
		t.Errorf("peak RSS %s, want less than %s", mib(peak), mib(limit))
	}
}

// poolMetric reads narad_memory_<name> of one pool of the memory budget.
func poolMetric(t *testing.T, node *testutil.Node, name, pool string) int64 {
	t.Helper()
	series := fmt.Sprintf("narad_memory_%s{pool=%q}", name, pool)
	v, ok := node.Metric(series)
	if !ok {
		t.Fatalf("no metric %s", series)
	}
	return int64(v)
}

// storedIn is the number of messages that were committed to a topic.
func storedIn(t *testing.T, c *client.Client, topic string) (n int64) {
	t.Helper()
	d, err := c.DescribeTopic(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range d.PartitionStats {
		n += p.HighWatermark
	}
	return n
}
