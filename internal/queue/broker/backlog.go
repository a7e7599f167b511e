package broker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// The methods in this file implement peer.QueueManager for the partitions that this
// node leads.

// Peek lists unsettled messages; see partition.Partition.Peek.
func (b *Broker) Peek(ctx context.Context, id model.PartitionID, q model.PeekRequest) (model.PeekPage, error) {
	return withPartition(b, id, func(pt *partition.Partition) (model.PeekPage, error) { return pt.Peek(ctx, q) })
}

// OffsetAt returns the offset for a commit time; see partition.Partition.OffsetAt.
func (b *Broker) OffsetAt(ctx context.Context, id model.PartitionID, at int64) (int64, error) {
	return withPartition(b, id, func(pt *partition.Partition) (int64, error) {
		if err := pt.ConfirmEnd(ctx); err != nil {
			return 0, err
		}
		return pt.OffsetAt(ctx, at)
	})
}

// Seek restarts a queue at a commit time; see partition.Partition.Seek.
func (b *Broker) Seek(ctx context.Context, id model.PartitionID, at int64) (int64, error) {
	return withPartition(b, id, func(pt *partition.Partition) (int64, error) { return pt.Seek(ctx, at) })
}

// Purge empties a queue; see partition.Partition.Purge. Like retention, it deletes
// no storage while the metadata may be stale, because the topic may have a new
// child.
func (b *Broker) Purge(ctx context.Context, id model.PartitionID, q model.PurgeRequest) (model.Purged, error) {
	if q.Storage {
		if err := b.awaitCurrent(ctx); err != nil {
			return model.Purged{}, err
		}
	}
	return withPartition(b, id, func(pt *partition.Partition) (model.Purged, error) {
		return pt.Purge(ctx, q, func() int64 { return b.firstUncopied(pt) })
	})
}

// currentPoll is the polling interval while waiting for current metadata or for
// confirmed leadership.
const currentPoll = 20 * time.Millisecond

// awaitCurrent waits until Options.Current succeeds. An election or a pending Raft
// entry makes it fail briefly.
func (b *Broker) awaitCurrent(ctx context.Context) error {
	for b.opts.Current != nil {
		err := b.opts.Current()
		if err == nil {
			break
		}
		if !clock.Sleep(ctx, b.opts.Clock, currentPoll) {
			return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
		}
	}
	return nil
}

// firstUncopied returns the first offset of a partition that some child topic has
// not copied yet.
func (b *Broker) firstUncopied(pt *partition.Partition) int64 {
	v, ok := b.opts.Topics.Topic(pt.Key().Topic)
	if !ok {
		return 0
	}
	first := int64(math.MaxInt64)
	for _, name := range v.Children {
		child, ok := b.opts.Topics.Topic(name)
		if !ok {
			return 0
		}
		first = min(first, b.opts.Needed(b.opts.FS, pt.Dir(), pt.Key().Partition, &child.Topic))
	}
	return first
}

// withPartition calls f with a partition that this node leads, opening it if
// necessary, and retries if the log is closed during the call. For a partition
// without files it returns the zero value.
func withPartition[T any](b *Broker, id model.PartitionID, f func(*partition.Partition) (T, error)) (out T, err error) {
	for range resolveTriesMax {
		t, v, err := b.lookupIncarnation(id.Topic, id.Incarnation)
		if err != nil {
			return out, err
		}
		pt, err := b.get(t, v, id.Partition, false)
		if errors.Is(err, errNotOpened) {
			return out, nil
		}
		if err == nil {
			out, err = f(pt)
		}
		if !errors.Is(err, model.ErrLogClosed) {
			return out, err
		}
	}
	return out, fmt.Errorf("%w: log of %s/%d keeps closing", model.ErrNotOwner, id.Topic, id.Partition)
}
