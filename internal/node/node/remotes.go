package node

import (
	"context"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/remote/remote"
	"github.com/narad-mq/narad/internal/service/admin"
)

func (n *Node) openRemotes(context.Context) (err error) {
	o := remote.Options{
		Config: n.cfg.Remotes, Security: n.cfg.Security, Secret: n.sealingSecret(), Previous: n.secrets.PreviousCluster,
		Node: n.cfg.Cluster.NodeID, Version: n.build.Version,
		Store: n.store, Peers: n.peers, Forward: admin.ForwardRemoteWrite(n.members), Clock: n.clk, Logger: n.log, Registry: n.reg,
	}
	n.remotes, err = remote.Open(o)
	return err
}

// sealingSecret is the cluster secret that encrypts stored credentials, or "" if the operator gave none: the next
// process could not decrypt what a generated secret encrypted.
func (n *Node) sealingSecret() string {
	if n.secrets.generated {
		return ""
	}
	return n.secrets.Cluster
}

func (n *Node) keySealer() access.KeySealer {
	return access.KeySealer{Secret: n.sealingSecret(), Previous: n.secrets.PreviousCluster, LegacyAuth: n.cfg.Security.AllowLegacyClusterAuth}
}
