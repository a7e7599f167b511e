package cluster

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// ledBy are the partitions of a topic that a node leads, alone.
func (c *cluster) ledBy(topic string, n *node) (ps []int) {
	c.t.Helper()
	all, err := c.leader().client().Placements(c.t.Context())
	if err != nil {
		return nil
	}
	for _, p := range all {
		if p.Topic == topic && p.Leader == n.ID && slices.Equal(p.InSync, []string{n.ID}) {
			ps = append(ps, p.Partition)
		}
	}
	return ps
}

// A member's volume is put back from a backup, without its metastore directory, and lacks what was
// committed since. It counts as a new one: it leads nothing before it has caught up (RS-3b).
func TestRS3bRestoredVolumeIsBroughtUpToDate(t *testing.T) {
	c := formCopied(t, 3)
	put := func(text string) client.Place {
		t.Helper()
		at, err := c.living()[0].client().ProduceCommitted(t.Context(), "orders", client.Message{Payload: []byte(text), Pin: client.Partition(0)})
		if err != nil {
			t.Fatal(err)
		}
		return at
	}
	if _, err := c.leader().client().CreateTopic(t.Context(), client.CreateTopic{Name: "orders", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	put("before the backup")
	d, err := c.leader().client().DescribeTopic(t.Context(), "orders")
	if err != nil {
		t.Fatal(err)
	}
	byID := map[string]*node{}
	for _, n := range c.initial {
		byID[n.ID] = n
	}
	leads, next := byID[d.PartitionStats[0].Replicas[0]], byID[d.PartitionStats[0].Replicas[1]]
	backup := filepath.Join(t.TempDir(), "backup")
	c.stop(next)
	if err := os.CopyFS(backup, os.DirFS(next.Dir)); err != nil {
		t.Fatal(err)
	}
	c.start(next)
	c.whole("orders")
	at := put("after it")
	c.kill(next)
	c.wipe(next)
	if err := os.CopyFS(next.Dir, os.DirFS(backup)); err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(filepath.Join(next.Dir, "metastore")); err != nil {
		t.Fatal(err)
	}
	c.start(next)
	c.whole("orders")
	c.kill(leads)
	c.ledByOthers("orders", leads)
	testutil.Eventually(t, patience, func() bool {
		got, ok, err := next.client().Read(t.Context(), "orders", at.Partition, at.Offset)
		return err == nil && ok && string(got.Payload) == "after it"
	}, "the message that the backup lacks")
}

// A partition with one copy moved to a member that loses its volume: it starts empty, as it does
// where it never moved, and the member can leave (RS-3b).
func TestRS3bMovedPartitionOutlivesItsVolume(t *testing.T) {
	c := form(t, 3)
	if _, err := c.leader().client().CreateTopic(t.Context(), client.CreateTopic{Name: "jobs", Partitions: 6}); err != nil {
		t.Fatal(err)
	}
	n := c.join()
	testutil.Eventually(t, patience, func() bool { return len(c.ledBy("jobs", n)) > 0 }, "a partition to move to the newcomer")
	c.kill(n)
	c.wipe(n)
	c.start(n)
	testutil.Eventually(t, patience, func() bool {
		for _, p := range c.ledBy("jobs", n) {
			at, err := n.client().ProduceCommitted(t.Context(), "jobs", client.Message{Payload: []byte("x"), Pin: client.Partition(p)})
			if err != nil || at.Partition != p {
				return false
			}
		}
		return true
	}, "its partitions to take messages again")
	if err := c.leader().client().Decommission(t.Context(), n.ID, false); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, patience, func() bool {
		ms, err := c.leader().client().Members(t.Context(), false)
		return err == nil && !slices.ContainsFunc(ms, func(m client.Member) bool { return m.ID == n.ID })
	}, "the member to leave")
}

// The only copy in sync is gone, and an operator goes on from one that fell behind. The lost node
// comes back after all, with more messages than that: it follows the new history.
func TestRS15RecoverFromACopyThatFellBehind(t *testing.T) {
	c := form(t, 3)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	_, err := c.leader().client().CreateTopic(t.Context(), client.CreateTopic{Name: "orders", Partitions: 3, Replicas: 2, MinInSync: 1})
	check(err)
	third := c.leader().client() // has no copy, and is never harmed
	var at client.Placement
	testutil.Eventually(t, patience, func() bool {
		all, err := third.Placements(t.Context())
		check(err)
		held, led := map[string]int{}, map[string]bool{}
		for _, p := range all {
			for _, id := range p.Replicas {
				held[id]++
			}
			if led[p.Replicas[0]] = true; !slices.Contains(p.Replicas, c.leader().ID) {
				at = p
			}
		}
		moving, err := third.Moves(t.Context(), false)
		return err == nil && len(moving) == 0 && len(led) == 3 && slices.Max(slices.Collect(maps.Values(held))) == 2
	}, "each node to have two of the six copies, and to lead one")
	lost, behind := c.followers()[0], c.followers()[1]
	if lost.ID != at.Replicas[0] {
		lost, behind = behind, lost
	}
	put := func(texts ...string) {
		t.Helper()
		for _, text := range texts {
			_, err := third.ProduceCommitted(t.Context(), "orders", client.Message{Payload: []byte(text), Pin: client.Partition(at.Partition)})
			check(err)
		}
	}
	inSync := func(n int) {
		t.Helper()
		testutil.Eventually(t, patience, func() bool {
			all, err := third.Placements(t.Context())
			return err == nil && all[at.Partition].Leader == lost.ID && len(all[at.Partition].InSync) == n
		}, "the preferred node to lead")
	}
	put("kept")
	c.stop(behind)
	put("lost", "lost", "lost")
	inSync(1)
	c.kill(lost)
	c.start(behind)
	testutil.Eventually(t, patience, func() bool {
		return third.RecoverPartition(t.Context(), "orders", at.Partition, behind.ID) == nil
	}, "the lost node to count as silent")
	put("new")
	c.start(lost)
	inSync(2)
	put("newer")
	for offset, want := range []string{"kept", "new", "newer"} {
		got, _, err := third.Read(t.Context(), "orders", at.Partition, int64(offset))
		if check(err); string(got.Payload) != want {
			t.Errorf("offset %d has %q, want %q", offset, got.Payload, want)
		}
	}
	if behind.Logged("discarding and rebuilding the replica") || !lost.Logged("discarding and rebuilding the replica") {
		t.Errorf("%s alone was to give its copy up", lost.ID)
	}
}
