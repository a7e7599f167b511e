package metastore

import (
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	narad "github.com/narad-mq/narad/internal/testing/testutil"
)

// asksNobody makes a node one that votes, and is not elected itself.
func asksNobody(o *Options) {
	o.Dial = func(string, time.Duration) (net.Conn, error) { return nil, errCut }
}

// A leader that is left with one follower goes on leading partitions for a while after that one's last
// answer (RS-8), and its successor counts on a heartbeat timeout between that answer and the vote: also
// where the follower was started again in between, and does not remember whom it heard.
func TestRestartedVoterDoesNotShortenTheSilenceOfALeader(t *testing.T) {
	narad.Long(t)
	t.Parallel()
	c := newCluster(t, 3, func(_ int, o *Options) {
		tune := o.Tune
		o.Tune = func(conf *raft.Config) {
			tune(conf)
			conf.HeartbeatTimeout, conf.ElectionTimeout = 2*time.Second, 2*time.Second
		}
	})
	a := c.waitLeader()
	b, voter := (a+1)%3, (a+2)%3
	old, next := c.nodes[a].store, c.nodes[b].store
	narad.Eventually(t, clusterWait, func() bool { return next.raft.LastIndex() == old.raft.LastIndex() }, "the whole log")
	c.cut(a, b)
	narad.Eventually(t, clusterWait, func() bool { return next.raft.State() == raft.Candidate }, "a candidate")
	eager := next.raft.ReloadableConfig() // it asks again soon, as it may by chance
	eager.HeartbeatTimeout, eager.ElectionTimeout = next.elections.lease, next.elections.lease
	must(t, next.raft.ReloadConfig(eager))

	c.kill(voter)
	c.cut(a, voter)
	c.start(voter, asksNobody)
	narad.Eventually(t, clusterWait, func() bool { return next.Writable() == nil }, "the next leader")
	former, _, vouched := next.Predecessor()
	if silent := time.Since(old.LastResponse(c.nodes[voter].id)); former != c.nodes[a].id || vouched > silent {
		t.Errorf("the new leader takes %q for unheard by all for %v; %s was answered %v ago", former, vouched, c.nodes[a].id, silent)
	}
}
