package metastore

import (
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/model"
	narad "github.com/narad-mq/narad/internal/testing/testutil"
)

// A server of another cluster, which has this node's address from former times, sends it a snapshot and stands still
// (is paused, or its host is gone). The node refuses it, and hears its own leader all the while.
func TestSnapshotOfAStrangerHoldsUpNobody(t *testing.T) {
	c := newCluster(t, 3, nil)
	lead := c.waitLeader()
	follower := (lead + 1) % 3
	mustPropose(t, c.nodes[lead].store, create("before"))
	narad.Eventually(t, clusterWait, c.has(follower, "before"), "the follower to follow")
	stranger, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, time.Second, io.Discard)
	must(t, err)
	defer stranger.Close()
	reader, writer := io.Pipe()
	defer writer.Close()
	cluster := model.NewID()
	header := append(append([]byte("10.0.0.9:7943"), 0), cluster[:]...)
	go stranger.InstallSnapshot(raft.ServerID(c.nodes[follower].id), raft.ServerAddress(c.nodes[follower].store.Listening()), &raft.InstallSnapshotRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("n9"), Addr: append(header, c.nodes[follower].id...)},
		Term:      1, Size: 1 << 20,
	}, new(raft.InstallSnapshotResponse), reader)
	_, err = writer.Write([]byte{0}) // taken once the request is on its way; nothing else comes
	must(t, err)
	mustPropose(t, c.nodes[lead].store, create("after"))
	narad.Eventually(t, 3*time.Second, c.has(follower, "after"), "the follower to hear its leader")
}

// frozen is a connection of a process that may be stopped.
type frozen struct {
	net.Conn
	sent, limit *atomic.Int64
	thaw        chan struct{}
}

func (f *frozen) Write(b []byte) (int, error) {
	if f.sent.Add(int64(len(b))) > f.limit.Load() {
		<-f.thaw
	}
	return f.Conn.Write(b)
}

func (f *frozen) SetWriteDeadline(time.Time) error { return nil } // a stopped process has no timers

// The leader is stopped (SIGSTOP, a hung machine) while it sends a snapshot to a follower that was down. Its
// connections stay open. The two others are a majority, and elect another leader.
func TestLeaderStoppedWhileItSendsASnapshotIsReplaced(t *testing.T) {
	narad.Long(t)
	var sent, limit, from atomic.Int64
	from.Store(-1)
	thaw := make(chan struct{})
	c := newCluster(t, 3, func(i int, o *Options) {
		o.TrailingLogs = 1
		dial := o.Dial
		o.Dial = func(addr string, timeout time.Duration) (net.Conn, error) {
			conn, err := dial(addr, timeout)
			if err != nil || int64(i) != from.Load() {
				return conn, err
			}
			return &frozen{conn, &sent, &limit, thaw}, nil
		}
	})
	lead := c.waitLeader()
	leader := c.nodes[lead].store
	down, other := (lead+1)%3, (lead+2)%3
	c.kill(down)
	for i := range 300 {
		mustPropose(t, leader, create(fmt.Sprint("t-", i)))
	}
	must(t, leader.raft.Snapshot().Error())
	limit.Store(20_000)
	from.Store(int64(lead)) // what it dials from now on
	c.start(down)
	narad.Eventually(t, clusterWait, func() bool { return sent.Load() > limit.Load() }, "the snapshot to be on its way")
	// From now on the leader is silent to everybody: its process stands still.
	c.cut(lead, other)
	defer close(thaw)
	narad.Eventually(t, clusterWait, func() bool {
		return c.nodes[other].store.Writable() == nil || c.nodes[down].store.Writable() == nil
	}, "the two others to have a leader")
}
