package metastore

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// withPeers configures a node of a cluster with its peers, as the process does.
func (c *cluster) withPeers(o *Options) {
	o.Peers = map[string]string{}
	for i, n := range c.nodes {
		if n.id != o.NodeID {
			o.Peers[n.id] = c.addr(i)
		}
	}
}

// allowance is how many bytes a node may still send the others; without a limit to begin with.
type allowance struct{ bytes atomic.Int64 }

type limitedConn struct {
	net.Conn
	left *atomic.Int64
}

func (c limitedConn) Write(b []byte) (int, error) {
	if c.left.Add(-int64(len(b))) < 0 {
		return 0, errors.Join(net.ErrClosed, c.Close())
	}
	return c.Conn.Write(b)
}

func (a *allowance) limit(o *Options) {
	a.bytes.Store(math.MaxInt64)
	dial := o.Dial
	o.Dial = func(addr string, timeout time.Duration) (net.Conn, error) {
		conn, err := dial(addr, timeout)
		if err != nil {
			return nil, err
		}
		return limitedConn{conn, &a.bytes}, nil
	}
}

// firstEntries is enough for the first request of a log, and not for all of many.
const firstEntries = 30_000

// many makes the log longer than one request.
func (c *cluster) many(s *Store) {
	var all sync.WaitGroup
	for i := range 500 {
		all.Go(func() {
			if err := s.Propose(context.Background(), create(fmt.Sprint("t-", i))); err != nil {
				c.t.Error(err)
			}
		})
	}
	all.Wait()
}

// A cluster began as one node, which then lost its volume, and is killed while the others
// send it the log. What it has by then names it as the only server. It leads nobody, confirms
// nothing, and goes on where the log ended.
func TestFounderKilledWhileItIsSentTheLogLeadsNobody(t *testing.T) {
	testutil.Long(t)
	c := emptyCluster(t, 3, nil)
	var sent [3]allowance
	first := c.start(0)
	c.waitLeader()
	c.many(first)
	for i := 1; i < 3; i++ {
		c.start(i, c.withPeers, sent[i].limit, func(o *Options) { o.Join = true })
		must(t, first.AddNonvoter(t.Context(), c.nodes[i].id, c.addr(i), int(catalog.NewestType)))
		testutil.Eventually(t, clusterWait, func() bool { return c.nodes[i].store.Votes() }, "the joiner to catch up")
		must(t, first.AddVoter(t.Context(), c.nodes[i].id, c.addr(i)))
	}
	last := topicNamed("last", 3)
	mustPropose(t, first, catalog.CreateTopic{Topic: last, Owners: []string{node, node, node}})
	for i := 1; i < 3; i++ { // one that has not heard of the third voter is still one of two
		testutil.Eventually(t, clusterWait, c.has(i, "last"), "a cluster of three")
	}
	c.kill(0)
	c.wipe(0)
	testutil.Eventually(t, clusterWait, func() bool { return c.nodes[1].store.Writable() == nil || c.nodes[2].store.Writable() == nil }, "another leader")
	for i := 1; i < 3; i++ {
		sent[i].bytes.Store(firstEntries)
	}
	again := c.start(0, c.withPeers, func(o *Options) { o.Join = true })
	testutil.Eventually(t, clusterWait, func() bool { return again.raft.LastIndex() > 0 }, "the first entries to arrive")
	c.kill(0)
	again = c.start(0, c.withPeers) // as the process does: there is Raft state now
	if n := len(again.Servers()); n != 1 {
		t.Fatalf("the node was sent %d servers", n)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	if err := again.WaitReady(ctx); err == nil || again.IsLeader() {
		t.Errorf("%s leads, beside a cluster of three", c.nodes[0].id)
	}
	if word, err := again.ConfirmGone(t.Context(), "last", last.ID); word == Gone {
		t.Errorf("a topic that the cluster has is %v, %v", word, err)
	}
	for i := 1; i < 3; i++ {
		sent[i].bytes.Store(math.MaxInt64)
	}
	testutil.Eventually(t, clusterWait, c.has(0, "last"), "the rest of the log")
	testutil.Eventually(t, clusterWait, func() bool { return again.Votes() }, "the node to have its vote back")
}

// A node joins a cluster that began as one server, and is killed while it is sent the log:
// what it has by then knows of that server only, and not of itself. It goes on after a restart.
func TestJoinerKilledWhileItIsSentTheLogGoesOn(t *testing.T) {
	c := emptyCluster(t, 2, nil)
	var sent allowance
	lead := c.start(0, sent.limit)
	c.waitLeader()
	c.many(lead)
	sent.bytes.Store(firstEntries)
	joiner := c.start(1, c.withPeers, func(o *Options) { o.Join = true })
	must(t, lead.AddNonvoter(t.Context(), c.nodes[1].id, c.addr(1), int(catalog.NewestType)))
	testutil.Eventually(t, clusterWait, func() bool { return joiner.raft.LastIndex() > 0 }, "the first entries to arrive")
	c.kill(1)
	sent.bytes.Store(math.MaxInt64)
	if err := c.tryStart(1, c.withPeers); err != nil {
		t.Fatalf("the joiner does not start again: %v", err)
	}
	testutil.Eventually(t, clusterWait, c.has(1, "t-499"), "the joiner to have all topics")
}
