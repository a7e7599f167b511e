package router

import (
	"context"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/broker"
)

// The leases of a batch run while more owners are asked, and one that hangs takes 500 ms (WAIT-2).
const (
	// fillFor is the time after which no further owner is asked for a batch that has messages.
	fillFor = 500 * time.Millisecond
	// fillLeaseMin is the shortest visibility timeout that can spare both.
	fillLeaseMin = 2 * time.Second
)

// fillPause is how long no batch is filled after all owners together could not fill one. Consumers
// keep up then, and asking everybody each time would cost round trips for next to nothing.
const fillPause = 100 * time.Millisecond

// room is how many more messages a batch takes, if they are as large as those it has (CB-3).
func room(got []model.Delivery, most int) int {
	if len(got) == 0 || len(got) == most {
		return most - len(got)
	}
	size := 0
	for i := range got {
		size += sizeOf(&got[i])
	}
	each := max(size/len(got), 1)
	return min(most-len(got), (max(broker.ScanBytesMax-size, 0)+each-1)/each)
}

func sizeOf(d *model.Delivery) int { return len(d.Key) + len(d.Payload) }

// join adds the messages of another owner to a batch, and gives back those past its end (CB-3).
func (r *Router) join(ctx context.Context, topic string, got, more []model.Delivery) []model.Delivery {
	if len(got) == 0 {
		return more
	}
	got = append(got, more...)
	n := 0
	for size := 0; n < len(got) && size < broker.ScanBytesMax; n++ {
		size += sizeOf(&got[n])
	}
	r.Release(ctx, topic, got[n:])
	return got[:n]
}

// fillHere adds what this node has to a batch of other owners, which stands whatever that meets.
func (r *Router) fillHere(ctx context.Context, req broker.ConsumeRequest, got []model.Delivery) []model.Delivery {
	if req.Max, req.Wait = room(got, req.Max), 0; req.Max == 0 {
		return got
	}
	more, err := r.Local.Consume(ctx, req)
	if err != nil {
		return got
	}
	return r.join(ctx, req.Topic, got, more)
}
