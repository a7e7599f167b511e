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

// PageCursor is an offset in a partition.
type PageCursor struct {
	Partition int   `json:"partition"`
	Offset    int64 `json:"offset"`
}

// Offsets holds an offset for each partition that responded.
type Offsets struct {
	Offsets []PageCursor `json:"offsets"`
	Missing []int        `json:"missing_partitions,omitempty"`
}

// Page is a page of a peek.
type Page struct {
	Messages []model.Peeked
	Next     *PageCursor // nil = this is the last page
	Missing  []int       // partitions that were skipped because they failed
}

// visitAll runs do on the partitions from first up to end, concurrently. It returns the partitions that
// failed and the error of the first.
func (r *Router) visitAll(ctx context.Context, view *model.TopicView, first, end int, do visitor) (failed []int, why error) {
	t, errs := r.newTopicRequest(view), make([]error, end)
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

// Peek returns a page of the unsettled messages of one partition or of all (-1), starting at from.
// A partition that does not respond causes an error only if it is the single partition requested.
func (r *Router) Peek(ctx context.Context, view *model.TopicView, partition int, from PageCursor, q model.PeekRequest) (page Page, err error) {
	first, end, err := span(view, partition)
	if err != nil {
		return page, err
	}
	t := r.newTopicRequest(view)
	q.Bytes = model.PeekBytesMax
	for p := max(first, from.Partition); p < end && page.Next == nil; p++ {
		if q.From = 0; p == from.Partition {
			q.From = from.Offset
		}
		err := t.visit(ctx, p, func(ctx context.Context, b peer.QueueManager, id model.PartitionID) error {
			got, err := b.Peek(ctx, id, q)
			if err != nil || q.Delayed && !got.Delayed { // a leader of an older release has no delayed messages
				return err
			}
			for i := range got.Messages {
				q.Take(&got.Messages[i])
			}
			if page.Messages = append(page.Messages, got.Messages...); got.More {
				page.Next = &PageCursor{p, got.Next}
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

// Offsets looks up the offset for a time in one partition or in all (-1). Errors are as for Peek.
func (r *Router) Offsets(ctx context.Context, view *model.TopicView, partition int, at int64) (Offsets, error) {
	found, err := r.places(ctx, view, partition, func(ctx context.Context, b peer.QueueManager, id model.PartitionID) (int64, error) {
		return b.OffsetAt(ctx, id, at)
	})
	if partition < 0 {
		err = ctx.Err()
	}
	return found, err
}

// Seek makes one partition or all (-1) deliver from the given time on. Each partition seeks
// independently, and model.ErrIncomplete names those that may not have done so.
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
	all := make([]*PageCursor, end)
	missing, err := r.visitAll(ctx, view, first, end, func(ctx context.Context, b peer.QueueManager, id model.PartitionID) error {
		offset, err := find(ctx, b, id)
		if err == nil {
			all[id.Partition] = &PageCursor{id.Partition, offset}
		}
		return err
	})
	found := Offsets{Offsets: []PageCursor{}, Missing: missing}
	for _, place := range all {
		if place != nil {
			found.Offsets = append(found.Offsets, *place)
		}
	}
	return found, err
}

// Purge empties one partition or all (-1). Errors are as for Seek. Even with an error, sum holds
// what is known to be purged.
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
		tries.Kept = done.Kept // each attempt counts these from zero
		return err
	})
	for _, done := range each {
		sum.Messages += done.Messages
		sum.FreedBytes += done.FreedBytes
		sum.Kept += done.Kept
	}
	return sum, r.incomplete(view, missing, err)
}

// incomplete builds the error for a change that some partitions did not confirm. It reveals only as much
// of the cause as any API error would.
func (r *Router) incomplete(view *model.TopicView, missing []int, why error) error {
	if len(missing) == 0 {
		return why
	}
	r.Logger.Warn("partitions did not confirm a purge or seek", "topic", view.Name, "partitions", missing, "err", why)
	refusal, _ := model.RefuseClient(why)
	return fmt.Errorf("%w: repeat it for partitions %v of %q, any others are done (%s)",
		model.ErrIncomplete, missing, view.Name, cmp.Or(refusal.Text, "the log of "+r.Table.node+" says why"))
}
