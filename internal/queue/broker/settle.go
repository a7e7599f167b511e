package broker

import (
	"context"
	"errors"
	"fmt"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/partition"
)

// The reasons under which a refused settlement is counted.
const (
	RejectNoLease   = "no_lease"
	RejectBadHandle = "bad_handle"
	RejectOwnerDown = "owner_down"
	RejectNoAnswer  = "no_answer"
)

// CountRejected counts a settlement that was refused before it reached the broker; the
// reason is one of the Reject constants. The broker counts its own.
func (b *Broker) CountRejected(reason string) { b.metrics.rejected.WithLabelValues(reason).Inc() }

// Settle applies an ack, extend or nack. ErrNoLease covers every way a handle can be
// out of date, a partition the topic does not have included; ErrNotOwner means that the
// partition moved; when ctx had ended already nothing was applied.
func (b *Broker) Settle(ctx context.Context, name string, h model.Handle, op model.SettleOp) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := b.settle(ctx, name, h, op)
	if errors.Is(err, model.ErrNoLease) {
		b.metrics.noLease.Inc()
	}
	return err
}

func (b *Broker) settle(ctx context.Context, name string, h model.Handle, op model.SettleOp) error {
	pt, err := b.leasing(name, h)
	if err != nil {
		return err
	}
	return pt.Settle(ctx, h, op)
}

// leasing is the partition that a handle names; ErrNoLease when it has none out.
func (b *Broker) leasing(name string, h model.Handle) (*partition.Partition, error) {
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
	if pt == nil && v.SetOf(h.Partition) != nil {
		// Perhaps it is only being taken over, leases and all.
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

// Release puts back records that were leased but reached nobody: they were cut from a
// response, or the response could not be written. They keep their place, and it does not
// count as a delivery.
func (b *Broker) Release(name string, hs []model.Handle) {
	for len(hs) > 0 {
		n := 1
		for n < len(hs) && hs[n].Partition == hs[0].Partition {
			n++
		}
		// Leases that are gone by now are what was wanted; anything else ends at V.
		if pt, err := b.leasing(name, hs[0]); err == nil {
			pt.Release(hs[:n])
		}
		hs = hs[n:]
	}
}
