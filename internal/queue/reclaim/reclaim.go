// Package reclaim is the only code that removes a topic's directory. Other packages only quarantine a
// directory by renaming it, although retention removes old segments of a live topic. A directory is
// removed only when all of these conditions hold:
//
//   - Its incarnation marker names the incarnation that is to be removed.
//   - The Raft leader confirmed, after a barrier, that this incarnation is deleted, and the local
//     metadata has no topic of any name with that incarnation.
//   - It was renamed to its stale name, topics/<topic>.stale-<id>[.<ns>], so nothing serves it or
//     creates files in it.
//
// For a live topic, the package removes partition replicas that this node should no longer hold (RS-11).
// The Raft leader must confirm, after a barrier, that the replica set does not name this node.
//
// A directory is kept and counted if it has no marker, has a different marker, or its deletion could not
// be confirmed. The marker is removed last, after everything else is durably gone. So a crash in the
// middle leaves a directory that still names its incarnation, and the next sweep finishes the removal.
package reclaim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/telemetry"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// Confirmer asks the Raft leader whether an incarnation is deleted. Only metastore.Gone allows a removal.
type Confirmer interface {
	ConfirmGone(ctx context.Context, name string, id model.Incarnation) (metastore.Confirmation, error)
}

// Retirer takes a topic incarnation out of service: it closes its logs, drops its
// consumer state, and renames its directory to the stale name, which it returns. It
// touches only a directory whose marker is id, and returns "" when there is none.
type Retirer interface {
	Retire(name string, id model.Incarnation) (stalePath string, err error)
}

// Copies looks up and retires the partition replicas on this node.
type Copies interface {
	// Assignment returns a partition's assignment as the Raft leader has it after a barrier.
	Assignment(ctx context.Context, topic string, p int) (model.Assignment, error)
	// RetireReplica closes this node's replica of a partition, renames its directory and returns the new
	// path. It returns "" if there is no replica, or if the local metadata says that the replica belongs
	// here.
	RetireReplica(topic string, id model.Incarnation, p int, confirmed uint64) (left string, err error)
}

// Directory is the local metadata. An incarnation that is still listed there is kept without asking
// the Raft leader.
type Directory interface {
	Topic(name string) (*model.TopicView, bool)
	Range(func(*model.TopicView) bool)
}

// Bounds of the work in the background.
const (
	queueMax   = 1024 // queued purges; a sweep finds any beyond this
	sweepMax   = 1024 // directories that one sweep removes; the next sweep continues
	retryFirst = time.Second
	retryMax   = 30 * time.Second
	sweepEvery = 30 * time.Second // while topics change (DEL-2)

	purgeWait    = 5 * time.Second // for the local metadata to show the deletion
	metadataPoll = 50 * time.Millisecond
	closeMax     = 5 * time.Second // for the file operation in progress
	warnEvery    = time.Minute     // per topic or kind
)

// Options configures a Reclaimer.
type Options struct {
	FS        disk.FS
	DataDir   string
	Topics    Directory
	Confirmer Confirmer
	Retirer   Retirer
	Copies    Copies
	Node      string // this node's member id
	Clock     clock.Clock
	Logger    *slog.Logger
	Registry  prometheus.Registerer // nil = unregistered
}

// Reclaimer removes data whose deletion is confirmed. It has one background goroutine, which sleeps
// without a timer while no topic changes and nothing is left to do.
type Reclaimer struct {
	fs        disk.FS
	root      string // <data>/topics
	topics    Directory
	confirmer Confirmer
	retirer   Retirer
	copies    Copies
	node      string
	clock     clock.Clock
	log       *slog.Logger
	limiter   *telemetry.Limiter
	inventory *inventory

	work      chan struct{} // capacity 1: the work lock, held by the running purge or sweep
	leaderErr error         // why the Raft leader could not be asked in this purge or sweep; guarded by work

	queue    chan deletion
	sweepC   chan struct{} // capacity 1: a sweep is wanted at once
	changedC chan struct{} // capacity 1: a topic changed
	stop     context.CancelFunc
	done     chan struct{}
}

type deletion struct {
	name string
	id   model.Incarnation
}

// New starts a reclaimer. It does nothing until it is told of a deletion or asked
// to sweep.
func New(o Options) (*Reclaimer, error) {
	r := &Reclaimer{
		fs: o.FS, root: datadir.TopicsDir(o.DataDir), topics: o.Topics, confirmer: o.Confirmer, retirer: o.Retirer, copies: o.Copies, node: o.Node,
		clock: o.Clock, log: o.Logger, limiter: telemetry.NewLimiter(o.Clock, warnEvery), inventory: newInventory(),
		work:  make(chan struct{}, 1),
		queue: make(chan deletion, queueMax), sweepC: make(chan struct{}, 1), changedC: make(chan struct{}, 1), done: make(chan struct{}),
	}
	if o.Registry != nil {
		if err := o.Registry.Register(r.inventory); err != nil {
			return nil, err
		}
	}
	ctx, stop := context.WithCancel(context.Background())
	r.stop = stop
	go r.run(ctx)
	return r, nil
}

// Deleted queues the purge of an incarnation whose deletion has committed. It never blocks: if the queue
// is full, a sweep finds the directory.
func (r *Reclaimer) Deleted(name string, id model.Incarnation) {
	select {
	case r.queue <- deletion{name, id}:
	default:
		r.SweepSoon()
	}
}

