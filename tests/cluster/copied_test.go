package cluster

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A metastore directory is put back from a copy of the time when its node was alone. The cluster
// has topics since then that the copy does not show: the node leads nobody by it, and removes
// no message.
func TestCopyFromBeforeTheClusterGrewLeadsNobody(t *testing.T) {
	c := newCluster(t, 3)
	n1, n2, n3 := c.initial[0], c.initial[1], c.initial[2]
	n1.own = []string{"NARAD_CLUSTER_PEERS=", "NARAD_CLUSTER_INITIAL_MEMBERS="}
	c.start(n1)
	c.stop(n1)
	n1.own = nil
	metadata, backup := filepath.Join(n1.Dir, "metastore"), t.TempDir()
	if err := os.CopyFS(backup, os.DirFS(metadata)); err != nil {
		t.Fatal(err)
	}
	c.start(n1, n2, n3)
	testutil.Eventually(t, patience, func() bool { return c.voters() == 3 }, "all three to vote")
	c.stored("kept", 100)
	c.kill(n1, n2, n3)
	before := len(c.topicFiles(n1))
	if err := os.RemoveAll(metadata); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(metadata, os.DirFS(backup)); err != nil {
		t.Fatal(err)
	}
	c.launch(n1)
	c.leaderless(n1)
	if after := len(c.topicFiles(n1)); after != before || before == 0 {
		t.Errorf("n1 has %d files of topics, had %d", after, before)
	}
	c.launch(n2, n3)
	c.ready(n1, n2, n3)
	c.take(n2, "kept", 100)
}

// leaderless watches running nodes for several election timeouts: none may lead.
func (c *cluster) leaderless(nodes ...*node) {
	c.t.Helper()
	for end := time.Now().Add(6 * time.Second); time.Now().Before(end); <-time.After(100 * time.Millisecond) {
		for _, n := range nodes {
			if v, _ := n.Metric(`narad_raft_state{state="leader"}`); v == 1 {
				c.t.Fatalf("%s leads", n.ID)
			}
		}
	}
}

// An older metastore directory is put back in a way that leaves raft.db the time at which it was
// created. The node helps to elect nobody who lacks what was answered since.
func TestOlderMetadataPutBackElectsNobody(t *testing.T) {
	testutil.Long(t)
	run := func(t *testing.T, name string, args ...string) {
		t.Helper()
		if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s %v: %v: %s", name, args, err, out)
		}
	}
	t.Run("copied over", func(t *testing.T) {
		putBack(t, func(dir string) { run(t, "cp", "-a", dir, dir+".old") }, func(dir string) { run(t, "cp", "-a", dir+".old/.", dir) })
	})
	t.Run("moved away and back", func(t *testing.T) {
		putBack(t, func(dir string) { run(t, "mv", dir, dir+".old") }, func(dir string) {
			run(t, "mv", dir, dir+".new")
			run(t, "mv", dir+".old", dir)
		})
	})
}

// putBack has n1 start twice with a metastore directory of its own, and then with that of before. Only n2, which is
// away, has what was answered meanwhile.
func putBack(t *testing.T, keep, restore func(dir string)) {
	c := form(t, 3)
	n1, n2, n3 := c.initial[0], c.initial[1], c.initial[2]
	metadata := filepath.Join(n1.Dir, "metastore")
	c.stop(n1)
	keep(metadata)
	c.start(n1)
	votes := func() bool { v, _ := n1.Metric("narad_raft_may_vote"); return v == 1 }
	testutil.Eventually(t, patience, votes, "n1 to vote")
	c.kill(n3)
	c.stored("answered", 100)
	c.kill(n1, n2)
	restore(metadata)
	c.launch(n1, n3)
	c.leaderless(n1, n3)
	c.launch(n2)
	c.ready(n1, n2, n3)
	testutil.Eventually(t, patience, votes, "n1 to vote again")
	c.take(n1, "answered", 100)
}
