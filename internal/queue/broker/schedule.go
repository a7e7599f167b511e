package broker

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/queue/schedule"
	"github.com/narad-mq/narad/internal/storage/datadir"
)

// Cancel cancels a message by its idempotency key; see partition.Partition.Cancel. found is false if the partition
// does not know the message.
func (b *Broker) Cancel(ctx context.Context, id model.PartitionID, q model.CancelRequest) (found bool, err error) {
	return withPartition(b, id, func(pt *partition.Partition) (bool, error) {
		var err error
		if q.DryRun {
			err = checkCancel(ctx, pt, q)
		} else {
			err = pt.Cancel(ctx, q)
		}
		if !errors.Is(err, model.ErrMessageNotFound) {
			return true, err
		}
		return false, nil
	})
}

// checkCancel returns the error that a cancel would have, and stores nothing. It leaves the decision about hidden
// records to the cancel, and returns nil for them.
func checkCancel(ctx context.Context, pt *partition.Partition, q model.CancelRequest) error {
	offsets, err := pt.Find(ctx, []model.DedupID{model.KeyDedupID(string(q.IdempotencyKey), &model.Content{}).AnyMessage()}, 0)
	if err != nil || offsets[0] == model.KeyCancelled {
		return err
	}
	if offsets[0] < 0 {
		return model.ErrMessageNotFound
	}
	r, err := pt.Log().Read(offsets[0])
	switch {
	case errors.Is(err, model.ErrOffsetGone):
		return model.ErrDelivered
	case err != nil || r.Attrs.Hidden():
		return err
	case !bytes.Equal(r.Key, q.Key):
		return model.ErrMessageNotFound
	}
	ready, err := pt.Peek(ctx, model.PeekRequest{From: r.Offset, Limit: 1, Bytes: model.PeekBytesMax})
	if err == nil && (len(ready.Messages) == 0 || ready.Messages[0].Offset != r.Offset || ready.Messages[0].Deliveries > 0) {
		return model.ErrDelivered
	}
	return err
}

// delay implements partition.Options.Delay.
func (b *Broker) delay(t *topic) (ms int64, ordered bool) {
	if v := t.view.Load(); v != nil {
		return v.DelayMS, v.KeepsKeyOrder(b.opts.Topics.Topic)
	}
	return 0, false
}

// admitOwn implements partition.Options.Admit. Like fan-out, the schedule waits while the disk is almost full.
func (b *Broker) admitOwn(records, bytes int) (done func(), err error) {
	if b.opts.Replicas != nil {
		b.opts.Replicas.NoteCommit()
	}
	if b.opts.TakeSpace == nil {
		return func() {}, nil
	}
	if !b.started.Load() { // a change of leader can open a partition first
		return nil, model.ErrBehind
	}
	return b.opts.TakeSpace(int64(records*recordOverheadMax + bytes))
}

// mayHaveScheduled reports whether a partition has to be open even if no request uses it, because messages may
// come due.
func (b *Broker) mayHaveScheduled(name string, p int) bool {
	dir, err := datadir.PartitionDir(b.opts.DataDir, name, p)
	return err == nil && schedule.Used(b.opts.FS, dir)
}

// openScheduled opens a partition that this node leads, if it may have scheduled messages. See slot.seeksSchedule.
func (b *Broker) openScheduled(t *topic, v *model.TopicView, s *slot, p int) (err error) {
	if b.mayHaveScheduled(t.name, p) {
		_, err = b.get(t, v, p, true)
	}
	if err == nil || errors.Is(err, model.ErrNotOwner) {
		s.seeksSchedule.Store(false)
	}
	return err
}

// addScheduleStart completes an extent whose partition stored its first scheduled message after the sidecar files
// were read. That start file cannot be used, because its offset may have passed the extent's end.
func (b *Broker) addScheduleStart(x *peer.Extent, pt *partition.Partition) {
	if !slices.ContainsFunc(x.Files, func(f peer.Sidecar) bool { return f.Name == schedule.StartFile }) && schedule.Used(b.opts.FS, pt.Dir()) {
		start := schedule.EncodeStart(x.Oldest)
		x.Files = append(x.Files, peer.Sidecar{Name: schedule.StartFile, Data: start[:]})
	}
}
