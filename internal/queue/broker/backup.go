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
	"github.com/narad-mq/narad/internal/storage/deliveries"
	"github.com/narad-mq/narad/internal/storage/position"
)

// extentWait is how long Extent waits for the followers to confirm the records that
// a leader inherited, and for the leader to be sure that it still leads.
const extentWait = 2 * time.Second

// Extent returns the extent of a partition that this node leads; see
// peer.BackupSource. The extent ends at the high watermark: a later record has not
// been acknowledged, nor removed from any WAL. Only a new leader's high watermark
// can be below what the previous leader acknowledged, so Extent waits until the
// inherited records are committed.
func (b *Broker) Extent(ctx context.Context, r peer.LogRange) (x peer.Extent, err error) {
	pt, history, err := b.openExisting(r)
	if x.History = history; errors.Is(err, errNotOpened) {
		return x, nil
	}
	if err != nil {
		return x, err
	}
	x.Oldest = pt.Log().OldestOffset() // read first: a cursor below it has lost those records here too
	if x.Files, err = b.sidecarsForBackup(pt, r.Incarnation); err != nil {
		return x, err
	}
	ctx, cancel := context.WithTimeout(ctx, extentWait)
	defer cancel()
	if l := pt.Leader(); l != nil {
		if err := l.AwaitEndConfirmed(ctx); err != nil { // the local files may be missing or restored from a backup
			return x, err
		}
		for !l.Leads() { // another leader may have acknowledged a seek since the files were written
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
			b.addScheduleStart(&x, pt)
			return x, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return x, err
		}
	}
}

// backupDeliveriesMax limits the delivery state of one partition in a backup, so that
// its extent fits in one RPC.
const backupDeliveriesMax = 9 << 20

// sidecarsForBackup returns a partition's sidecar files, with its delivery state
// reduced to a snapshot.
func (b *Broker) sidecarsForBackup(pt *partition.Partition, inc model.Incarnation) ([]peer.Sidecar, error) {
	journal, err := deliveries.Read(b.opts.FS, pt.Dir()) // first: the position must settle what the journal leaves out
	if err != nil {
		return nil, err
	}
	files, err := replica.ReadSidecars(b.opts.FS, pt.Dir())
	if err != nil {
		return nil, err
	}
	pos := model.NoPosition()
	for _, f := range files {
		if f.Name == position.FileName {
			pos = position.Parse(f.Data, inc)
		}
	}
	entries := deliveries.Parse(journal, inc, pos).Entries
	if len(entries) == 0 {
		return files, nil
	}
	snapshot, whole := deliveries.Encode(entries, inc, backupDeliveriesMax)
	if !whole {
		b.logger.Warn("delivery state is too large to back up in full; nack reasons are shortened in the backup",
			"topic", pt.Key().Topic, "partition", pt.Key().Partition, "entries", len(entries))
	}
	return append(files, peer.Sidecar{Name: deliveries.FileName, Data: snapshot}), nil
}

// Frames reads log frames from a partition that this node leads; see
// peer.BackupSource.
func (b *Broker) Frames(_ context.Context, r peer.LogRange) (peer.Frames, error) {
	pt, history, err := b.openExisting(r)
	if err != nil {
		return peer.Frames{}, err
	}
	c, err := pt.Log().FramesBefore(nil, r.From, r.Until, peer.BackupBytesMax)
	if aged, ok := errors.AsType[*model.AgedOutError](err); ok {
		return peer.Frames{Chunk: commitlog.Chunk{Next: min(aged.Oldest, r.Until)}, Expired: true, History: history}, nil
	}
	if l := pt.Leader(); l != nil && c.Lost {
		// Try the followers once. A backup does not wait for them; it reports what is
		// missing.
		if lent, _ := l.ReadFromFollowers(r.From, c.First()); len(lent.Frames) > 0 && lent.First() >= r.From && lent.Next <= c.First() {
			c = lent
		}
	}
	if err == nil {
		err = pt.Log().CheckChunk(c)
	}
	return peer.Frames{Chunk: c, History: history}, err
}

// openExisting opens the partition of a range, if it has files, and returns the
// history that identifies its log.
func (b *Broker) openExisting(r peer.LogRange) (*partition.Partition, peer.History, error) {
	t, v, err := b.lookupIncarnation(r.Topic, r.Incarnation)
	if err != nil {
		return nil, peer.History{}, err
	}
	history := peer.History{Volume: b.self()}
	if set := v.SetOf(r.Partition); set != nil {
		history = peer.History{Recovered: set.Recovered} // also reveals the loss of the only replica's data directory (RS-3b)
	}
	pt, err := b.get(t, v, r.Partition, false)
	return pt, history, err
}
