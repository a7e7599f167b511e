package broker

import (
	"context"
	"errors"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/queue/replica"
)

// transfersMax limits concurrent leadership transfers, each of which pauses a
// partition.
const transfersMax = 32

// transferGrace is how long TransferAll waits for cancelled transfers to end.
const transferGrace = time.Second

// HaltWith registers halt, which is called before a leadership transfer. The resume
// function is called once the outcome is known. Readers that follow the log with
// their own cursor, such as fan-out, pause in between.
func (b *Broker) HaltWith(halt func(topic string, p int) (resume func())) { b.halt.Store(&halt) }

// transferLeadership makes the follower on node to the leader of an open partition.
// Consumers and producers wait briefly, and existing leases stay valid (RS-9).
func (b *Broker) transferLeadership(t *topic, pt *partition.Partition, to string) (moved bool) {
	done, err := pt.Leader().AwaitTurn(to)
	if err != nil {
		b.logger.Debug("partition leadership transfer has not succeeded yet", "topic", pt.Key().Topic, "partition", pt.Key().Partition, "to", to, "err", err)
		return false
	}
	defer done()
	began := b.opts.Clock.Now()
	if halt := b.halt.Load(); halt != nil {
		defer (*halt)(pt.Key().Topic, pt.Key().Partition)()
	}
	queue, thaw := pt.Freeze()
	moved, err = pt.Leader().TransferLeadership(to, queue, b.draining.Load())
	thaw(moved)
	key := pt.Key()
	if !moved {
		if !errors.Is(err, model.ErrLogClosed) {
			b.logger.Info("partition leadership transfer has not succeeded yet", "topic", key.Topic, "partition", key.Partition, "to", to, "err", err)
		}
		return false
	}
	b.metrics.handedOver.Inc()
	b.logger.Debug("partition leadership transferred", "topic", key.Topic, "partition", key.Partition, "to", to, "took", b.opts.Clock.Now().Sub(began))
	if err := b.stepDown(t, t.slot(key.Partition), pt); err != nil {
		b.logger.Warn("failed to close a partition log after its leadership transfer", "topic", key.Topic, "partition", key.Partition, "err", err)
	}
	return true
}

// transferToAny tries each in-sync follower for which able is true, up to twice. A
// follower may have just died or be receiving too many transfers at once.
func (b *Broker) transferToAny(ctx context.Context, t *topic, pt *partition.Partition, set *model.ReplicaSet, able func(node string) bool) {
	defer context.AfterFunc(ctx, func() { pt.Leader().End(model.ErrShuttingDown) })()
	for left := slices.Repeat(replica.Successors(set, 0), 2); len(left) > 0 && ctx.Err() == nil; {
		i := max(slices.IndexFunc(left, func(id string) bool { return !b.opts.Replicas.TransferTimedOut(id) }), 0)
		if able(left[i]) && b.transferLeadership(t, pt, left[i]) {
			return
		}
		left = slices.Delete(left, i, i+1)
	}
}

// TransferAll transfers the leadership of every partition that has an in-sync
// follower. It is called before the node stops; from then on the node also rejects
// replication requests. able reports whether a node can take over partitions.
// Partitions that have not moved when ctx ends fail over once this node is
// unreachable.
func (b *Broker) TransferAll(ctx context.Context, views iter.Seq[*model.TopicView], able func(node string) bool) {
	b.draining.Store(true)
	var (
		open   sync.WaitGroup
		slots  = make(chan struct{}, transfersMax)
		closed []catalog.ReplicaChange
	)
	for v := range views {
		for p, set := range v.Sets {
			if set == nil || !set.LedBy(b.self()) || ctx.Err() != nil {
				continue
			}
			to, ok := replica.Successor(set, able)
			if !ok {
				continue
			}
			t := b.entry(v.Name)
			if t == nil || !t.hasTransferredQueue(p) && t.open(p) == nil { // checked in this order, because the partition may be opening
				closed = append(closed, replica.Resign(v, p, to))
				continue
			}
			select {
			case slots <- struct{}{}:
			case <-ctx.Done():
				continue
			}
			open.Go(func() {
				defer func() { <-slots }()
				if err := b.lead(t, v, t.slot(p), p); err != nil {
					return
				}
				if pt := t.open(p); pt != nil && pt.Leader() != nil {
					b.transferToAny(ctx, t, pt, set, able)
				}
			})
		}
	}
	if err := b.opts.Replicas.Change(ctx, closed); err != nil {
		b.logger.Warn("leadership of some partitions was not transferred; they fail over in a few seconds", "partitions", len(closed), "err", err)
	}
	ended := make(chan struct{})
	go func() { open.Wait(); close(ended) }()
	select {
	case <-ended:
	case <-ctx.Done():
		if !clock.Within(b.opts.Clock, transferGrace, func() { <-ended }) {
			b.logger.Warn("some partitions are still busy, perhaps on a hung disk; they fail over in a few seconds")
		}
	}
}
