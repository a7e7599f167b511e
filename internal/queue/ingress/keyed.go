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

// A message with an idempotency key may come again through any node, so no WAL can tell whether it is
// stored: only the partition that the key leads to. The message goes there and nowhere else, and the
// producer waits. That nobody knows what became of a try does no harm here; it is made again.

// Pauses between the tries.
const (
	keyedPauseMin = 10 * time.Millisecond
	keyedPauseMax = 250 * time.Millisecond
)

// commitWithKeys commits the records that have idempotency keys, and answers which have none. After an
// error some of the others may be stored.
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

// commitPinned commits records that may go to no other partition; to has their indexes by partition.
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

// commitKeyed commits records with keys to their partition, again until it is known that they are
// stored.
func (in *Ingress) commitKeyed(ctx context.Context, key model.PartitionKey, records []record, which []int, places []Place) error {
	for pause := keyedPauseMin; len(which) > 0; pause = min(2*pause, keyedPauseMax) {
		var recs []model.Record
		for size := 0; len(recs) < len(which); {
			r := records[which[len(recs)]].Record
			if size += peer.CommitSize(&r); len(recs) > 0 && size > peer.CommitBytesMax {
				break
			}
			r.AcceptedAt = 0 // nobody was promised anything: an owner may refuse it for want of room
			recs = append(recs, r)
		}
		offsets, err := in.tryKeyed(ctx, key, recs)
		switch {
		case errors.Is(err, model.ErrIncarnation):
			return model.ErrTopicChanged
		case isSettled(err):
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

// isSettled reports whether another try would end the same way.
func isSettled(err error) bool {
	for _, final := range []error{
		errStops, model.ErrKeyBusy, model.ErrTopicNotFound, model.ErrTopicChanged, model.ErrInvalid, model.ErrTooLarge, model.ErrDiskReserve,
	} {
		if errors.Is(err, final) {
			return true
		}
	}
	return false
}

// tryKeyed is storeKeyed that ends with ctx: a disk that hangs has no time limit.
func (in *Ingress) tryKeyed(ctx context.Context, key model.PartitionKey, recs []model.Record) ([]int64, error) {
	to, _, alive, err := in.where.Owner(key.Topic, key.Partition)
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

// storeKeyed has records stored, or else answers where those are that were stored before, see
// partition.Partition.Find.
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
