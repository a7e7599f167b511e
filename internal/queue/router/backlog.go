package router

import (
	"cmp"
	"context"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// partitionsAtOnce bounds the partitions that one purge, seek or search works on at a time.
const partitionsAtOnce = 32

// Place is an offset in a partition.
type Place struct {
	Partition int   `json:"partition"`
	Offset    int64 `json:"offset"`
}

// Offsets is a place in each partition that answered.
type Offsets struct {
	Offsets []Place `json:"offsets"`
	Missing []int   `json:"missing_partitions,omitempty"`
}

// Page is a page of a peek.
type Page struct {
	Messages []model.Peeked
	Next     *Place // nil = this is the last one
	Missing  []int  // partitions that it passed over
}

// visitAll visits partitions side by side. It answers those that failed, and why the first did.
func (r *Router) visitAll(ctx context.Context, view *model.TopicView, first, end int, do visitor) (failed []int, why error) {
	t, errs := r.newTour(view), make([]error, end)
	var calls errgroup.Group
	calls.SetLimit(partitionsAtOnce)
	for p := first; p < end; p++ {
		calls.Go(func() error {
			errs[p] = t.visit(ctx, p, do)
			return nil
		})
	}
	_ = calls.Wait()
	for p, err := range errs {
		if err != nil {
			failed = append(failed, p)
		}
	}
	return failed, cmp.Or(errs...)
}

// Peek looks at the unsettled messages of one partition or of all (-1), from a place on. A
// partition that does not answer is an error only where it alone was asked for.
func (r *Router) Peek(ctx context.Context, view *model.TopicView, partition int, from Place, q model.PeekRequest) (page Page, err error) {
	first, end, err := span(view, partition)
	if err != nil {
		return page, err
	}
	t := r.newTour(view)
	q.Bytes = model.PeekBytesMax
	for p := max(first, from.Partition); p < end && page.Next == nil; p++ {
		if q.From = 0; p == from.Partition {
			q.From = from.Offset
		}
		err := t.visit(ctx, p, func(ctx context.Context, b peer.QueueManager, id model.PartitionID) error {
			got, err := b.Peek(ctx, id, q)
			if err != nil {
				return err
			}
			for i := range got.Messages {
				q.Take(&got.Messages[i])
			}
			if page.Messages = append(page.Messages, got.Messages...); got.More {
				page.Next = &Place{p, got.Next}
			}
			return nil
		})
		if err != nil && partition >= 0 {
			return page, err
		}
		if err != nil {
			page.Missing = append(page.Missing, p)
		}
	}
	return page, ctx.Err()
}

// Offsets finds a time in one partition or in all (-1); errors are as with Peek.
func (r *Router) Offsets(ctx context.Context, view *model.TopicView, partition int, at int64) (Offsets, error) {
	found, err := r.places(ctx, view, partition, func(ctx context.Context, b peer.QueueManager, id model.PartitionID) (int64, error) {
		return b.OffsetAt(ctx, id, at)
	})
	if partition < 0 {
		err = ctx.Err()
	}
	return found, err
}

// Seek has one partition or all (-1) deliver from a time on. Each does so by itself:
// model.ErrIncomplete names those that may not have.
func (r *Router) Seek(ctx context.Context, view *model.TopicView, partition int, at int64) (Offsets, error) {
	found, err := r.places(ctx, view, partition, func(ctx context.Context, b peer.QueueManager, id model.PartitionID) (int64, error) {
		return b.Seek(ctx, id, at)
	})
	return found, r.incomplete(view, found.Missing, err)
}

func (r *Router) places(ctx context.Context, view *model.TopicView, partition int, find func(context.Context, peer.QueueManager, model.PartitionID) (int64, error)) (Offsets, error) {
	first, end, err := span(view, partition)
	if err != nil {
		return Offsets{}, err
	}
	all := make([]*Place, end)
	missing, err := r.visitAll(ctx, view, first, end, func(ctx context.Context, b peer.QueueManager, id model.PartitionID) error {
		offset, err := find(ctx, b, id)
		if err == nil {
			all[id.Partition] = &Place{id.Partition, offset}
		}
		return err
	})
	found := Offsets{Offsets: []Place{}, Missing: missing}
	for _, place := range all {
		if place != nil {
			found.Offsets = append(found.Offsets, *place)
		}
	}
	return found, err
}

// Purge empties one partition or all (-1); errors are as with Seek, and come with what is
// known to be done.
func (r *Router) Purge(ctx context.Context, view *model.TopicView, partition int, q model.PurgeRequest) (sum model.Purged, err error) {
	first, end, err := span(view, partition)
	if err != nil {
		return sum, err
	}
	each := make([]model.Purged, end)
	missing, err := r.visitAll(ctx, view, first, end, func(ctx context.Context, b peer.QueueManager, id model.PartitionID) error {
		done, err := b.Purge(ctx, id, q)
		tries := &each[id.Partition]
		tries.Messages += done.Messages
		tries.FreedBytes += done.FreedBytes
		tries.Kept = done.Kept // each try counts them anew
		return err
	})
	for _, done := range each {
		sum.Messages += done.Messages
		sum.FreedBytes += done.FreedBytes
		sum.Kept += done.Kept
	}
	return sum, r.incomplete(view, missing, err)
}

// incomplete is the error of a change that some partitions did not confirm. Of the cause a client
// is told what any refusal would tell it.
func (r *Router) incomplete(view *model.TopicView, missing []int, why error) error {
	if len(missing) == 0 {
		return why
	}
	r.Logger.Warn("partitions did not confirm a purge or seek", "topic", view.Name, "partitions", missing, "err", why)
	refusal, _ := model.RefuseClient(why)
	return fmt.Errorf("%w: repeat it for partitions %v of %q, any others are done (%s)",
		model.ErrIncomplete, missing, view.Name, cmp.Or(refusal.Text, "the log of "+r.Table.node+" says why"))
}
