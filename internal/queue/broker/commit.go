package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

var errPartitionRange = fmt.Errorf("%w: partition out of range", model.ErrInvalid)

// resolveTriesMax limits how often a request looks up its log when it keeps finding
// the log closed (LSE-9).
const resolveTriesMax = 3

// recordOverheadMax is the most bytes that a record takes in a log in addition to
// its content, which is when it has a frame to itself.
const recordOverheadMax = 88

// storedMax returns an upper bound on the disk space that recs take.
func storedMax(recs []model.Record) (bytes int64) {
	for i := range recs {
		bytes += int64(recordOverheadMax + recs[i].Size())
	}
	return bytes
}

// Commit stores records in a partition that this node leads. They are durable and
// visible when it returns. Records for another incarnation of the topic are
// rejected with ErrIncarnation. Fan-out copies, which never share a batch with
// produced records, are rejected with ErrDiskReserve when the disk is almost full.
// ErrNotOwner is also returned if the log keeps closing during the commit. In a
// replicated partition, the records of a failed commit may still be stored.
func (b *Broker) Commit(ctx context.Context, name string, p int, recs []model.Record) (first int64, err error) {
	if b.opts.TakeSpace != nil && len(recs) > 0 && recs[0].AcceptedAt == 0 {
		written, err := b.opts.TakeSpace(storedMax(recs))
		if err != nil {
			return 0, err
		}
		defer written()
	}
	if b.opts.Replicas != nil {
		b.opts.Replicas.NoteCommit()
	}
	err = b.withOpenPartition(name, p, func(_ *topic, pt *partition.Partition) error {
		first, err = pt.Commit(ctx, recs)
		return err
	})
	return first, err
}

// Find returns the offset of the record with each given source (dedup id), or -1 if
// the partition does not have it. It searches the records committed since the given
// time (Unix ms); see partition.Partition.Find.
func (b *Broker) Find(ctx context.Context, name string, p int, sources []model.DedupID, since int64) (offsets []int64, err error) {
	err = b.withOpenPartition(name, p, func(_ *topic, pt *partition.Partition) error { // even an empty partition must remember the lookup
		offsets, err = pt.Find(ctx, sources, since)
		return err
	})
	return offsets, err
}

// withOpenPartition calls f with a partition that this node leads, opening or
// creating it if necessary, and retries if the log is closed during the call.
func (b *Broker) withOpenPartition(name string, p int, f func(*topic, *partition.Partition) error) error {
	for range resolveTriesMax {
		t, v, err := b.lookup(name)
		if err != nil {
			return err
		}
		pt, err := b.get(t, v, p, true)
		if err == nil {
			err = f(t, pt)
		}
		if !errors.Is(err, model.ErrLogClosed) {
			return err
		}
	}
	return fmt.Errorf("%w: log of %s/%d keeps closing", model.ErrNotOwner, name, p)
}
