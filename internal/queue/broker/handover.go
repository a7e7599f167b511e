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

// handOversMax bounds the partitions that stand still at once while they go to other nodes.
const handOversMax = 32

// handOverGrace is for hand-overs to end that are told to.
const handOverGrace = time.Second

// HaltWith has halt called before a partition goes to another node, and resume once that is
// decided: who reads its log from beside it, as fan-out does, stands still in between.
func (b *Broker) HaltWith(halt func(topic string, p int) (resume func())) { b.halt.Store(&halt) }

// handOver gives the lead of an open partition to its copy on another node. Consumers and
// producers wait for a moment; what is leased stays leased (RS-9).
func (b *Broker) handOver(t *topic, pt *partition.Partition, to string) (moved bool) {
	done, err := pt.Leader().AwaitTurn(to)
	if err != nil {
		b.logger.Debug("partition is not handed over yet", "topic", pt.Key().Topic, "partition", pt.Key().Partition, "to", to, "err", err)
		return false
	}
	defer done()
	began := b.opts.Clock.Now()
	if halt := b.halt.Load(); halt != nil {
		defer (*halt)(pt.Key().Topic, pt.Key().Partition)()
	}
	queue, thaw := pt.Freeze()
	moved, err = pt.Leader().HandOver(to, queue, b.draining.Load())
	thaw(moved)
	key := pt.Key()
	if !moved {
		if !errors.Is(err, model.ErrLogClosed) {
			b.logger.Info("partition is not handed over yet", "topic", key.Topic, "partition", key.Partition, "to", to, "err", err)
		}
		return false
	}
	b.metrics.handedOver.Inc()
	b.logger.Debug("partition handed over", "topic", key.Topic, "partition", key.Partition, "to", to, "took", b.opts.Clock.Now().Sub(began))
	if err := b.leave(t, t.slot(key.Partition), pt); err != nil {
		b.logger.Warn("close the log of a partition that was handed over", "topic", key.Topic, "partition", key.Partition, "err", err)
	}
	return true
}

// handOverToAny tries each able copy in sync, twice: the first may have died a moment ago, or have got too many at once.
func (b *Broker) handOverToAny(ctx context.Context, t *topic, pt *partition.Partition, set *model.ReplicaSet, able func(node string) bool) {
	defer context.AfterFunc(ctx, func() { pt.Leader().End(model.ErrShuttingDown) })()
	for left := slices.Repeat(replica.Successors(set, 0), 2); len(left) > 0 && ctx.Err() == nil; {
		i := max(slices.IndexFunc(left, func(id string) bool { return !b.opts.Replicas.Jammed(id) }), 0)
		if able(left[i]) && b.handOver(t, pt, left[i]) {
			return
		}
		left = slices.Delete(left, i, i+1)
	}
}

// HandOverAll gives the lead of every partition that has another copy in sync to that: this node
// is about to stop, and takes no copies any more. able says which nodes can take any. What has not
// gone when ctx ends stays, and is taken over once this node is silent.
func (b *Broker) HandOverAll(ctx context.Context, views iter.Seq[*model.TopicView], able func(node string) bool) {
	b.draining.Store(true)
	var (
		open   sync.WaitGroup
		slots  = make(chan struct{}, handOversMax)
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
			if t == nil || !t.handed(p) && t.open(p) == nil { // in this order: it may be opening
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
					b.handOverToAny(ctx, t, pt, set, able)
				}
			})
		}
	}
	if err := b.opts.Replicas.Change(ctx, closed); err != nil {
		b.logger.Warn("partitions are not handed over; they are taken over in a few seconds", "partitions", len(closed), "err", err)
	}
	ended := make(chan struct{})
	go func() { open.Wait(); close(ended) }()
	select {
	case <-ended:
	case <-ctx.Done():
		if !clock.Within(b.opts.Clock, handOverGrace, func() { <-ended }) {
			b.logger.Warn("some partitions are still busy, as on a disk that hangs; they are taken over in a few seconds")
		}
	}
}
