package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// Values of the reason label for a rejected ack, extend or nack.
const (
	RejectNoLease   = "no_lease"
	RejectBadHandle = "bad_handle"
	RejectOwnerDown = "owner_down"
	RejectNoAnswer  = "no_answer"
)

// CountRejected counts an ack, extend or nack that was rejected before it reached
// the broker; reason is one of the Reject constants. The broker counts its own
// rejections.
func (b *Broker) CountRejected(reason string) { b.metrics.rejected.WithLabelValues(reason).Inc() }

// Settle applies an ack, extend or nack. It returns ErrNoLease for any outdated
// handle, including a handle for a partition that the topic does not have, and
// ErrNotOwner if the partition has moved. If ctx has already ended, nothing is
// applied.
func (b *Broker) Settle(ctx context.Context, name string, s model.Settlement) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	pt, err := b.partitionOfHandle(name, s.Handle, s.NeedsPosition())
	if err == nil && s.TopicID.Differs(pt.Incarnation()) {
		err = model.ErrNoLease
	}
	if err == nil {
		err = pt.Settle(ctx, s)
	}
	if errors.Is(err, model.ErrNoLease) {
		b.metrics.noLease.Inc()
	}
	return err
}

// partitionOfHandle returns the partition that a handle names, or ErrNoLease if
// that partition cannot have any leases. With open it opens a closed partition.
func (b *Broker) partitionOfHandle(name string, h model.Handle, open bool) (*partition.Partition, error) {
	t, v, err := b.lookup(name)
	if err != nil {
		return nil, err
	}
	s := t.slot(h.Partition)
	if s == nil || h.Partition >= v.Partitions {
		return nil, model.ErrNoLease
	}
	if v.OwnerOf(h.Partition) != b.opts.Node {
		return nil, fmt.Errorf("%w: %s/%d", model.ErrNotOwner, name, h.Partition)
	}
	pt := s.part.Load()
	if pt == nil && (open || v.SetOf(h.Partition) != nil) {
		// A replicated partition may have just been transferred here with its leases.
		if pt, err = b.get(t, v, h.Partition, false); err != nil && !errors.Is(err, errNotOpened) {
			return nil, err
		}
	}
	if pt == nil {
		return nil, model.ErrNoLease // a closed partition has no leases
	}
	s.touch(b.now())
	return pt, nil
}

// Release returns leased records that never reached a consumer, because they were
// cut from a response or the response could not be written. The records keep their
// position in the queue, and the delivery is not counted.
func (b *Broker) Release(name string, hs []model.Handle) {
	for len(hs) > 0 {
		n := 1
		for n < len(hs) && hs[n].Partition == hs[0].Partition {
			n++
		}
		// Errors are ignored: the leases are either gone already or expire at the
		// visibility timeout.
		if pt, err := b.partitionOfHandle(name, hs[0], false); err == nil {
			pt.Release(hs[:n])
		}
		hs = hs[n:]
	}
}
