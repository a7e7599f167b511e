package node

import (
	"context"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/controller"
	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// leaderReader reads topics from the Raft leader. It implements metastore.LeaderReader.
type leaderReader struct{ n *Node }

// Topic implements metastore.LeaderReader.
func (l leaderReader) Topic(ctx context.Context, _, name string) (model.Topic, bool, error) {
	addr, err := l.n.members.LeaderAddr()
	if err != nil {
		return model.Topic{}, false, err
	}
	return l.n.peers.Topic(ctx, addr, name)
}

// NodeStatus returns the status of the node whose API is at addr, which may be this node.
func (n *Node) NodeStatus(ctx context.Context, addr string) (peer.NodeStatus, error) {
	if addr == n.self.APIAddr {
		return n.status(), nil
	}
	return n.peers.NodeStatus(ctx, addr)
}

// Unreachable asks the Raft leader, this node or another, which members do not respond to its heartbeats.
func (n *Node) Unreachable(ctx context.Context) ([]string, error) {
	if n.store.IsLeader() {
		return n.store.Unreachable()
	}
	addr, err := n.members.LeaderAddr()
	if err != nil {
		return nil, err
	}
	return n.peers.Unreachable(ctx, addr)
}

// Forget asks the Raft leader, which may be this node, to remove a Raft server that never became a member.
func (n *Node) Forget(ctx context.Context, id string, caller access.Identity) (voter bool, err error) {
	if n.store.IsLeader() {
		return n.members.Forget(ctx, id, caller)
	}
	addr, err := n.members.LeaderAddr()
	if err != nil {
		return false, err
	}
	return n.peers.Forget(ctx, addr, id, caller)
}

// roster implements admin.Members.
type roster struct{ *metastore.Store }

// Leader returns no leader until the replica has caught up, so that a stale member list does not look current
// (FG-10).
func (r roster) Leader() (id, addr string) {
	if !r.CaughtUp() {
		return "", ""
	}
	return r.Store.Leader()
}

// duties implements admin.Duties.
type duties struct {
	*membership.Membership
	copies *controller.Controller
}

// Rebalance implements admin.Duties.
func (d duties) Rebalance(ctx context.Context, caller access.Identity, dryRun bool) ([]controller.Move, error) {
	if err := d.MayAdminister(ctx, caller); err != nil {
		return nil, err
	}
	return d.copies.Rebalance(ctx, dryRun)
}

// AbortMove implements admin.Duties.
func (d duties) AbortMove(ctx context.Context, caller access.Identity, key model.PartitionKey) error {
	if err := d.MayAdminister(ctx, caller); err != nil {
		return err
	}
	return d.copies.AbortMove(ctx, key)
}

// RecoverPartition implements admin.Duties.
func (d duties) RecoverPartition(ctx context.Context, caller access.Identity, key model.PartitionKey, from string) error {
	if err := d.MayAdminister(ctx, caller); err != nil {
		return err
	}
	return d.copies.Recover(ctx, key, from)
}
