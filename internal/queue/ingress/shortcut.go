package ingress

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/narad-mq/narad/internal/base/model"
)

// The WAL lets many producers share a sync, at the price of a second sync before a message is visible. On
// a quiet node there is nobody to share with. So a single message that somebody waits for is committed
// straight to its partition, if this node leads it (ACC-6).

// shortcutProducesMax is the most produces in flight at which the node still counts as quiet.
const shortcutProducesMax = 2

// shortcut is the state of that path.
type shortcut struct {
	commits    atomic.Int32 // in flight, including those that their producers gave up on
	closedTill atomic.Int64 // after a failure: the time, as of Ingress.uptime, before which it is not used
}

// mayShortcut reports whether a record may bypass the WAL. The WAL must have no backlog, or the record could
// overtake one that was acknowledged earlier. A partition that is moving has followers to wait for.
func (in *Ingress) mayShortcut(view *model.TopicView, r *record) bool {
	if in.waiting == nil || in.accepting.Load() > shortcutProducesMax || in.shortcut.commits.Load() >= shortcutProducesMax {
		return false
	}
	set := view.SetOf(int(r.partition))
	return view.Copies() == 1 && view.OwnerOf(int(r.partition)) == in.node && (set == nil || set.Settled()) &&
		in.Backlog() == 0 && in.log.Failed() == nil && !in.log.LowOnSpace() && in.uptime() >= in.shortcut.closedTill.Load()
}

// uptime is the monotonic time since Open, in nanoseconds.
func (in *Ingress) uptime() int64 { return int64(in.clock.Now().Sub(in.opened)) }

// tryShortcut commits r without the WAL if it may, and reports whether it did. Otherwise the caller appends
// r to the WAL. If r.tried is set then, the partition may have the record, and the dispatcher searches first.
func (in *Ingress) tryShortcut(ctx context.Context, view *model.TopicView, r *record) (at Position, ok bool) {
	if !in.mayShortcut(view, r) || ctx.Err() != nil {
		return at, false
	}
	at.Partition = int(r.partition)
	leader, node, _, err := in.commits.Placement.Leader(view.Name, at.Partition)
	if err != nil || leader == nil || node != in.node {
		return at, false
	}
	batch := model.Batch{PartitionKey: model.PartitionKey{Topic: view.Name, Partition: at.Partition}, Records: []model.Record{r.Record}}
	batch.Records[0].AcceptedAt = 0 // not acknowledged yet, so the leader may reject it for lack of disk space

	// The commit has its own goroutine, because one on a hung disk never times out by itself.
	attempt, abandon := context.WithCancel(context.Background())
	defer abandon()
	var receipt model.Receipt
	done := make(chan error, 1)
	in.shortcut.commits.Add(1)
	if !in.direct.begin(func() {
		var err error
		receipt, err = leader(attempt, batch)
		in.shortcut.commits.Add(-1)
		done <- err
	}) {
		in.shortcut.commits.Add(-1)
		return at, false
	}
	timer := in.clock.NewTimer(directMax)
	defer timer.Stop()
	select {
	case err = <-done:
	case <-timer.C():
		err = errTooLate
	}
	if err != nil {
		r.tried = !errors.Is(err, model.ErrDiskReserve)
		in.shortcut.closedTill.Store(in.uptime() + int64(directBackoff))
		return at, false
	}
	in.metrics.shortcuts.Inc()
	at.Offset = receipt.At(0).Offset
	return at, true
}

// afterShortcut returns the error of a produce whose WAL append failed with err. If a shortcut was tried
// before, the message may be stored, so the error must not say that nothing was.
func afterShortcut(tried bool, err error) error {
	if err == nil || !tried || errors.Is(err, model.ErrWALFailed) {
		return err
	}
	why := err.Error() // only the text: the error must not match a rejection
	return fmt.Errorf("%w: the partition did not confirm the message, and the WAL rejected it: %s", model.ErrCommitUnknown, why)
}
