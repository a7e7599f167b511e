package router

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/commit"
)

// Leader implements commit.Placement.
func (r *Router) Leader(topic string, partition int) (leader commit.Leader, id string, alive bool, err error) {
	t, err := r.Table.Owner(topic, partition)
	switch {
	case err != nil:
		return nil, "", false, err
	case t.Local:
		return commit.Local(r.Local), t.ID, true, nil
	}
	return commit.Remote(r.Peers, t.Addr), t.ID, t.Alive && t.Addr != "", nil
}

// HighWatermark asks a partition's leader, local or remote, for its high watermark.
func (r *Router) HighWatermark(ctx context.Context, topic *model.TopicView, partition int) (int64, error) {
	t, err := r.Table.Owner(topic.Name, partition)
	switch {
	case err != nil:
		return 0, err
	case t.Local:
		return r.Local.HighWatermark(topic.Name, topic.ID, partition)
	}
	return r.Peers.HighWatermark(ctx, t.Addr, topic.Name, topic.ID, partition)
}

// Cursors asks another node for the fan-out cursors that it runs.
func (r *Router) Cursors(ctx context.Context, node, parent, child string) ([]peer.CursorLag, error) {
	t := r.Table.member(node)
	if !t.Alive || t.Addr == "" {
		return nil, fmt.Errorf("%w: member %q", model.ErrOwnerDown, node)
	}
	return r.Peers.Cursors(ctx, t.Addr, parent, child)
}
