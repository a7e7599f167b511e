package router

import (
	"context"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Inbound handles requests from other nodes. It serves the partitions that this node leads, registers
// tokens and receives notifications from other leaders. It never calls a third node. It implements
// peer.Queue, peer.Tokens and peer.Describer.
type Inbound struct{ r *Router }

// Inbound returns the serving side of the router.
func (r *Router) Inbound() Inbound { return Inbound{r} }

// Consume takes records from the partitions that this node leads. It waits only if the request asks for
// it, and no longer than this node's own clients may. If a stop cuts the wait short, it returns
// ErrShuttingDown, because an empty result would make the client ask again at once. If the request is a
// claim, the reservation made for it ends when Consume returns, whatever it found.
func (in Inbound) Consume(ctx context.Context, q peer.ConsumeRequest) ([]model.Delivery, error) {
	if q.Claim {
		defer in.r.Local.EndClaim(q.Topic, q.Claimer)
	}
	req := q.ConsumeRequest
	req.Wait = min(req.Wait, in.r.MaxWait)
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

// Deaths is broker.Broker.Deaths.
func (in Inbound) Deaths(topic string) uint64 { return in.r.Local.Deaths(topic) }

// AwaitDeadLetters is broker.Broker.AwaitDeadLetters.
func (in Inbound) AwaitDeadLetters(ctx context.Context, topic string) {
	in.r.Local.AwaitDeadLetters(ctx, topic)
}

// Read is a replay read of a partition this node owns.
func (in Inbound) Read(ctx context.Context, topic string, partition int, offset int64) (model.Message, bool, error) {
	return in.r.Local.Read(ctx, topic, partition, offset)
}

// Settle acks, nacks or extends a delivery from a partition that this node leads.
func (in Inbound) Settle(ctx context.Context, topic string, s model.Settlement) error {
	return in.r.Local.Settle(ctx, topic, s)
}

// Release makes records available again that were leased here but reached no consumer.
func (in Inbound) Release(topic string, hs []model.Handle) { in.r.Local.Release(topic, hs) }

// RegisterTokens stores another node's tokens for the topics of which this node leads a partition.
func (in Inbound) RegisterTokens(node, callback string, tokens []peer.Token) {
	for _, t := range tokens {
		if t.Drop {
			t.TTL = 0
		}
		in.r.Local.RegisterToken(node, callback, t.Topic, t.TTL)
	}
}

// Notify handles a leader's notification that it has a record of the topic, and reports whether a local
// consumer will claim the record. The notification uses up the token either way.
func (in Inbound) Notify(topic, owner string) bool {
	in.r.tokens.spent(topic, owner)
	return in.r.Local.Refer(topic, owner)
}

// PartitionStats describes one partition, or all partitions of the topic that this node leads (-1). It
// returns ErrNotOwner if another node leads the requested partition.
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
