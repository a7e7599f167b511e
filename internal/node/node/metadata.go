package node

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
	"github.com/narad-mq/narad/internal/queue/router"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

func (n *Node) openMetastore(ctx context.Context) error {
	o := metastoreOptions(&n.cfg)
	switch {
	case o.TLS != nil:
		n.log.Info("raft metadata transport secured with mutual TLS")
	case n.cfg.Cluster.Standalone():
		n.log.Info("raft listens on loopback only: this node runs alone, and no other machine can join it", "addr", o.BindAddr)
	default:
		n.log.Warn("raft metadata transport is plaintext", "reason", n.cfg.PlaintextReason())
	}
	var err error
	if o.Join, err = n.probe(ctx, o.Dir); err != nil {
		return err
	}
	if err = n.saveAddr(); err != nil {
		return err
	}
	o.APIAddr, o.Build, o.Clock, o.Registry = n.self.APIAddr, n.build.Version, n.clk, n.reg
	o.Logger = keepLast(n.log, slog.LevelError, &n.lastLogs.metastore)
	o.Reader = leaderReader{n}
	o.Directory = metastore.Directory{Instance: n.dir.Instance, Cluster: n.dir.Cluster, Learn: n.learnCluster}
	if n.store, err = metastore.Open(ctx, o); err != nil {
		return err
	}
	n.replica.store.Store(n.store)
	if len(n.cfg.Cluster.Peers) > 0 {
		return nil
	}
	return n.store.WaitReady(ctx) // a single node becomes leader at once
}

// probe decides whether the metastore starts join-only: always if this node may not bootstrap a cluster, and if its
// data directory is empty and a peer belongs to a cluster. A directory with topic data but no metadata may only
// rejoin its own cluster: its data is compared with that cluster's topics, and removed only when the leader confirms
// the deletion.
func (n *Node) probe(ctx context.Context, dir string) (joins bool, err error) {
	has, err := metastore.HasState(filepath.ToSlash(dir))
	if err != nil {
		return false, err
	}
	replica := false
	if !has {
		if replica, err = metastore.HasReplica(dir); err != nil {
			return false, err
		}
	}
	lost := checkNoMessages(disk.OS{}, n.dataDir())
	n.self.Empty, n.self.Topics = !has, replica || lost != nil
	if has || replica {
		lost = nil // the metastore reports a replica without Raft state itself
	}
	if lost != nil && n.dir.Cluster.IsZero() {
		return false, fmt.Errorf("%w; the data directory does not record its cluster id", lost)
	}
	cl := &n.cfg.Cluster
	joins, err = membership.Probe(ctx, membership.ProbeOptions{
		Self: n.self, Peers: cl.Peers, Initial: cl.InitialMembers, EntryTypes: int(catalog.NewestType),
		Former: func() ([]model.ID, error) { return metastore.FormerClusters(dir) },
		Client: n.peers, Clock: n.clk, Logger: n.log,
	})
	switch {
	case err != nil || lost == nil || joins:
		return joins, err
	case len(cl.Peers) == 0:
		return false, lost
	}
	return false, fmt.Errorf("%w; no reachable peer belongs to its cluster %s", lost, n.dir.Cluster)
}

// metastoreOptions returns the options that come from the configuration.
func metastoreOptions(cfg *config.Config) metastore.Options {
	cl := &cfg.Cluster
	o := metastore.Options{
		Dir: filepath.Join(cfg.Storage.DataDir, datadir.Metastore), NodeID: cl.NodeID, BindAddr: cl.Addr, Advertise: cl.Advertise(),
		Zone: cl.Zone, SnapshotThreshold: uint64(cl.SnapshotThreshold), SnapshotInterval: cl.SnapshotInterval, TrailingLogs: uint64(cl.TrailingLogs),
		Peers: map[string]string{},
	}
	if sec := cfg.Security; cfg.RaftTLS() {
		o.TLS = &raftnet.TLS{CertFile: sec.ClusterTLSCertFile, KeyFile: sec.ClusterTLSKeyFile, CAFile: sec.ClusterTLSCAFile}
	}
	for _, p := range cl.Peers {
		if p.ID != cl.NodeID {
			o.Peers[p.ID] = p.RaftAddr
		}
	}
	for _, p := range cl.InitialPeers() {
		o.Initial = append(o.Initial, metastore.Server{ID: p.ID, Addr: p.RaftAddr, Voter: true})
	}
	return o
}

// openMembership starts serving the membership RPCs, including the leader's, and the reads that the leader does for
// other nodes. It does not join yet.
func (n *Node) openMembership(context.Context) error {
	n.owners = router.NewTable(n.cfg.Cluster.NodeID, n.store)
	n.members = membership.New(membership.Options{
		Self: n.self, Peers: n.cfg.Cluster.Peers, InitialMembers: n.cfg.Cluster.InitialMembers, Store: n.store, Client: n.peers,
		Users: n.callers(), Clock: n.clk, Logger: keepLast(n.log, slog.LevelInfo, &n.lastLogs.membership), Registry: n.reg,
		FS: disk.OS{}, DataDir: n.dataDir(),
		Backlog: func() uint64 { return uint64(n.ingress.InFlight()) + n.ingress.Backlog() }, // it opens before the join
	})
	s := peer.Server{RPC: n.rpcServer, Leader: n.members.Hint}
	s.ServeMembers(n.members)
	s.ServeForget(n.members)
	s.ServeMetadata(n.store)
	s.ServeUnreachable(n.store.Unreachable)
	return nil
}

// join starts the node's heartbeats and, if it is not admitted yet, asks to join.
func (n *Node) join(context.Context) error {
	n.members.Start()
	return nil
}