// SweepSoon asks for a sweep in the background.
func (r *Reclaimer) SweepSoon() {
	workers.Wake(r.sweepC)
}

// TopicChanged is for the metastore's subscription. A delete or recreate whose purge this
// node missed is found by a sweep that follows within 30 s. It never blocks.
func (r *Reclaimer) TopicChanged(string, *model.TopicView) {
	workers.Wake(r.changedC)
}

// Close stops the goroutine, even in the middle of a removal, and waits for it unless the disk hangs. It
// is idempotent.
func (r *Reclaimer) Close() error {
	r.stop()
	clock.Within(r.clock, closeMax, func() { <-r.done })
	return nil
}

// run purges and sweeps until ctx ends. After a failure it schedules a sweep, with a backoff that doubles
// while failures continue.
func (r *Reclaimer) run(ctx context.Context) {
	defer close(r.done)
	var backoff clock.Backoff
	var due time.Time // of the timer; zero = it is not armed
	timer := clock.Stopped(r.clock)
	defer timer.Stop()
	arm := func(d time.Duration) {
		if at := r.clock.Now().Add(d); due.IsZero() || at.Before(due) {
			due = at
			timer.ResetAt(at)
		}
	}
	for {
		var err error
		select {
		case <-ctx.Done():
			return
		case <-r.changedC:
			arm(sweepEvery)
			continue
		case d := <-r.queue:
			err = r.purgeNow(ctx, d.name, d.id)
		case <-r.sweepC:
			_, err = r.Sweep(ctx)
		case <-timer.C():
			due = time.Time{}
			_, err = r.Sweep(ctx)
		}
		switch {
		case err == nil || keptForGood(err):
			backoff.Reset()
		case ctx.Err() == nil:
			arm(backoff.Next(retryFirst, retryMax))
		}
	}
}

// acquire takes the work lock. It returns the context's error if ctx ends first.
func (r *Reclaimer) acquire(ctx context.Context) error {
	select {
	case r.work <- struct{}{}:
		r.leaderErr = nil
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (r *Reclaimer) release() { <-r.work }

var (
	// ErrKept means that the data was kept because it is not known to belong to a deleted incarnation.
	ErrKept = errors.New("topic data kept")
	// ErrUnconfirmed accompanies ErrKept when the Raft leader gave no definite response. A later attempt
	// may remove the data.
	ErrUnconfirmed = fmt.Errorf("%w: not confirmed", model.ErrUnavailable)
)

// keptForGood reports whether err is a decision to keep the data, which a retry would not change, rather
// than a failure.
func keptForGood(err error) bool {
	return (errors.Is(err, ErrKept) || errors.Is(err, model.ErrCorrupt)) && !errors.Is(err, ErrUnconfirmed)
}

// purge confirms the deletion of an incarnation, then retires and removes its directory. It reports
// whether there was anything to remove. Caller holds the work lock.
func (r *Reclaimer) purge(ctx context.Context, name string, id model.Incarnation, reason string) (removed bool, err error) {
	if err := r.confirm(ctx, name, id); err != nil {
		return false, err
	}
	stale, err := r.retirer.Retire(name, id)
	if errors.Is(err, model.ErrFormatVersion) {
		return false, r.keepOtherFormat(path.Join(r.root, name), err)
	}
	if err != nil {
		return false, fmt.Errorf("retire %s of incarnation %s: %w", name, id, err)
	}
	if stale == "" { // an earlier attempt may have renamed it and then stopped
		stale = datadir.StaleDir(path.Join(r.root, name), id)
	}
	return r.removeStale(ctx, stale, name, id, reason)
}

// confirm returns nil only if the Raft leader says that the incarnation is deleted and no local topic of
// any name has it.
//
// After one failed request, the rest of the sweep does not ask again, because an unreachable leader costs
// seconds each time.
func (r *Reclaimer) confirm(ctx context.Context, name string, id model.Incarnation) error {
	if r.leaderErr != nil {
		return r.leaderErr
	}
	answer, err := r.confirmer.ConfirmGone(ctx, name, id)
	if err != nil {
		r.leaderErr = fmt.Errorf("%w, %w: the leader cannot be asked: %w", ErrKept, ErrUnconfirmed, err)
		r.limiter.Warn(r.log, "confirm/"+name, "leader confirm: the topic's data is kept for now", "topic", name, "topic_id", id, "err", err)
		return fmt.Errorf("%w, %w: %q of incarnation %s: %w", ErrKept, ErrUnconfirmed, name, id, err)
	}
	if answer != metastore.Gone {
		if answer == metastore.Unknown {
			return fmt.Errorf("%w, %w: %q of incarnation %s", ErrKept, ErrUnconfirmed, name, id)
		}
		return fmt.Errorf("%w: the leader says %q of incarnation %s is %s", ErrKept, name, id, answer)
	}
	owner := ""
	r.topics.Range(func(v *model.TopicView) bool {
		if v.ID == id {
			owner = v.Name
		}
		return owner == ""
	})
	if owner != "" {
		return fmt.Errorf("%w: incarnation %s, asked for as %q, is the live topic %q", ErrKept, id, name, owner)
	}
	return nil
}
