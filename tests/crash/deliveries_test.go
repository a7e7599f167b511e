package crash

import (
	"context"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// counted is a node with one message, which is never acked.
type counted struct {
	*testutil.Node
	t *testing.T
}

func startCounted(t *testing.T) counted {
	n := counted{testutil.NewNode(t, t.TempDir()), t}
	n.Start()
	if _, err := n.Client().CreateTopic(t.Context(), client.CreateTopic{Name: "jobs", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	if err := n.Client().Produce(t.Context(), "jobs", client.Message{Payload: []byte("1")}); err != nil {
		t.Fatal(err)
	}
	return n
}

// deliver leases the message and checks its count.
func (n counted) deliver(when string, count int) client.Delivery {
	n.t.Helper()
	var got []client.Delivery
	testutil.Eventually(n.t, patience, func() bool {
		got, _ = n.Client().Receive(n.t.Context(), "jobs", client.ReceiveOptions{Max: 1})
		return len(got) == 1
	}, "the message "+when)
	if got[0].DeliveryCount != count {
		n.t.Fatalf("%s: delivery_count %d, want %d", when, got[0].DeliveryCount, count)
	}
	return got[0]
}

// awaitWritten waits until the count of a delivery is in the page cache.
func (n counted) awaitWritten(d client.Delivery) {
	n.t.Helper()
	dir, _ := datadir.PartitionDir(n.Dir, "jobs", d.Partition)
	testutil.Eventually(n.t, patience, func() bool {
		st, _ := deliveries.Load(disk.OS{}, dir, "", model.NoPosition())
		return len(st.Entries) == 1 && st.Entries[0].Count == d.DeliveryCount
	}, "the count to be written")
}

func (n counted) run(binary string, args ...string) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	if out, err := exec.CommandContext(ctx, binary, args...).CombinedOutput(); err != nil {
		n.t.Fatalf("narad %v: %v: %s", args, err, out)
	}
}

// restoredBy backs the node up, and restores the archive with binary. The new node is not started.
func (n counted) restoredBy(binary string) counted {
	n.t.Helper()
	archive, to := filepath.Join(n.t.TempDir(), "backup"), counted{testutil.NewNode(n.t, n.t.TempDir()), n.t}
	n.run(binary, "backup", archive, "--server", n.URL)
	n.run(binary, "restore", archive, "--node-id", to.ID, "--data-dir", to.Dir)
	return to
}

func (n counted) restart(binary string) {
	n.Stop()
	n.Binary = binary
	n.Start()
}

func TestQ1CountSurvivesRestartKillAndRestore(t *testing.T) {
	n := startCounted(t)
	n.deliver("at first", 1)
	n.restart("")
	n.awaitWritten(n.deliver("after a restart", 2))
	n.Kill()
	n.Start()
	n.awaitWritten(n.deliver("after kill -9", 3))
	restored := n.restoredBy(testutil.Binary(t))
	restored.Start()
	restored.deliver("after a restore", 4)
}

// The release of data format 2 starts on a directory with counts, backs it up and restores it. It does not
// count its own deliveries on disk, so the count continues from before the rollback.
func TestQ1CountsDoNotPreventARollback(t *testing.T) {
	released := testutil.ReleaseBinary(t, testutil.ReleaseFormat2)
	n := startCounted(t)
	n.awaitWritten(n.deliver("at first", 1))
	restored := n.restoredBy(released)
	restored.Binary = released
	restored.Start()
	restored.deliver("restored by the release", 1)

	again := restored.restoredBy(testutil.Binary(t))
	again.Start()
	again.deliver("backed up by the release", 2)

	n.restart(released)
	d := n.deliver("after a rollback", 1)
	if err := n.Client().Ack(t.Context(), "jobs", d.Handle); err != nil {
		t.Fatal(err)
	}
	n.restart("")
	if err := n.Client().Produce(t.Context(), "jobs", client.Message{Payload: []byte("2")}); err != nil {
		t.Fatal(err)
	}
	if d := n.deliver("after another upgrade", 1); string(d.Payload) != "2" {
		t.Errorf("the stale count brought back message %s", d.Payload)
	}
}
