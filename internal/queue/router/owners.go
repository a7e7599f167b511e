package router

import (
	"context"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/ingress"
)

// Owner implements ingress.Placement: it returns the leader to which a partition's records are committed.
func (r *Router) Owner(topic string, partition int) (owner ingress.Owner, id string, alive bool, err error) {
	t, err := r.Table.Owner(topic, partition)
	switch {
	case err != nil:
		return nil, "", false, err
	case t.Local:
		return r.Local, t.ID, true, nil
	}
	return otherOwner{r.Peers, t.Addr}, t.ID, t.Alive && t.Addr != "", nil
}

// otherOwner commits to the partitions of another node.
type otherOwner struct {
	peers *peer.Client
	addr  string
}

// Commit implements ingress.Owner.
func (o otherOwner) Commit(ctx context.Context, topic string, partition int, recs []model.Record) (first int64, err error) {
	return o.peers.Commit(ctx, o.addr, topic, partition, recs)
}

// Find implements ingress.Owner.
func (o otherOwner) Find(ctx context.Context, topic string, partition int, sources []model.Source, since int64) ([]int64, error) {
	return o.peers.Find(ctx, o.addr, topic, partition, sources, since)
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
