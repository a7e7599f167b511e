package preflight

import (
	"context"
	"errors"
	"log/slog"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

const (
	dialMax  = 2 * time.Second
	skewWarn = time.Second // half of the clock skew that the duplicate search of a partition tolerates
)

// peerResponse is a peer's response.
type peerResponse struct {
	config.Peer
	raft, rpc error
	status    peer.NodeStatus
	skew      time.Duration // lower bound of the difference between its clock and this node's
}

func (c *checker) askPeers(ctx context.Context) {
	cl, sec, quiet := &c.Config.Cluster, &c.Config.Security, slog.New(slog.DiscardHandler)
	if len(cl.Peers) == 0 {
		c.note(OK, "none: the node runs alone")
		return
	}
	rpc, err := noderpc.NewClient(noderpc.ClientOptions{
		Name: "check", Secret: []byte(c.Secret), Secured: sec.Enabled, AllowLegacy: sec.AllowLegacyClusterAuth, Clock: c.Clock, Logger: quiet,
	})
	if err != nil {
		c.note(Fail, "cannot contact the peers: %v", err)
		return
	}
	defer rpc.Close()
	client := peer.NewClient(peer.Options{RPC: rpc, Self: cl.NodeID, Clock: c.Clock, Logger: quiet})
	others := slices.DeleteFunc(slices.Clone(cl.Peers), func(p config.Peer) bool { return p.ID == cl.NodeID })
	c.peers = make([]peerResponse, len(others))
	var asking sync.WaitGroup
	for i, p := range others {
		asking.Go(func() { c.peers[i] = c.ask(ctx, client, p) })
	}
	asking.Wait()
	c.judgePeers()
}

func (c *checker) ask(ctx context.Context, client *peer.Client, p config.Peer) peerResponse {
	a, asked := peerResponse{Peer: p}, c.Clock.Now()
	a.status, a.rpc = client.NodeStatus(ctx, p.APIAddr)
	if theirs := a.status.Time; !theirs.IsZero() {
		a.skew = max(0, asked.Sub(theirs), theirs.Sub(c.Clock.Now()))
	}
	if c.raft != nil {
		a.raft = c.raft.Dial(p.RaftAddr, dialMax)
	}
	return a
}

// judgePeers fails the check if a peer rejects this node and no peer accepts it. If another peer accepts it, the
// rejecting peer is more likely misconfigured and must not keep this node down.
func (c *checker) judgePeers() {
	refused, sec := Fail, &c.Config.Security
	if slices.ContainsFunc(c.peers, func(a peerResponse) bool { return a.rpc == nil && a.raft == nil && c.incompatibility(a) == "" }) {
		refused = Warn
	}
	for _, a := range c.peers {
		switch objection := c.incompatibility(a); {
		case a.status.SecurityEnabled && !sec.Enabled && !sec.AllowDowngrade:
			c.note(Fail, "%s is secured, %s", a.Peer, config.DowngradeRefusal)
		case objection != "":
			c.note(refused, "%s %s", a.Peer, objection)
		case a.rpc != nil && a.raft != nil:
			c.note(Warn, "%s does not respond (%v): start it, or open its ports to this node", a.Peer, a.raft)
		case a.rpc != nil:
			c.note(Warn, "%s does not respond on udp %s: open that port to this node", a.Peer, a.APIAddr)
		case a.raft != nil:
			c.note(Warn, "%s is running, but its raft port does not respond (%v): open it to this node", a.Peer, a.raft)
		default:
			c.note(OK, "%s responds and has the same secret", a.Peer)
		}
	}
}

// incompatibility returns why a peer and this node cannot be in one cluster, or "" if no reason is known.
func (c *checker) incompatibility(a peerResponse) string {
	switch s := a.status; {
	case errors.Is(a.rpc, noderpc.ErrProof):
		return "has a different NARAD_CLUSTER_SECRET: give every node the same one"
	case errors.Is(a.raft, raftnet.ErrHandshake):
		return "and this node do not agree on TLS (" + a.raft.Error() + "): give every node a certificate from the same CA"
	case s.RaftTLS && !c.Config.RaftTLS():
		return "has TLS on its raft port, and this node has none: set the security.cluster_tls files"
	case a.rpc == nil && s.Node != a.ID:
		return "is node " + s.Node + ": correct cluster.peers"
	case s.Cluster.Differs(c.cluster) && !slices.Contains(s.FormerClusters, c.cluster):
		return "belongs to cluster " + s.Cluster.String() + ", but this data directory belongs to " + c.cluster.String() + ": correct cluster.peers or storage.data_dir"
	}
	return ""
}

// clocks compares this node's clock with the last metadata write and with the peers' clocks.
func (c *checker) clocks() {
	written, err := c.FS.Stat(path.Join(c.dataDir(), datadir.Metastore, catalog.File))
	if now := c.Clock.Now(); err == nil && written.ModTime.Sub(now) > skewWarn {
		c.note(Warn, "it is %s, but the node last wrote at %s: set the clock, because retention and delays depend on it", stamp(now), stamp(written.ModTime))
	} else {
		c.note(OK, "it is %s", stamp(now))
	}
	for _, a := range c.peers {
		switch {
		case a.skew > skewWarn:
			c.note(Warn, "differs from that of %s by %v, and messages may be stored twice: run NTP on all nodes", a.ID, a.skew.Round(time.Millisecond))
		case !a.status.Time.IsZero():
			c.note(OK, "agrees with that of %s", a.ID)
		}
	}
}
