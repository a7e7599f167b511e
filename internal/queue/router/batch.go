package router

import (
	"context"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/broker"
)

// A batch's leases are already running while more leaders are asked, and a leader that hangs costs 500 ms
// (WAIT-2).
const (
	// fillFor is the time after which no further leader is asked to fill a batch that has messages.
	fillFor = 500 * time.Millisecond
	// fillLeaseMin is the shortest lease that leaves time for both fillFor and a hung leader.
	fillLeaseMin = 2 * time.Second
)

// shortestLeaseToFill is fillLeaseMin, plus the longer time for which a patient consume waits for a hung leader.
func shortestLeaseToFill(req *model.ConsumeRequest) time.Duration {
	if req.Patient {
		return fillLeaseMin + peer.PatientProbeBudget
	}
	return fillLeaseMin
}

// fillPause is how long filling is suspended after all leaders together could not fill a batch. Consumers
// are keeping up then, so asking every leader each time would cost round trips and gain little.
const fillPause = 100 * time.Millisecond

// room estimates how many more messages fit into a batch, from the average size of those it has (CB-3).
func room(got []model.Delivery, most int) int {
	if len(got) == 0 || len(got) == most {
		return most - len(got)
	}
	size := 0
	for i := range got {
		size += got[i].Size()
	}
	each := max(size/len(got), 1)
	return min(most-len(got), (max(broker.ScanBytesMax-size, 0)+each-1)/each)
}

// join adds another leader's messages to a batch, and releases those beyond the batch's size limit (CB-3).
func (r *Router) join(ctx context.Context, topic string, got, more []model.Delivery) []model.Delivery {
	if len(got) == 0 {
		return more
	}
	got = append(got, more...)
	n := 0
	for size := 0; n < len(got) && size < broker.ScanBytesMax; n++ {
		size += got[n].Size()
	}
	r.Release(ctx, topic, got[n:])
	return got[:n]
}

// fillLocally adds this node's messages to a batch from other leaders. A local error leaves the batch
// unchanged.
func (r *Router) fillLocally(ctx context.Context, req model.ConsumeRequest, got []model.Delivery) []model.Delivery {
	if req.Max, req.Wait = room(got, req.Max), 0; req.Max == 0 {
		return got
	}
	more, err := r.Local.Consume(ctx, req)
	if err != nil {
		return got
	}
	return r.join(ctx, req.Topic, got, more)
}
