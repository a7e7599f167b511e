package ingress

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// A message with an idempotency key may be retried through any node, so no WAL can tell whether it is
// stored; only its partition can. The message therefore goes straight to that partition, is never
// rerouted, and the producer waits. An attempt with an unknown outcome is safe to retry.

// Backoff between attempts.
const (
	keyedPauseMin = 10 * time.Millisecond
	keyedPauseMax = 250 * time.Millisecond
)

// commitWithKeys commits the records that have idempotency keys, and returns the indexes of those without.
// After an error, some of the records with keys may be stored.
func (in *Ingress) commitWithKeys(ctx context.Context, view *model.TopicView, records []record, places []Place) (without []int, err error) {
	var to map[int32][]int
	first := map[model.Source]int{}
	for i := range records {
		r := &records[i]
		if !r.Source.HasKey() {
			without = append(without, i)
			continue
		}
		if same, ok := first[r.Source.Name()]; ok {
			return nil, &MessageError{i, fmt.Errorf("%w: its idempotency key is that of message %d", model.ErrInvalid, same)}
		}
		first[r.Source.Name()] = i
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
func (in *Ingress) commitPinned(ctx context.Context, view *model.TopicView, records []record, to map[int32][]int, places []Place) error {
	ctx, cancel := context.WithTimeout(ctx, commitWaitMax)
	defer cancel()
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(ownerSlotsMax)
	for p, which := range to {
		calls.Go(func() error {
			return in.commitKeyed(ctx, model.PartitionKey{Topic: view.Name, Partition: int(p)}, records, which, places)
		})
	}
	return calls.Wait()
}

// commitKeyed commits records with keys to their partition. It retries until they are known to be stored,
// the error is permanent or ctx ends.
func (in *Ingress) commitKeyed(ctx context.Context, key model.PartitionKey, records []record, which []int, places []Place) error {
	for pause := keyedPauseMin; len(which) > 0; pause = min(2*pause, keyedPauseMax) {
		var recs []model.Record
		for size := 0; len(recs) < len(which); {
			r := records[which[len(recs)]].Record
			if size += peer.CommitSize(&r); len(recs) > 0 && size > peer.CommitBytesMax {
				break
			}
			r.AcceptedAt = 0 // not acknowledged yet, so the leader may reject it for lack of disk space
			recs = append(recs, r)
		}
		offsets, err := in.tryKeyed(ctx, key, recs)
		switch {
		case errors.Is(err, model.ErrIncarnation):
			return model.ErrTopicChanged
		case isPermanent(err):
			return err
		case err != nil:
			if clock.Sleep(ctx, in.clock, pause) {
				continue
			}
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return fmt.Errorf("%w: %s: %w", model.ErrKeyUnsettled, key, err)
			}
			return ctx.Err()
		}
		var left []int
		for n, i := range which[:len(recs)] {
			switch offsets[n] {
			case model.NotStored:
				left = append(left, i)
			case model.OtherStored:
				return &MessageError{i, model.ErrKeyReused}
			default:
				places[i] = Place{Partition: key.Partition, Offset: offsets[n]}
			}
		}
		which = append(left, which[len(recs):]...)
	}
	return nil
}

var errStops = fmt.Errorf("%w: this node commits nothing any more", model.ErrShuttingDown)

// isPermanent reports whether a retry would fail the same way.
func isPermanent(err error) bool {
	for _, final := range []error{
		errStops, model.ErrKeyBusy, model.ErrTopicNotFound, model.ErrTopicChanged, model.ErrInvalid, model.ErrTooLarge, model.ErrDiskReserve,
	} {
		if errors.Is(err, final) {
			return true
		}
	}
	return false
}

// tryKeyed runs storeKeyed but returns when ctx ends, because a commit on a hung disk never times out.
func (in *Ingress) tryKeyed(ctx context.Context, key model.PartitionKey, recs []model.Record) ([]int64, error) {
	to, _, alive, err := in.placement.Owner(key.Topic, key.Partition)
	if err != nil {
		return nil, err
	}
	if to == nil || !alive {
		return nil, model.ErrOwnerDown
	}
	type outcome struct {
		offsets []int64
		err     error
	}
	done := make(chan outcome, 1)
	if !in.direct.begin(func() {
		offsets, err := storeKeyed(ctx, to, key, recs)
		done <- outcome{offsets, err}
	}) {
		return nil, errStops
	}
	select {
	case o := <-done:
		return o.offsets, o.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// storeKeyed commits records and returns their offsets. If the partition reports duplicates, it returns
// the offsets of the records stored earlier instead; see partition.Partition.Find.
func storeKeyed(ctx context.Context, to Owner, key model.PartitionKey, recs []model.Record) ([]int64, error) {
	first, err := to.Commit(ctx, key.Topic, key.Partition, recs)
	offsets, sources := make([]int64, len(recs)), make([]model.Source, len(recs))
	for i := range recs {
		offsets[i], sources[i] = first+int64(i), recs[i].Source
	}
	if errors.Is(err, model.ErrRepeated) {
		return to.Find(ctx, key.Topic, key.Partition, sources, 0)
	}
	return offsets, err
}
