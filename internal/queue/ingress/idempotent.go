package ingress

import (
	"context"
	"errors"
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
)

// A message with an idempotency key may be retried through any node, so no WAL can tell whether it is
// stored; only its partition can. The message therefore goes straight to that partition, is never
// rerouted, and the producer waits. An attempt with an unknown outcome is safe to retry.

// commitWithKeys commits the records that have idempotency keys, and returns the indexes of those without.
// After an error, some of the records with keys may be stored.
func (in *Ingress) commitWithKeys(ctx context.Context, view *model.TopicView, records []record, places []Position) (without []int, err error) {
	var to map[int32][]int
	first := map[model.DedupID]int{}
	for i := range records {
		r := &records[i]
		if !r.DedupID.HasKey() {
			without = append(without, i)
			continue
		}
		if same, ok := first[r.DedupID.Name()]; ok {
			return nil, &MessageError{i, fmt.Errorf("%w: it has the same idempotency key as message %d", model.ErrInvalid, same)}
		}
		first[r.DedupID.Name()] = i
		if to == nil {
			to = map[int32][]int{}
		}
		to[r.partition] = append(to[r.partition], i)
	}
	if to == nil {
		return without, nil
	}
	return without, in.commitPinned(ctx, view, records, to, places)
}

// commitPinned commits records that must not be rerouted. to lists their indexes by partition.
func (in *Ingress) commitPinned(ctx context.Context, view *model.TopicView, records []record, to map[int32][]int, places []Position) error {
	ctx, cancel := context.WithTimeout(ctx, commitWaitMax)
	defer cancel()
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(ownerSlotsMax)
	for p, which := range to {
		calls.Go(func() error {
			return in.commitPartition(ctx, model.PartitionKey{Topic: view.Name, Partition: int(p)}, records, which, places)
		})
	}
	return calls.Wait()
}

// commitPartition commits the records whose indexes are in which to one partition. It retries until they are
// known to be stored, the error is permanent or ctx ends.
func (in *Ingress) commitPartition(ctx context.Context, key model.PartitionKey, records []record, which []int, places []Position) error {
	recs := make([]model.Record, len(which))
	for n, i := range which {
		recs[n] = records[i].Record
		recs[n].AcceptedAt = 0 // not acknowledged yet, so the leader may reject it for lack of disk space
	}
	receipt, err := in.commits.Commit(ctx, model.Batch{PartitionKey: key, Records: recs})
	switch {
	case errors.Is(err, model.ErrIncarnation):
		return model.ErrTopicChanged
	case err != nil && commit.Classify(err) == commit.Permanent:
		return err
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("%w: %s: %w", model.ErrKeyUnsettled, key, err)
	case err != nil:
		return ctx.Err()
	case receipt.Conflict() >= 0:
		return &MessageError{which[receipt.Conflict()], model.ErrKeyReused}
	}
	for n, i := range which {
		places[i] = Position{Partition: key.Partition, Offset: receipt.At(n).Offset}
	}
	return nil
}
