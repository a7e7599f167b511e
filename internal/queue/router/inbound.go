package router

import (
	"context"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
)

// Inbound is what this node does for others: it serves the partitions it owns, keeps tokens,
// and takes notice from owners. It never asks a third node. It satisfies peer.Queue,
// peer.Tokens and peer.Describer.
type Inbound struct{ r *Router }

// Inbound returns the serving side of the router.
func (r *Router) Inbound() Inbound { return Inbound{r} }

// Consume takes records from the partitions this node owns. It waits only for a consume
// that says so, and no longer than this node would let its own clients wait; a stop that cuts
// the wait short is ErrShuttingDown, for nothing would have the client ask again at once. A claim
// ends what is kept back for it, whatever it finds, once it has taken what it can.
func (in Inbound) Consume(ctx context.Context, q peer.ConsumeRequest) ([]model.Delivery, error) {
	if q.Claim {
		defer in.r.Local.EndClaim(q.Topic, q.Claimer)
	}
	req := broker.ConsumeRequest{Topic: q.Topic, Partition: q.Partition, Max: q.Max, Wait: min(q.Wait, in.r.MaxWait)}
	view, known := in.r.Table.replica.Topic(q.Topic)
	if !known || q.Wait <= 0 {
		return in.r.Local.Consume(ctx, req)
	}
	got, err := in.r.whileOwner(ctx, view, req, 0, in.r.Local.Consume)
	if err == nil && len(got) == 0 && in.r.stopping.Err() != nil {
		return nil, model.ErrShuttingDown
	}
	return got, err
}

// Backlogged is how many of this node's partitions of a topic have a backlog.
func (in Inbound) Backlogged(topic string) int { return in.r.Local.Backlogged(topic) }

// Read is a replay read of a partition this node owns.
func (in Inbound) Read(ctx context.Context, topic string, partition int, offset int64) (model.Message, bool, error) {
	return in.r.Local.Read(ctx, topic, partition, offset)
}

// Settle settles a delivery of a partition this node owns.
func (in Inbound) Settle(ctx context.Context, topic string, handle model.Handle, op model.SettleOp) error {
	return in.r.Local.Settle(ctx, topic, handle, op)
}

// Release puts back records that were taken here and reached nobody.
func (in Inbound) Release(topic string, hs []model.Handle) { in.r.Local.Release(topic, hs) }

// RegisterTokens keeps a node's tokens for the topics of which this node owns something.
func (in Inbound) RegisterTokens(node, callback string, tokens []peer.Token) {
	for _, t := range tokens {
		if t.Drop {
			t.TTL = 0
		}
		in.r.Local.RegisterToken(node, callback, t.Topic, t.TTL)
	}
}

// Notify takes an owner's notice that it has a record of the topic, and reports whether a
// consumer here will claim it. The token it cost is spent, whoever the notice finds.
func (in Inbound) Notify(topic, owner string) bool {
	in.r.tokens.spent(topic, owner)
	return in.r.Local.Refer(topic, owner)
}

// PartitionStats describes the partitions of a topic that this node owns, or the one that
// is asked for (-1 = all). ErrNotOwner when that is another's.
func (in Inbound) PartitionStats(ctx context.Context, topic string, partition int) ([]model.PartitionStats, error) {
	view, err := in.r.Table.topic(topic)
	if err != nil {
		return nil, err
	}
	if partition >= 0 {
		s, err := in.r.Local.Describe(view, partition)
		if err != nil {
			return nil, err
		}
		return []model.PartitionStats{s}, nil
	}
	var out []model.PartitionStats
	for p := range view.Partitions {
		if view.OwnerOf(p) != in.r.Table.node {
			continue
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if s, err := in.r.Local.Describe(view, p); err == nil {
			out = append(out, s)
		} else {
			in.r.warnDescribe(view, p, err)
		}
	}
	return out, nil
}
