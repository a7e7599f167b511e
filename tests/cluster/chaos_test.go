package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// failover is what metadata writes may be refused after the leader's death: an election
// takes one to two seconds, and one round of it may find no winner.
const failover = 3 * time.Second

// writes waits until a new topic can be made through one of the nodes that are up, and
// returns how long that took.
func (c *cluster) writes(name string) time.Duration {
	c.t.Helper()
	began := time.Now()
	nodes := c.living()
	i := 0
	testutil.Eventually(c.t, patience, func() bool {
		n := nodes[i%len(nodes)]
		i++
		_, err := n.client().EnsureTopic(c.t.Context(), client.CreateTopic{Name: name})
		return err == nil
	}, "a metadata write through one of the nodes that are up")
	return time.Since(began)
}

// agree waits until every node that is up lists the same topics with the same ids
// (O11).
func (c *cluster) agree() {
	c.t.Helper()
	var lists []string
	testutil.Eventually(c.t, patience, func() bool {
		lists = nil
		for _, n := range c.living() {
			list := ""
			for topic, err := range n.client().Topics(c.t.Context()) {
				if err != nil {
					return false
				}
				list += fmt.Sprintf("%s %s %d\n", topic.Name, topic.ID, topic.Partitions)
			}
			lists = append(lists, list)
		}
		return len(slices.Compact(slices.Clone(lists))) == 1
	}, "O11: the nodes to list the same topics")
}

// step is one row of a table of faults, on a cluster that runs already.
func (l *load) step(name string, do func()) {
	l.t.Helper()
	began := time.Now()
	do()
	l.drain()
	l.t.Logf("%s: %v", name, time.Since(began).Round(time.Millisecond))
}

// The table of faults of the cluster's documentation, on three nodes under load, with a
// child that copies the topic: a run without a fault, then nodes killed one by one, two
// of three, and restarted in turn. After every row nothing is lost, invented, or
// delivered again after its ack, and every node that was up accepted messages
// throughout. F33 F39 with O1 O2 O3 O5 O8 O11.
func TestChaosOnThreeNodes(t *testing.T) {
	c := form(t, 3)
	l := c.newLoad("orders", 6, client.CreateTopic{Name: "orders-copy"})
	l.run(c.initial...)
	l.step("no fault", func() { l.through("no fault") })
	l.step("a follower killed", func() {
		n := c.followers()[0]
		over := c.kill(n)
		l.through("follower killed")
		c.revive(over, n)
	})
	l.step("the leader killed", l.killLeaders)
	l.step("the owner of a child's partition killed", func() {
		n := c.owners("orders-copy")[0]
		over := c.kill(n)
		l.through("owner killed")
		c.revive(over, n)
	})
	l.step("two of three killed, three times", func() {
		for i := range testutil.Rounds(3) {
			gone := c.others(c.initial[i%3])
			over := c.kill(gone...)
			l.through("two of three killed")
			l.electing.Store(true)
			c.revive(over, gone...)
			l.through("all three are back")
			l.electing.Store(false)
		}
	})
	l.step("restarted in turn", func() {
		for _, n := range c.initial {
			over := c.stop(n)
			l.through("one stopped")
			c.revive(over, n)
		}
	})
	l.step("all killed at once", func() { // F10
		over := c.kill(c.initial...)
		c.revive(over, c.initial...)
		l.through("all killed and back")
	})
	c.agree()
}

// killLeaders kills one leader after the other and measures when metadata can be
// written again.
func (l *load) killLeaders() {
	l.t.Helper()
	var took []time.Duration
	for i := range 3 {
		n := l.c.leader()
		over := l.c.kill(n)
		took = append(took, l.c.writes(fmt.Sprintf("after-leader-%d", i)))
		l.through("leader killed")
		l.c.revive(over, n)
	}
	l.t.Logf("metadata writes after a leader's death: %v", took)
	slices.Sort(took)
	if took[1] > failover {
		l.t.Errorf("metadata could be written %v after a leader's death, want within %v at least every other time", took, failover)
	}
}

// A cluster grows from three to five under load, then its leader and the newest member
// are killed together: three of five are a quorum and go on. F33 with O1 O2 O3 O8 O11.
func TestChaosWhileGrowing(t *testing.T) {
	c := form(t, 3)
	l := c.newLoad("orders", 6)
	l.run(c.initial...)
	l.step("three to five", func() {
		for range 2 {
			l.run(c.join())
		}
		testutil.Eventually(t, patience, func() bool {
			owners := c.owners(l.topic)
			for p, owner := range owners { // whose death may cost its acks from now on
				l.paths[l.topic].Owns(p, owner.ID)
			}
			return slices.Contains(owners, c.nodes[3]) && slices.Contains(owners, c.nodes[4])
		}, "each newcomer to get its one of the six partitions")
		l.through("joined")
	})
	l.step("the leader and the newest killed", func() {
		newest, leader := c.nodes[4], c.leader()
		if leader == newest {
			newest = c.nodes[3]
		}
		over := c.kill(leader, newest)
		took := c.writes("after-two")
		l.through("two of five killed")
		c.revive(over, leader, newest)
		t.Logf("metadata writes after %v", took)
	})
	l.step("a topic on all five", func() {
		wide, err := c.leader().client().CreateTopic(t.Context(), client.CreateTopic{Name: "wide", Partitions: 10})
		if err != nil {
			t.Fatal(err)
		}
		owners := map[*node]bool{}
		for _, n := range c.owners(wide.Name) {
			owners[n] = true
		}
		if len(owners) != 5 {
			t.Errorf("10 new partitions are spread over %d nodes, want 5", len(owners))
		}
	})
	c.agree()
}
