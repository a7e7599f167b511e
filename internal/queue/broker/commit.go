package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

var errPartitionRange = fmt.Errorf("%w: partition out of range", model.ErrInvalid)

// resolveTriesMax bounds how often one request resolves its log again after it found a
// closed one (LSE-9).
const resolveTriesMax = 3

// recordOverheadMax is what a record takes in a log at most besides its key and payload, alone
// in its frame.
const recordOverheadMax = 88

// storedMax is what recs take on the disk at most.
func storedMax(recs []model.Record) (bytes int64) {
	for i := range recs {
		bytes += int64(recordOverheadMax + len(recs[i].Key) + len(recs[i].Payload))
	}
	return bytes
}

// Commit stores records in a partition this node owns; durable and visible when it
// returns. Records that name an incarnation are refused with ErrIncarnation when the
// topic's is another. Copies for a child topic, which never come together with accepted
// records, are refused with ErrDiskReserve when the disk is almost full. ErrNotOwner also
// covers a log that kept closing under the commit. With copies, the records of a failed commit may be stored.
func (b *Broker) Commit(ctx context.Context, name string, p int, recs []model.Record) (first int64, err error) {
	if b.opts.TakeSpace != nil && len(recs) > 0 && recs[0].AcceptedAt == 0 {
		written, err := b.opts.TakeSpace(storedMax(recs))
		if err != nil {
			return 0, err
		}
		defer written()
	}
	if b.opts.Replicas != nil {
		b.opts.Replicas.Working()
	}
	err = b.with(name, p, func(_ *topic, pt *partition.Partition) error {
		first, err = pt.Commit(ctx, recs)
		return err
	})
	return first, err
}

// Find answers the offsets of the records that came from sources, -1 for each that a partition
// of this node does not have, as far as they were committed since a time (Unix ms); see
// partition.Partition.Find.
func (b *Broker) Find(ctx context.Context, name string, p int, sources []model.Source, since int64) (offsets []int64, err error) {
	err = b.with(name, p, func(_ *topic, pt *partition.Partition) error { // also one without records remembers it
		offsets, err = pt.Find(ctx, sources, since)
		return err
	})
	return offsets, err
}

// with calls f for an open partition that this node owns, and again where its log was closed
// under it.
func (b *Broker) with(name string, p int, f func(*topic, *partition.Partition) error) error {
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
