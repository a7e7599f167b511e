package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// extentWait is how long Extent waits for the copies to confirm what a leader inherited, and for that to be
// sure that it leads.
const extentWait = 2 * time.Second

// Extent is that of an owned partition; see peer.BackupSource. It ends at the high watermark:
// a record behind that was not answered, and has left no WAL. Only that of a new leader may be below what
// its predecessor has answered, so it waits until what was inherited is committed.
func (b *Broker) Extent(ctx context.Context, r peer.LogRange) (x peer.Extent, err error) {
	pt, history, err := b.existing(r)
	if x.History = history; errors.Is(err, errNotOpened) {
		return x, nil
	}
	if err != nil {
		return x, err
	}
	x.Oldest = pt.Log().OldestOffset() // first: a cursor below it has lost those records here too
	if x.Files, err = replica.ReadBeside(b.opts.FS, pt.Dir()); err != nil {
		return x, err
	}
	ctx, cancel := context.WithTimeout(ctx, extentWait)
	defer cancel()
	if l := pt.Leader(); l != nil {
		if err := l.AwaitWitness(ctx); err != nil { // the files may be gone, or those of an earlier day
			return x, err
		}
		for !l.Leads() { // another may have answered a seek since they were written
			if !clock.Sleep(ctx, b.opts.Clock, currentPoll) {
				return x, fmt.Errorf("%w: %s may be led by another node by now", model.ErrNotOwner, pt.Key())
			}
		}
	}
	for {
		changed, err := b.Changed(r.Topic, r.Incarnation, r.Partition)
		if err != nil {
			return x, err
		}
		if x.End, err = pt.OffsetAt(ctx, model.TimeNewest); err == nil {
			return x, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return x, err
		}
	}
}

// Frames reads from an owned partition; see peer.BackupSource.
func (b *Broker) Frames(_ context.Context, r peer.LogRange) (peer.Frames, error) {
	pt, history, err := b.existing(r)
	if err != nil {
		return peer.Frames{}, err
	}
	c, err := pt.Log().FramesBefore(nil, r.From, r.Until, peer.BackupBytesMax)
	if aged, ok := errors.AsType[*model.AgedOutError](err); ok {
		return peer.Frames{Chunk: commitlog.Chunk{Next: min(aged.Oldest, r.Until)}, Expired: true, History: history}, nil
	}
	if l := pt.Leader(); l != nil && c.Lost {
		// A backup waits for no copy: it says what it lacks.
		if lent, _ := l.Borrow(r.From, c.First()); len(lent.Frames) > 0 && lent.First() >= r.From && lent.Next <= c.First() {
			c = lent
		}
	}
	if err == nil {
		err = pt.Log().CheckChunk(c)
	}
	return peer.Frames{Chunk: c, History: history}, err
}

// existing opens the partition of a range, if it has files, and says which log that is.
func (b *Broker) existing(r peer.LogRange) (*partition.Partition, peer.History, error) {
	t, v, err := b.lookupLife(r.Topic, r.Incarnation)
	if err != nil {
		return nil, peer.History{}, err
	}
	history := peer.History{Volume: b.self()}
	if set := v.SetOf(r.Partition); set != nil {
		history = peer.History{Recovered: set.Recovered} // which also tells of the loss of its only volume (RS-3b)
	}
	pt, err := b.get(t, v, r.Partition, false)
	return pt, history, err
}
