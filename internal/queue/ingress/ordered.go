package ingress

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
)

// The WALs of two nodes are dispatched independently, and the dispatcher reroutes and re-appends records. So
// a produce that must keep its order never enters a WAL: it goes straight to its partitions and is
// acknowledged after the commit, which puts any later produce behind it.

var errOrderedPartition = fmt.Errorf("%w: partition cannot be combined with a key here, because the topic keeps the order of each key", model.ErrInvalid)

// ordered reports whether a produce takes the ordered path.
func (in *Ingress) ordered(view *model.TopicView, ms ...Message) bool {
	return view.Ordered() ||
		len(view.Children) > 0 && slices.ContainsFunc(ms, func(m Message) bool { return len(m.Key) > 0 }) && view.KeepsKeyOrder(in.dir.Topic)
}

// leaderAlive reports whether partition p has a leader that membership considers alive.
func (in *Ingress) leaderAlive(view *model.TopicView, p int) bool {
	leader, _, alive, err := in.commits.Placement.Leader(view.Name, p)
	return err == nil && leader != nil && alive
}

// commitInOrder commits each partition's records in the order of the batch. After an error, each partition
// has stored a prefix of its records, which may be empty.
func (in *Ingress) commitInOrder(ctx context.Context, view *model.TopicView, records []record, places []Position) error {
	to := map[int32][]int{}
	for i := range records {
		p := records[i].partition
		if !inSync(view, view.SetOf(int(p))) {
			return fmt.Errorf("%w: partition %d of %q needs %d in-sync replicas", model.ErrNotEnoughReplicas, p, view.Name, view.MinCopies())
		}
		to[p] = append(to[p], i)
	}
	keyed, err := countIdempotencyKeys(records)
	if err != nil {
		return err
	}
	client, placement := in.commits, &watchedPlacement{Placement: in.commits.Placement}
	client.Placement = placement
	limited, cancel := context.WithTimeout(ctx, commitWaitMax)
	defer cancel()
	calls, limited := errgroup.WithContext(limited)
	calls.SetLimit(ownerSlotsMax)
	for p, which := range to {
		calls.Go(func() error {
			key := model.PartitionKey{Topic: view.Name, Partition: int(p)}
			for len(which) > 0 {
				n := sameKind(records, which)
				if err := commitPartition(limited, client, key, records, which[:n], places); err != nil {
					return err
				}
				which = which[n:]
			}
			return nil
		})
	}
	switch err := calls.Wait(); {
	case !errors.Is(err, model.ErrKeyUnsettled) || keyed == len(records):
		return err
	case !placement.found.Load():
		return fmt.Errorf("%w: nothing was stored, because %q keeps the order of each key and cannot use another partition", model.ErrOwnerDown, view.Name)
	}
	return errTooLate
}

// sameKind counts the leading records of which that all have an idempotency key, or all have none. One commit
// cannot carry both kinds.
func sameKind(records []record, which []int) int {
	n := 1
	for n < len(which) && records[which[n]].DedupID.HasKey() == records[which[0]].DedupID.HasKey() {
		n++
	}
	return n
}

// watchedPlacement notes whether any attempt found a leader. If none did, nothing was sent.
type watchedPlacement struct {
	commit.Placement
	found atomic.Bool
}

func (w *watchedPlacement) Leader(topic string, partition int) (commit.Leader, string, bool, error) {
	leader, node, alive, err := w.Placement.Leader(topic, partition)
	if err == nil && leader != nil && alive {
		w.found.Store(true)
	}
	return leader, node, alive, err
}
