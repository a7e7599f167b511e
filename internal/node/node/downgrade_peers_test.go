package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

const clusterSecret = "0123456789abcdef0123456789abcdef"

// freeAddr is one of loopback at which nobody listens, by TCP or by UDP: a node needs both.
func freeAddr(t *testing.T) string {
	for range 100 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		if c, err := net.ListenPacket("udp", l.Addr().String()); err == nil {
			defer c.Close()
			return l.Addr().String()
		}
	}
	t.Fatal("no port is free for UDP")
	return ""
}

// clusterSettings are those of the initial members of a cluster with security off.
func clusterSettings(t *testing.T, size int) []config.Config {
	cfgs, peers := make([]config.Config, size), make([]config.Peer, size)
	for i := range cfgs {
		p, c := config.Peer{ID: fmt.Sprint("n", i+1), RaftAddr: freeAddr(t), APIAddr: freeAddr(t)}, settings(t)
		c.Cluster.NodeID, c.Cluster.Addr, c.HTTP.Addr, c.Cluster.Peers = p.ID, p.RaftAddr, p.APIAddr, peers
		cfgs[i], peers[i] = c, p
	}
	return cfgs
}

func startMember(t *testing.T, cfg config.Config, secret string) (*Node, error) {
	return Start(t.Context(), cfg, Secrets{Cluster: secret, AdminPassword: "pw"}, Build{"test", "none"}, telemetry.Discard())
}

// startOpen starts a cluster of two with security off; the caller closes both.
func startOpen(t *testing.T, cfgs []config.Config) (ns [2]*Node) {
	var all sync.WaitGroup
	var errs [2]error
	for i := range ns {
		all.Go(func() { ns[i], errs[i] = startMember(t, cfgs[i], clusterSecret) })
	}
	all.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, time.Minute, func() bool { return len(ns[0].store.Members()) == 2 && ns[0].security.open.Load() }, "an open cluster")
	return ns
}

// securedPeer tells its status, and takes no part in Raft.
func securedPeer(t *testing.T, p config.Peer) {
	s, err := noderpc.Listen(noderpc.ServerOptions{Addr: p.APIAddr, Secret: []byte(clusterSecret), Secured: true, Clock: clock.Real(), Logger: telemetry.Discard()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	peer.Server{RPC: s}.ServeStatus(func() peer.NodeStatus { return peer.NodeStatus{Node: p.ID, SecurityEnabled: true} })
}

func wantDowngrade(t *testing.T, n *Node) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	if err := n.Wait(ctx); !errors.Is(err, errDowngrade) {
		t.Fatalf("the member with security off goes on: %v", err)
	}
	request(t, n, 503, "POST", "/v1/cluster/backup", "")
}

// Its replica tells it nothing: it is of the time before, and Raft does not reach it.
func TestAUTH15AMemberLeftOffAsksItsPeers(t *testing.T) {
	const produce = "/v1/topics/t/produce"
	for name, secret := range map[string]string{"with the secret": clusterSecret, "without": "", "with another": "another"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfgs := clusterSettings(t, 2) // the only voter would be most voters, and end its trial
			ns := startOpen(t, cfgs)
			request(t, ns[0], 201, "POST", "/v1/topics", `{"name":"t"}`)
			_, _ = ns[0].Close(), ns[1].Close()
			securedPeer(t, cfgs[0].Cluster.Peers[1])
			n, err := startMember(t, cfgs[0], secret)
			if err == nil {
				defer n.Close()
				request(t, n, 503, "POST", produce, `"forged"`)
			}
			if errors.Is(err, errDowngrade) != (secret == clusterSecret) {
				t.Errorf("start: %v", err)
			}
		})
	}
}

// It starts first, so nobody answers it at its start.
func TestAUTH15ANewClusterKeepsNoOpenMember(t *testing.T) {
	cfgs := clusterSettings(t, 2)
	n, err := startMember(t, cfgs[0], clusterSecret)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	request(t, n, 200, "GET", "/v1/topics", "") // silence refuses nothing
	securedPeer(t, cfgs[0].Cluster.Peers[1])
	wantDowngrade(t, n)
}

func TestAUTH15SecurityIsTurnedOnNodeByNode(t *testing.T) {
	testutil.Long(t)
	cfgs := clusterSettings(t, 2)
	ns := startOpen(t, cfgs)
	defer ns[0].Close()
	_ = ns[1].Close()
	cfgs[1].Security.Enabled = true
	secured, err := startMember(t, cfgs[1], clusterSecret)
	if err != nil {
		t.Fatal(err)
	}
	defer secured.Close()
	testutil.Eventually(t, time.Minute, func() bool {
		return slices.ContainsFunc(ns[0].store.Members(), func(m model.Member) bool { return m.Secured })
	}, "a secured member on record")
	request(t, ns[0], 200, "GET", "/v1/topics", "")
	if got := secured.openMembers(t.Context()); len(got) != 1 || got[0] != "n1" {
		t.Errorf("the secured node warns of %q", got)
	}
}

func TestFG10ABlankNodeListsNoMembers(t *testing.T) {
	n, err := start(t.Context(), clusterSettings(t, 2)[0])
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	request(t, n, 503, "GET", "/v1/cluster/members", "")
}
