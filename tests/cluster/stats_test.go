package cluster

import (
	"fmt"
	"slices"
	"testing"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestQ51StatsWithAnOlderAndALostMember(t *testing.T) {
	const topic, partitions = "counted", 3
	c := newCluster(t, 3)
	current := testutil.Binary(t)
	n1, n2, n3 := c.nodes[0], c.nodes[1], c.nodes[2]
	n1.Binary, n2.Binary, n3.Binary = current, current, testutil.ReleaseBinary(t, testutil.ReleaseFormat2)
	c.start(c.nodes...)
	testutil.Eventually(t, patience, func() bool { // otherwise partitions might move to a member that comes late
		members, err := c.leader().client().Members(t.Context(), false)
		return err == nil && len(members) == len(c.nodes) && !slices.ContainsFunc(members, func(m client.Member) bool { return m.Status != "alive" })
	}, "every member to be alive")
	testutil.Eventually(t, patience, func() bool {
		_, err := n1.client().EnsureTopic(t.Context(), client.CreateTopic{Name: topic, Partitions: partitions})
		return err == nil
	}, "the topic")
	for p := range partitions {
		n1.produceTraced(topic, p, fmt.Sprint("m", p))
	}
	led := map[string]int64{} // messages by leader
	testutil.Eventually(t, patience, func() bool {
		members, err := n1.client().Members(t.Context(), true)
		for _, m := range members {
			if led[m.ID] = int64(m.OwnedPartitions); m.NodeStatus == nil || (m.NodeStatus.Disk == nil) != (m.ID == n3.ID) {
				return false
			}
		}
		return err == nil && led[n1.ID]+led[n2.ID]+led[n3.ID] == partitions
	}, "the members of this release to report their disk space")

	older := client.MissingNode{Node: n3.ID, Reason: "no_rates"}
	for _, n := range []*node{n1, n2} {
		testutil.Eventually(t, patience, func() bool {
			s, err := n.client().Stats(t.Context(), client.StatsQuery{})
			return err == nil && slices.Equal(s.Missing, []client.MissingNode{older}) && s.Partial == (led[n3.ID] > 0) &&
				s.Totals.Ready == partitions-led[n3.ID] && len(s.Topics) == 1 && s.Topics[0].Ready == partitions
		}, n.ID+" to count the older member's messages in the row only")
		testutil.Eventually(t, patience, func() bool {
			s, err := n.client().TopicStats(t.Context(), topic)
			return err == nil && s.Ready == partitions && s.History.Ready[119] == partitions-led[n3.ID] && slices.Contains(s.Missing, older)
		}, n.ID+" to have the history of the other members")
	}

	over := c.kill(n2)
	testutil.Eventually(t, patience, func() bool {
		s, err := n1.client().Stats(t.Context(), client.StatsQuery{})
		return err == nil && s.Totals.Ready == led[n1.ID] && slices.ContainsFunc(s.Missing, func(m client.MissingNode) bool { return m.Node == n2.ID })
	}, "the lost member to be named")
	c.revive(over, n2)
	testutil.Eventually(t, patience, func() bool {
		s, err := n1.client().Stats(t.Context(), client.StatsQuery{})
		return err == nil && len(s.Missing) == 1 && s.Totals.Ready == partitions-led[n3.ID]
	}, "the member's messages to be counted again")
}
