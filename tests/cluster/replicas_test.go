package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// formCopied is form with three copies of every partition.
func formCopied(t *testing.T, size int) *cluster {
	t.Helper()
	c := form(t, size, "NARAD_TOPIC_DEFAULT_REPLICAS=3")
	c.copied = true
	return c
}

// takeover is what consumers and producers of a dead node's partitions may have to wait.
const takeover = 5 * time.Second

// ledByOthers waits until no partition of a topic is led by a node, and returns how long that took.
func (c *cluster) ledByOthers(topic string, dead *node) time.Duration {
	c.t.Helper()
	began := time.Now()
	testutil.Eventually(c.t, patience, func() bool {
		d, err := c.living()[0].client().DescribeTopic(c.t.Context(), topic)
		if err != nil {
			return false
		}
		for _, p := range d.PartitionStats {
			if p.OwnerNode == dead.ID {
				return false
			}
		}
		return true
	}, "other copies of "+topic+" to take over from "+dead.ID)
	return time.Since(began)
}

// whole waits until every copy of a topic is in sync and its preferred nodes lead.
func (c *cluster) whole(topic string) {
	c.t.Helper()
	testutil.Eventually(c.t, patience, func() bool {
		d, err := c.living()[0].client().DescribeTopic(c.t.Context(), topic)
		if err != nil {
			return false
		}
		for _, p := range d.PartitionStats {
			if len(p.InSync) != 3 || !slices.Contains(p.InSync, p.OwnerNode) || p.OwnerNode != p.Replicas[0] {
				return false
			}
		}
		return true
	}, "all copies of "+topic+" to be in sync")
}

// A topic with three copies loses nothing to the loss of any one node: not when it is killed, nor
// when its volume is gone for good, nor when it is cut off; its partitions go on elsewhere, and it
// gets its copies back. O1 O2 O3 O5 (RS-2, RS-7).
func TestRS7AnyOneNodeMayBeLost(t *testing.T) {
	c := formCopied(t, 3)
	l := c.newLoad("orders", 6)
	l.run(c.initial...)
	l.step("no fault", func() { l.through("no fault") })
	for i := range testutil.Rounds(3) {
		n := c.initial[i%3]
		l.step(n.ID+" killed", func() {
			over := c.kill(n)
			if took := c.ledByOthers("orders", n); took > takeover+failover {
				t.Errorf("others lead after %s", took)
			}
			l.through("killed")
			c.revive(over, n)
			c.whole("orders")
		})
	}
	l.step("a volume lost", func() {
		n := c.followers()[0]
		over := c.kill(n)
		if err := os.RemoveAll(n.Dir); err != nil {
			t.Fatal(err)
		}
		c.ledByOthers("orders", n)
		l.through("volume lost")
		c.revive(over, n)
		c.whole("orders")
	})
	l.step("two killed, one after the other", func() {
		for _, n := range c.initial[:2] {
			over := c.kill(n)
			c.ledByOthers("orders", n)
			c.revive(over, n)
		}
		c.whole("orders")
	})
}

// Two of five nodes are killed at once, so that some partitions are left with one copy of three,
// and one of them loses its volume. O1 O2 O3 O5 (RS-6, RS-7a).
func TestRS7aTwoOfFiveAreKilledAtOnce(t *testing.T) {
	c := formCopied(t, 5)
	l := c.newLoad("orders", 10)
	l.run(c.initial...)
	l.step("no fault", func() { l.through("no fault") })
	l.step("two killed", func() {
		two := []*node{c.leader(), c.followers()[c.rng.IntN(4)]}
		over := c.kill(two...)
		c.wipe(two[1])
		for _, n := range two {
			c.ledByOthers("orders", n)
		}
		l.through("two killed")
		c.revive(over, two...)
		c.whole("orders")
	})
}

// A follower's disk holds up its metadata. It answers Raft, and hands out no leases: others lead its partitions.
func TestRS7OthersLeadForANodeWhoseMetadataStandsStill(t *testing.T) {
	testutil.NeedStrace(t)
	c := formCopied(t, 3)
	stands, cl := c.followers()[0], c.leader().client()
	if _, err := cl.CreateTopic(t.Context(), client.CreateTopic{Name: "orders", Partitions: 3}); err != nil {
		t.Fatal(err)
	}
	c.whole("orders")
	hang := stands.Trace("-P", filepath.Join(stands.Dir, "metastore", "fsm.db"), "-e", "trace=fdatasync,fsync", "-e", "inject=fdatasync,fsync:delay_enter=600000000")
	defer hang.Detach()
	testutil.Eventually(t, patience, func() bool {
		d, err := cl.DescribeTopic(t.Context(), "orders")
		return err == nil && !slices.ContainsFunc(d.PartitionStats, func(p client.PartitionStats) bool { return p.OwnerNode == stands.ID })
	}, "other copies to take over from "+stands.ID)
}

// Each node in turn loses its messages while it is down, and the operator goes on once all is in sync. The topic is idle.
func TestRS3cCopiesAreRemovedOneAfterTheOther(t *testing.T) {
	c := formCopied(t, 3)
	c.stored("orders", 60)
	for _, n := range c.initial {
		over := c.stop(n)
		if err := os.RemoveAll(filepath.Join(n.Dir, "topics")); err != nil {
			t.Fatal(err)
		}
		c.revive(over, n)
		c.whole("orders")
		if logs, _ := filepath.Glob(filepath.Join(n.Dir, "topics", "orders", "p*")); len(logs) != 6 {
			t.Fatalf("%s is in sync, and has %d of 6 partitions", n.ID, len(logs))
		}
	}
	c.take(c.initial[0], "orders", 60)
}
