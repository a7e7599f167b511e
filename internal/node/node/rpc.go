package node

import (
	"context"
	"crypto/rand"
	"fmt"
	"path"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// rpcReplica reports this node's metadata progress to node RPC, which starts before the metastore. It implements
// noderpc.Replica.
type rpcReplica struct {
	store atomic.Pointer[metastore.Store]
	mark  *formatMark
}

// Format implements noderpc.Replica. Every cluster accepts a node that does not know its own yet,
// so such a node must not pass its format on.
func (r *rpcReplica) Format() model.DataFormat {
	if f := r.mark.get(); f > model.DataFormat2 && !r.Cluster().IsZero() {
		return f
	}
	return model.DataFormat2
}

// MarkFormat implements noderpc.Replica.
func (r *rpcReplica) MarkFormat(f model.DataFormat) error { return r.mark.raise(f) }

// Index implements noderpc.Replica.
func (r *rpcReplica) Index() uint64 {
	if s := r.store.Load(); s != nil {
		return s.Index()
	}
	return 0
}

// Reach implements noderpc.Replica.
func (r *rpcReplica) Reach(ctx context.Context, index uint64) bool {
	s := r.store.Load()
	return s == nil || s.Reach(ctx, index)
}

// Cluster returns the cluster id of this node's metadata, or zero while it is unknown.
func (r *rpcReplica) Cluster() model.ID {
	if s := r.store.Load(); s != nil {
		return s.Cluster()
	}
	return model.ID{}
}

// rpcMembers maps each address to its node, using the member records, or the configured peers until there are
// records.
func (n *Node) rpcMembers() []model.Member {
	if s := n.replica.store.Load(); s != nil && len(s.Members()) > 0 {
		return s.Members()
	}
	var configured []model.Member
	for _, p := range n.cfg.Cluster.Peers {
		configured = append(configured, model.Member{ID: p.ID, Addr: p.APIAddr})
	}
	return configured
}

// secretBytes is the length of the secret that a single node generates.
const secretBytes = 32

// setClusterSecret generates a cluster secret if none is given, so that no other process can use node RPC. With
// security off there is no secret (CFG-5).
func (n *Node) setClusterSecret() error {
	switch {
	case n.secrets.Cluster != "":
		return nil
	case !n.cfg.Security.Enabled:
		n.log.Warn("node RPC plane is unauthenticated: security is off and NARAD_CLUSTER_SECRET is not set; keep the port unreachable from untrusted hosts",
			"component", "audit", "addr", n.cfg.HTTP.Addr)
		return nil
	}
	s := make([]byte, secretBytes)
	if _, err := rand.Read(s); err != nil {
		return fmt.Errorf("cluster secret: %w", err)
	}
	n.secrets.Cluster, n.secrets.generated = string(s), true
	n.log.Info("single node with no cluster secret: generated a per-process secret, so node RPC is closed to other processes")
	return nil
}

// listenRPC opens the node RPC port: UDP, at the address to which the API is bound.
func (n *Node) listenRPC(addr string) (err error) {
	resets, err := noderpc.KeepResetKey(disk.OS{}, path.Join(n.dataDir(), datadir.ResetKey))
	if err != nil {
		n.log.Warn("failed to persist the node RPC reset key; other nodes may take a few seconds longer to notice the next restart", "err", err)
	}
	n.rpcServer, err = noderpc.Listen(noderpc.ServerOptions{
		Addr: addr, Node: n.cfg.Cluster.NodeID, Secret: []byte(n.secrets.Cluster), Secured: n.cfg.Security.Enabled, AllowLegacy: n.cfg.Security.AllowLegacyClusterAuth,
		Cluster: n.replica.Cluster, ResetKey: resets, Clock: n.clk, Logger: n.log, Registry: n.reg, Replica: &n.replica,
	})
	return err
}

// openClient creates the node RPC client. It dials nothing yet.
func (n *Node) openClient(context.Context) (err error) {
	n.rpcClient, n.peers, err = n.newClient("main", noderpc.NewMetrics(n.reg))
	return err
}

func (n *Node) newClient(name string, metrics *noderpc.Metrics) (*noderpc.Client, *peer.Client, error) {
	rpc, err := noderpc.NewClient(noderpc.ClientOptions{
		Name: name, Secret: []byte(n.secrets.Cluster), Secured: n.cfg.Security.Enabled, AllowLegacy: n.cfg.Security.AllowLegacyClusterAuth,
		Cluster: n.replica.Cluster, Members: n.rpcMembers, Clock: n.clk, Logger: n.log, Metrics: metrics, Replica: &n.replica,
	})
	if err != nil {
		return nil, nil, err
	}
	return rpc, peer.NewClient(peer.Options{RPC: rpc, Self: n.cfg.Cluster.NodeID, Clock: n.clk, Logger: n.log}), nil
}

// servePeers registers the RPC handlers of the data plane and of metadata writes.
func (n *Node) servePeers() {
	s, queue := peer.Server{RPC: n.rpcServer, Leader: n.members.Hint}, n.router.Inbound()
	s.ServeCommits(n.broker)
	s.ServeCommitOnce(commit.Local(n.broker))
	s.ServeCopies(n.broker)
	s.ServeBackups(backupSource{n.broker, n})
	s.ServeDrainTarget(n.ingress)
	s.ServeReplicaChanges(n.store.Propose)
	s.ServeFormat(n.store.Propose)
	s.ServeQueue(queue)
	s.ServeLeases(queue.AwaitLeases)
	s.ServeTokens(queue)
	s.ServeStats(queue, n.broker)
	s.ServeTopicStats(n.broker.Stats)
	s.ServeQueueManager(n.broker)
	s.ServeCursors(n.fanout)
	s.ServeBacklog(n.ingress.BacklogOf)
	s.ServePending(n.ingress.Pending)
	s.ServePurge(n.reclaimer)
	s.ServeStatus(n.status)
	s.ServeRemotes(n.remotes.Answer)
	s.ServeChanges(n.admin)
	n.rpcServer.Ready()
}
