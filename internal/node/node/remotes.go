package node

import (
	"context"

	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/service/admin"
)

func (n *Node) openRemotes(context.Context) (err error) {
	o := remote.Options{
		Config: n.cfg.Remotes, Security: n.cfg.Security, Previous: n.secrets.PreviousCluster, Node: n.cfg.Cluster.NodeID, Version: n.build.Version,
		Store: n.store, Peers: n.peers, Forward: admin.ForwardRemoteWrite(n.members), Clock: n.clk, Logger: n.log, Registry: n.reg,
	}
	if !n.secrets.generated { // the next process could not decrypt what a generated secret encrypted
		o.Secret = n.secrets.Cluster
	}
	n.remotes, err = remote.Open(o)
	return err
}
