package ingress

import (
	"context"
	"errors"
	"fmt"
	"slices"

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
	if _, err := countIdempotencyKeys(records); err != nil {
		return nil, err
	}
	var to map[int32][]int
	for i := range records {
		r := &records[i]
		if !r.DedupID.HasKey() {
			without = append(without, i)
			continue
		}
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

// countIdempotencyKeys counts the records that have idempotency keys. It rejects a key that occurs twice, unless
// the later record asks for the first's response.
func countIdempotencyKeys(records []record) (n int, err error) {
	var first map[model.DedupID]int
	for i := range records {
		id := records[i].DedupID
		if !id.HasKey() {
			continue
		}
		if n++; first == nil {
			first = make(map[model.DedupID]int, len(records)-i)
		}
		if same, ok := first[id.Name()]; ok && !records[i].asFirst {
			return 0, &MessageError{i, fmt.Errorf("%w: it has the same idempotency key as message %d", model.ErrInvalid, same)}
		}
		first[id.Name()] = i
	}
	return n, nil
}

// commitPinned commits records that must not be rerouted. to lists their indexes by partition.
func (in *Ingress) commitPinned(ctx context.Context, view *model.TopicView, records []record, to map[int32][]int, places []Position) error {
	ctx, cancel := context.WithTimeout(ctx, commitWaitMax)
	defer cancel()
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(ownerSlotsMax)
	for p, which := range to {
		calls.Go(func() error {
			return commitPartition(ctx, in.commits, model.PartitionKey{Topic: view.Name, Partition: int(p)}, records, which, places)
		})
	}
	return calls.Wait()
}

// commitPartition commits the records whose indexes are in which to one partition. It retries until they are
// known to be stored, the error is permanent or ctx ends.
func commitPartition(ctx context.Context, client commit.Client, key model.PartitionKey, records []record, which []int, places []Position) error {
	if slices.ContainsFunc(which, func(i int) bool { return records[i].asFirst }) {
		return commitAsFirst(ctx, client, key, records, which, places)
	}
	_, err := commitRecords(ctx, client, key, records, which, places)
	return err
}

// commitAsFirst is commitPartition for records of which some have Message.AsFirst. Those that conflict with a
// stored message are sent again with an id that matches any message of their key.
func commitAsFirst(ctx context.Context, client commit.Client, key model.PartitionKey, records []record, which []int, places []Position) error {
	first, repeats := map[model.DedupID]int{}, map[int]int{}
	var distinct []int
	for _, i := range which {
		if same, ok := first[records[i].DedupID.Name()]; ok {
			repeats[i] = same
			continue
		}
		first[records[i].DedupID.Name()], distinct = i, append(distinct, i)
	}
	receipt, err := commitRecords(ctx, client, key, records, distinct, places)
	for errors.Is(err, model.ErrKeyReused) { // each round changes the id of a record, or returns
		for n, result := range receipt.Results {
			r := &records[distinct[n]]
			if result.Outcome != model.Conflict {
				continue
			}
			if !r.asFirst || r.DedupID == r.DedupID.AnyMessage() {
				return &MessageError{distinct[n], model.ErrKeyReused}
			}
			r.DedupID = r.DedupID.AnyMessage()
		}
		receipt, err = commitRecords(ctx, client, key, records, distinct, places)
	}
	for i, same := range repeats {
		records[i].Record, places[i] = records[same].Record, places[same]
	}
	return err
}

func commitRecords(ctx context.Context, client commit.Client, key model.PartitionKey, records []record, which []int, places []Position) (model.Receipt, error) {
	recs := make([]model.Record, len(which))
	for n, i := range which {
		recs[n] = records[i].Record
		recs[n].AcceptedAt = 0 // not acknowledged yet, so the leader may reject it for lack of disk space
	}
	receipt, err := client.Commit(ctx, model.Batch{PartitionKey: key, Records: recs})
	switch {
	case errors.Is(err, model.ErrIncarnation):
		return receipt, model.ErrTopicChanged
	case err != nil && commit.Classify(err) == commit.Permanent:
		return receipt, err
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return receipt, fmt.Errorf("%w: %s: %w", model.ErrKeyUnsettled, key, err)
	case err != nil:
		return receipt, ctx.Err()
	case receipt.Conflict() >= 0 && receipt.At(receipt.Conflict()).Offset == model.KeyCancelled:
		return receipt, &MessageError{which[receipt.Conflict()], model.ErrCancelled}
	case receipt.Conflict() >= 0:
		return receipt, &MessageError{which[receipt.Conflict()], model.ErrKeyReused}
	}
	for n, i := range which {
		places[i] = Position{Partition: key.Partition, Offset: receipt.At(n).Offset}
		if id := receipt.At(n).FirstID; !id.IsZero() {
			records[i].Attrs = records[i].Attrs.WithID(id) // for reportKeyedIDs
		}
	}
	return receipt, nil
}
