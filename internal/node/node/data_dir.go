package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/node/preflight"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
	"github.com/narad-mq/narad/internal/storage/wal"
)

// dataDir returns the data directory with forward slashes, as the storage packages expect.
func (n *Node) dataDir() string { return filepath.ToSlash(n.cfg.Storage.DataDir) }

func (n *Node) takeDataDir(context.Context) (err error) {
	if n.dir, err = identity.Open(disk.OS{}, n.dataDir(), n.cfg.Cluster.NodeID); err != nil {
		return err
	}
	n.log.Info("narad serve starting", "version", n.build.Version, "commit", n.build.Commit, "node", n.cfg.Cluster.NodeID)
	if err := n.checkRestored(); err != nil {
		return err
	}
	return n.checkMetadata()
}

// checkMetadata gives a data directory a new instance id if its metadata is gone, for example after a restore from a
// file backup. Other nodes may rely on messages that it no longer has.
func (n *Node) checkMetadata() error {
	if n.dir.Cluster.IsZero() {
		return nil // it never had any
	}
	found, err := disk.OS{}.List(path.Join(n.dataDir(), datadir.Metastore))
	if err != nil && !errors.Is(err, fs.ErrNotExist) || len(found) > 0 {
		return err
	}
	old := n.dir.Instance
	n.dir.Instance = model.NewID()
	n.log.Warn("this data directory has lost its metadata and gets a new instance id; replicated partitions are resynced from their other replicas",
		"instance", n.dir.Instance, "before", old)
	return n.dir.Save(disk.OS{}, n.dataDir())
}

// Lock creates the data directory if necessary and locks it until this process exits, because a call abandoned on a
// hung disk may write until then. It rejects a directory of another data format before anything is written to it.
func Lock(dir string) error {
	if err := disk.MkdirDurable(disk.OS{}, filepath.ToSlash(dir)); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}
	if _, err := disk.Lock(filepath.Join(dir, datadir.Lock)); err != nil {
		return fmt.Errorf("data directory %s: %w", dir, err)
	}
	return preflight.CheckStart(disk.OS{}, filepath.ToSlash(dir))
}

// introduce starts serving this process's status and fails if the node is already running elsewhere. With a copy of
// the data directory, a second process would vote, lead and respond in that node's name.
func (n *Node) introduce(ctx context.Context) error {
	cl := &n.cfg.Cluster
	n.self = membership.Self{
		ID: cl.NodeID, APIAddr: n.cfg.AdvertiseAPI(n.listeners.api.Addr().String()), RaftAddr: cl.Advertise(),
		Identity: peer.Identity{Cluster: n.dir.Cluster, Instance: n.dir.Instance, Process: model.NewID()},
	}
	who := peer.NodeStatus{Node: n.self.ID, Instance: n.self.Identity.Instance, Process: n.self.Identity.Process, SecurityEnabled: n.cfg.Security.Enabled}
	peer.Server{RPC: n.rpcServer}.ServeStatus(func() peer.NodeStatus { return who }) // until the full status is available
	if len(cl.Peers) == 0 {
		return nil
	}
	return n.checkNotRunning(ctx)
}

// checkNotRunning checks who responds at this node's advertised address, which should be this process, and at the
// address of the previous process on this data directory, which should be nobody.
func (n *Node) checkNotRunning(ctx context.Context) (err error) {
	rpc, peers, err := n.newClient("introduction", nil) // a separate client, so that its connection to this process is closed with it
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, rpc.Close()) }()
	err = membership.CheckVacant(ctx, peers, n.self.ID, n.self.APIAddr, n.self.APIAddr, n.self.Identity)
	if err == nil && n.dir.Addr != "" && n.dir.Addr != n.self.APIAddr {
		err = membership.CheckVacant(ctx, peers, n.self.ID, n.dir.Addr, n.self.APIAddr, n.self.Identity)
	}
	return err
}

// saveAddr records the node's address in the data directory, once the checks have passed.
func (n *Node) saveAddr() error {
	if len(n.cfg.Cluster.Peers) == 0 || n.dir.Addr == n.self.APIAddr {
		return nil
	}
	n.dir.Addr = n.self.APIAddr
	return n.dir.Save(disk.OS{}, n.dataDir())
}

// saveCluster records the cluster id in the data directory. The metastore calls it once, before anything is served
// or removed based on the metadata replica.
func (n *Node) saveCluster(cluster model.ID) error {
	dir := n.dir
	dir.Cluster = cluster
	return dir.Save(disk.OS{}, n.dataDir())
}

// checkNoMessages returns an error if the data directory holds messages. It is called when there is no metadata at
// all: an empty replica would know none of the topics, and a new cluster would treat them all as deleted and remove
// them.
func checkNoMessages(fsys disk.FS, dataDir string) error {
	found := ""
	entries, err := fsys.List(datadir.TopicsDir(dataDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		if e.IsDir {
			found = "topics/" + e.Name
		}
	}
	if unused, err := wal.Unused(fsys, path.Join(dataDir, datadir.WAL)); err != nil {
		return err
	} else if !unused {
		found = datadir.WAL
	}
	if found == "" {
		return nil
	}
	return fmt.Errorf("%s holds topic data (%s), but no metadata: start the node while the other members of its cluster are running, "+
		"restore the metastore directory from a backup, or move topics and ingress away to start empty", dataDir, found)
}
