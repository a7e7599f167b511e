package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/node/backup"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// peerDialMax is how long a restore waits to confirm that a peer is not running.
const peerDialMax = 2 * time.Second

// backupSource is the data that backups read from this node. It implements peer.BackupSource.
type backupSource struct {
	*broker.Broker
	n *Node
}

// Backlog implements peer.BackupSource.
func (s backupSource) Backlog(_ context.Context, from uint64) (peer.Backlog, error) {
	page, err := s.n.ingress.ReadBacklog(from)
	page.Index, page.Volume = s.n.store.Index(), s.n.dir.Instance
	return page, err
}

// Backup implements admin.Nodes.
func (n *Node) Backup(ctx context.Context, to io.Writer, without []string) (digest string, err error) {
	return n.backups.Take(ctx, to, without)
}

func (n *Node) newBackups() *backup.Service {
	return backup.New(backup.Options{
		Metadata: n.store, Clock: n.clk, Logger: n.log, Registry: n.reg,
		Cluster: func() (model.ID, error) {
			if leader, _ := n.store.Leader(); leader == "" || !n.store.CaughtUp() {
				return model.ID{}, fmt.Errorf("%w: a backup needs a node that is in contact with the raft leader", model.ErrUnavailable)
			}
			return n.store.Cluster(), nil
		},
		Format: func() model.DataFormat { return max(n.Format(), n.store.Format()) },
		Source: func(m model.Member) peer.BackupSource {
			if m.ID == n.cfg.Cluster.NodeID {
				return backupSource{n.broker, n}
			}
			return n.peers.BackupSource(m.Addr)
		},
	})
}

// checkRestored rejects a partly restored data directory, and logs the origin of a fully restored one.
func (n *Node) checkRestored() error {
	r, err := backup.ReadReceipt(disk.OS{}, n.dataDir())
	if r != nil {
		n.log.Info("this data directory was restored from a backup", "component", "audit", "event", "cluster.restore",
			"actor", r.By, "at", r.At, "digest", r.Digest, "original", r.Original, "cluster", r.Cluster)
	}
	return err
}

// RestoreTarget completes the operator's restore options from the node's configuration and rejects invalid ones. It
// writes nothing.
func RestoreTarget(ctx context.Context, cfg *config.Config, t backup.Target) (backup.Target, error) {
	cl, o := &cfg.Cluster, metastoreOptions(cfg)
	o.Logger = t.Logger
	t.FS, t.Dir, t.Node, t.Peers, t.Clock = disk.OS{}, filepath.ToSlash(cfg.Storage.DataDir), cl.NodeID, cl.InitialPeers(), clock.Real()
	t.Seed = func(s *catalog.Seed) error { return metastore.Seed(o, s) }
	switch {
	case !cl.MayBootstrap():
		return t, fmt.Errorf("node %q is not an initial member of its cluster: restore on the initial members, then start this node empty", cl.NodeID)
	case len(t.Peers) > 0 && t.Token == "":
		return t, errors.New("a cluster needs --token: any string that is the same on all its nodes and was not used for an earlier restore")
	}
	if err := backup.CheckEmpty(t.FS, t.Dir); err != nil {
		return t, err
	}
	// A node restored next to running peers would vote, and count as in sync, with the data it had when the cluster
	// was created.
	for _, p := range cl.Peers {
		if conn, err := (&net.Dialer{Timeout: peerDialMax}).DialContext(ctx, "tcp", p.RaftAddr); err == nil {
			return t, errors.Join(fmt.Errorf("peer %s is running at %s, but a restore creates a new cluster: restore on all nodes before you start any of them. "+
				"To replace one node of a cluster, start it with an empty data directory", p.ID, p.RaftAddr), conn.Close())
		}
	}
	return t, nil
}

// Restore creates the data directory that a RestoreTarget describes.
func Restore(ctx context.Context, archive io.Reader, t backup.Target) (s backup.Summary, r backup.Receipt, err error) {
	if err := disk.MkdirDurable(t.FS, t.Dir); err != nil {
		return s, r, fmt.Errorf("data directory: %w", err)
	}
	unlock, err := disk.Lock(filepath.Join(t.Dir, datadir.Lock))
	if err != nil {
		return s, r, fmt.Errorf("data directory %s: %w", t.Dir, err)
	}
	s, r, err = backup.Restore(ctx, archive, t)
	if err == nil {
		mark := formatMark{fs: t.FS, dir: t.Dir, node: t.Node, log: t.Logger}
		err = mark.raise(s.EntryTypes.Format())
	}
	return s, r, errors.Join(err, unlock())
}
