package load

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// Ten million idempotency keys come to three partitions. The node takes them all within its budget. It forgets
// none, also after a crash, and frees their memory and files when the topic is deleted.
func TestQ20TenMillionKeysFitTheBudget(t *testing.T) {
	const partitions, batches, batch = 3, 10_000, 1000
	node := startLimited(t, containerLimit)
	connect := func() *client.Client {
		return node.Client(client.WithRetries(1), client.WithIdleConnections(idleWorkers))
	}
	c := connect()
	if _, err := c.CreateTopic(t.Context(), client.CreateTopic{Name: "keys", Partitions: partitions}); err != nil {
		t.Fatal(err)
	}
	produce := func(b int) error {
		ms := make([]client.Message, batch)
		for i := range ms {
			ms[i] = client.Message{Payload: []byte("1"), IdempotencyKey: fmt.Sprint(b, "-", i)}
		}
		return c.ProduceBatch(t.Context(), "keys", ms)
	}
	workers(t, batches, produce)
	used := poolMetric(t, node, "used_bytes", "dedup")
	t.Logf("%d keys take %s", batches*batch, mib(used))
	if size := poolMetric(t, node, "budget_bytes", "dedup"); used > size {
		t.Errorf("the keys take %s of %s", mib(used), mib(size))
	}

	retry := func() {
		t.Helper()
		workers(t, batches/100, func(i int) error { return produce(100 * i) })
		if n := storedIn(t, c, "keys"); n != batches*batch {
			t.Errorf("%d messages are stored, %d were accepted", n, batches*batch)
		}
		wantPeakBelow(t, node, containerBytes)
	}
	retry()
	node.Kill()
	node.Start()
	c = connect()
	testutil.Eventually(t, patience, func() bool { return produce(0) == nil }, "the keys to be read from the log")
	retry()

	if err := c.DeleteTopic(t.Context(), "keys"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, patience, func() bool {
		files, err := os.ReadDir(filepath.Join(node.Dir, "keys"))
		return err == nil && len(files) == 0 && poolMetric(t, node, "used_bytes", "dedup") == 0
	}, "the deleted topic's keys to be freed")
}
