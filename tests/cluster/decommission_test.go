package cluster

import (
	"os"
	"slices"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// copies is how many partitions a member leads or has copies of.
func (c *cluster) copies(n *node) int {
	ms, err := c.initial[0].client().Members(c.t.Context(), false)
	i := slices.IndexFunc(ms, func(m client.Member) bool { return m.ID == n.ID })
	if err != nil || i < 0 {
		return 0
	}
	return ms[i].OwnedPartitions + ms[i].Copies
}

// leaves has a member leave, and switches it off.
func (c *cluster) leaves(n *node) {
	c.t.Helper()
	cl := c.initial[0].client()
	if err := cl.Decommission(c.t.Context(), n.ID, false); err != nil {
		c.t.Fatal(err)
	}
	testutil.Eventually(c.t, patience, func() bool {
		ms, err := cl.Members(c.t.Context(), false)
		return err == nil && !slices.ContainsFunc(ms, func(m client.Member) bool { return m.ID == n.ID })
	}, n.ID+" to be off the record")
	c.kill(n)
}

// A node is taken out while clients work through the others: with one copy the messages move, volume
// to volume, and nothing is lost.
func TestDM3DecommissionUnderLoad(t *testing.T) {
	c := form(t, 4)
	c.copied = true
	l := c.newLoad("orders", 8)
	stay, leaves := c.initial[:3], c.initial[3]
	leaves.setUp(false) // no client uses it
	l.run(stay...)
	l.step("before", func() { l.through("before") })
	l.step("decommissioned", func() {
		c.leaves(leaves)
		l.through("decommissioned")
	})
}

// Three nodes with three copies become four, and three again, under load; a node is killed while
// copies are on their way to the new one, and another stands still. Nothing is lost, invented or
// damaged. RS-7 RS-9 RS-14 DM-3 with O1 O2 O3 O5.
func TestRS14GrowAndShrinkWithCopies(t *testing.T) {
	c := formCopied(t, 3)
	l := c.newLoad("orders", 8)
	l.run(c.initial...)
	l.step("before", func() { l.through("before") })
	var fourth *node
	l.step("a fourth joins, and one is killed while it gets copies", func() {
		fourth = c.add()
		c.launch(fourth)
		victim, cl := c.initial[1], c.initial[0].client()
		testutil.Eventually(t, patience, func() bool {
			moves, err := cl.Moves(t.Context(), false)
			return err == nil && len(moves) > 0 || c.copies(fourth) > 0
		}, "copies to set out")
		over := c.kill(victim)
		c.ledByOthers("orders", victim)
		l.through("killed during moves")
		c.revive(over, victim)
		c.whole("orders")
		c.ready(fourth)
		fourth.setUp(false) // no client uses it
		testutil.Eventually(t, patience, func() bool { return c.copies(fourth) > 0 && c.voters() == 4 }, fourth.ID+" to have copies, and a vote")
	})
	l.step("a leader of partitions stands still", func() {
		n := c.initial[2]
		resume := c.pause(n)
		c.ledByOthers("orders", n)
		l.through("paused")
		resume()
		c.whole("orders")
	})
	l.step("the fourth leaves, and its volume is gone", func() {
		c.leaves(fourth)
		if err := os.RemoveAll(fourth.Dir); err != nil {
			t.Fatal(err)
		}
		l.through("decommissioned")
		c.whole("orders")
	})
}

// A node is cut off from the others while it leads partitions: they take over, and nobody gets a
// message that the other side has settled.
func TestRS8CutOffLeader(t *testing.T) {
	needCuts(t)
	c := formCopied(t, 3)
	l := c.newLoad("orders", 6)
	l.run(c.initial...)
	for _, n := range c.initial[:2] {
		l.step(n.ID+" cut off", func() {
			mend := c.isolate(n)
			c.ledByOthers("orders", n)
			l.through("cut off")
			mend()
			c.whole("orders")
		})
	}
}

// A move that would take 20 s at the rate allowed is aborted, through a node that does not lead.
func TestMV4MoveIsAborted(t *testing.T) {
	c := form(t, 3, "NARAD_CLUSTER_REPLICA_CATCHUP_BYTES_PER_SECOND=1048576")
	cl := c.followers()[0].client()
	_, err := cl.CreateTopic(t.Context(), client.CreateTopic{Name: "big", Partitions: 4})
	for i := 0; i < 80 && err == nil; i++ {
		_, err = cl.ProduceCommitted(t.Context(), "big", client.Message{Payload: make([]byte, 1<<20), Pin: client.Partition(i % 4)})
	}
	if err != nil {
		t.Fatal(err)
	}
	c.launch(c.add())
	var moves []client.Move
	testutil.Eventually(t, patience, func() bool {
		moves, err = cl.Moves(t.Context(), true)
		return err == nil && len(moves) == 1 && moves[0].CopiedBytes > 0
	}, "a partition to be on its way")
	m := moves[0]
	if err := cl.AbortMove(t.Context(), "big", m.Partition); err != nil {
		t.Fatal(err)
	}
	all, err := cl.Placements(t.Context())
	if err != nil || !slices.Equal(all[m.Partition].Replicas, []string{m.From}) {
		t.Errorf("%+v was aborted: %+v, %v", m, all, err)
	}
}
