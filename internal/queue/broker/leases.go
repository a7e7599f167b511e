package broker

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
)

// AwaitLeases returns the state of the lease that each handle names. While all of them are live it waits, until
// wait has passed or ctx ends. It changes no lease.
func (b *Broker) AwaitLeases(ctx context.Context, name string, handles []model.Handle, wait time.Duration) []model.LeaseState {
	byPartition := map[int][]int{}
	for i, h := range handles {
		byPartition[h.Partition] = append(byPartition[h.Partition], i)
	}
	states, changed := make([]model.LeaseState, len(handles)), make(chan struct{}, 1)
	var timeout <-chan time.Time
	for waiting := wait > 0; ; {
		stops := b.watchLeases(name, handles, byPartition, states, func() { workers.Wake(changed) })
		waits := waiting && !slices.ContainsFunc(states, func(s model.LeaseState) bool { return s != model.LeaseLive })
		if waits {
			if timeout == nil {
				timer := b.opts.Clock.NewTimer(wait)
				defer timer.Stop()
				timeout = timer.C()
			}
			select {
			case <-changed:
			case <-timeout:
				waiting = false
			case <-ctx.Done():
				waiting = false
			}
		}
		for _, stop := range stops {
			stop()
		}
		if !waits {
			return states
		}
	}
}

// watchLeases calls partition.Partition.WatchLeases for each partition, with the indexes of its handles.
func (b *Broker) watchLeases(name string, handles []model.Handle, byPartition map[int][]int, states []model.LeaseState, changed func()) (stops []func()) {
	for _, indexes := range byPartition {
		pt, err := b.partitionOfHandle(name, handles[indexes[0]], false)
		if err == nil {
			stops = append(stops, pt.WatchLeases(handles, indexes, states, changed))
			continue
		}
		state := model.LeaseUnknown
		if errors.Is(err, model.ErrNoLease) {
			state = model.LeaseEnded
		}
		for _, i := range indexes {
			states[i] = state
		}
	}
	return stops
}
