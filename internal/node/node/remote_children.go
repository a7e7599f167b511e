package node

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// everyNode asks the nodes of the cluster, this one among them: topics.Nodes.
type everyNode struct{ n *Node }

// Stats implements topics.Nodes.
func (e everyNode) Stats(ctx context.Context, topic string) ([]model.PartitionStats, error) {
	d, err := e.n.router.Describe(ctx, topic, peer.AnyPartition)
	if err == nil && d.Partial {
		err = fmt.Errorf("%w: the leader of a partition of %q did not respond", model.ErrUnavailable, topic)
	}
	return d.Stats, err
}

// Cursors implements topics.Nodes.
func (e everyNode) Cursors(ctx context.Context, parent *model.TopicView) map[string][]*peer.CursorLag {
	return e.n.fanout.Reports(ctx, parent)
}

// Backlog implements topics.Nodes.
func (e everyNode) Backlog(ctx context.Context, m model.Member, topic string) (int64, error) {
	if m.ID == e.n.cfg.Cluster.NodeID {
		return e.n.ingress.BacklogOf(ctx, topic)
	}
	return e.n.peers.CountBacklog(ctx, m.Addr, topic)
}
