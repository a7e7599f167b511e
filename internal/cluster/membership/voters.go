package membership

import (
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/metastore"
)

// candidate is what the leader knows about a non-voter that asks for promotion.
type candidate struct {
	led     time.Duration // how long this node has been the leader
	ledMin  time.Duration
	failing error         // why heartbeats to the candidate fail; nil if none failed recently
	record  *model.Member // nil = none
}

// deferral returns why a non-voter is not promoted yet, or "" if it may be. The other voters need no check. If the
// configuration can commit at all, the voters that the leader reaches are a quorum, and adding one more reachable
// voter gives a quorum of the larger configuration too.
func (c candidate) deferral() string {
	switch {
	case c.led < c.ledMin:
		// A heartbeat to a node that drops packets fails only after the transport's 10 s timeout, so a more recently
		// elected leader cannot tell such a node from a healthy one.
		return fmt.Sprintf("the leader has led for less than %s", c.ledMin)
	case c.failing != nil:
		return fmt.Sprintf("the leader's heartbeats to it are failing: %v", c.failing)
	case c.record == nil:
		return "it has no member record yet"
	case c.record.Status != model.MemberAlive:
		return fmt.Sprintf("its member record says %s", c.record.Status)
	case c.record.Draining:
		return "it is draining"
	}
	return ""
}

// hasQuorumWithout reports whether the cluster can still commit without one voter: the leader, which is a voter, and
// the voters that respond to it must be a majority of the rest.
func hasQuorumWithout(servers []metastore.Server, leader, without string, answers answeredFunc) bool {
	voters, reached := 0, 0
	for _, s := range servers {
		if !s.Voter || s.ID == without {
			continue
		}
		voters++
		if s.ID == leader || answers(s) {
			reached++
		}
	}
	return 2*reached > voters
}
