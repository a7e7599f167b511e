package metastore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
)

// Store is the metastore of one node. All methods are safe for concurrent use.
type Store struct {
	*catalog.Catalog
	machine   *catalog.Machine // the only writer of the catalog
	collector *collector
	clock     clock.Clock
	log       *slog.Logger
	self      Options
	started   time.Time
	gate      gate
	putBack   atomic.Bool // see Restored

	raft      *raft.Raft
	logs      *raftboltdb.BoltStore
	guarded   *guardedLog // wraps logs; Raft writes through it
	transport *raftnet.Transport
	elections electionTimers

	term           atomic.Uint64           // term whose barrier passed and record is written; 0 = none
	leading        atomic.Pointer[ledTerm] // the latest term as the leader, even if it has ended
	appliedThrough atomic.Uint64           // committed index with no unapplied command at or before it
	caughtUp       chan struct{}           // closed once the replica was current
	caughtUpOnce   sync.Once
	ownVolume      atomic.Pointer[ownVolume] // see replaced
	elected        chan struct{}             // signaled when term is set

	quit chan struct{} // closed by Close; also stops the state machine
	done chan struct{} // closed when the state machine stopped
	down chan struct{} // closed once Raft is shut down
	background
}

// ledTerm is one term of this node as the leader.
type ledTerm struct {
	term  uint64
	since time.Time
	after raftnet.Leader // the leader that this node followed before
}

// background holds the goroutines of a Store.
type background struct {
	loops    workers.Group // the notifier and the leadership watch
	inflight workers.Group // waits on futures of Raft

	closeOnce, raftOnce sync.Once
	closeErr, raftErr   error
}

// Propose commits a command and returns once the local replica has applied it. On a node that is not the leader it
// writes nothing: a command that was validated here is never forwarded to a later leader. If the state machine
// rejects the command, the error is the command's sentinel (model.ErrTopicExists and so on). model.ErrUnavailable
// alone means that nothing was written. Together with model.ErrOutcomeUnknown it means that the change may still be
// applied.
//
// If some member cannot apply the entry type yet, the command is checked against this replica and then proposed as
// its older fallback entries. A command without a fallback is rejected with model.ErrHeldBack.
func (s *Store) Propose(ctx context.Context, c catalog.Command) error {
	if err := s.Writable(); err != nil {
		return err
	}
	t := catalog.TypeOf(c)
	if t <= newest30 {
		return s.propose(ctx, c)
	}
	held := s.Applies(c)
	if held == nil {
		s.logUse(t)
		return s.propose(ctx, c)
	}
	steps := catalog.Base(c)
	if steps == nil {
		return held
	}
	s.logHeld(t, held)
	if err := s.machine.Check(c); err != nil {
		return err
	}
	return s.proposeBase(ctx, c, steps, held)
}

// propose commits one entry.
func (s *Store) propose(ctx context.Context, c catalog.Command) error {
	b, err := catalog.Encode(c)
	if err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	}
	var future raft.ApplyFuture
	if err := s.await(ctx, func() raft.Future { future = s.raft.Apply(b, enqueueTimeout); return future }); err != nil {
		return err
	}
	out, ok := future.Response().(catalog.Outcome)
	switch {
	case !ok: // only an entry that had already been applied has no outcome
		return nil
	case errors.Is(out.Err, catalog.ErrStopped):
		return unknownOutcome(out.Err)
	}
	return out.Err
}

// Timeouts for waiting on Raft.
const (
	enqueueTimeout = 5 * time.Second // for room in Raft's queue
	configTimeout  = 5 * time.Second // the same, for a change of the configuration
	barrierTimeout = 5 * time.Second // spec: barrier timeout
	cedeTimeout    = 5 * time.Second // for a leadership transfer away from a node whose disk is full
	drainTimeout   = 5 * time.Second // for what is in flight when Raft shuts down
)

// await calls ask and waits for the resulting Raft future or for ctx. Every error matches ErrUnavailable, and also
// ErrOutcomeUnknown unless it is certain that nothing was appended. Variables that ask sets may be read only if await
// returns nil.
func (s *Store) await(ctx context.Context, ask func() raft.Future) error {
	answered := make(chan error, 1)
	if !s.inflight.Go(func() { answered <- ask().Error() }) {
		return fmt.Errorf("%w: %w", model.ErrUnavailable, model.ErrShuttingDown)
	}
	select {
	case err := <-answered:
		return raftError(err)
	case <-s.down:
		return unknownOutcome(model.ErrShuttingDown)
	case <-ctx.Done():
		return unknownOutcome(ctx.Err())
	}
}

func raftError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	}
	return unknownOutcome(err)
}

func unknownOutcome(cause error) error {
	return fmt.Errorf("%w: %w: %w", model.ErrUnavailable, model.ErrOutcomeUnknown, cause)
}

// Done is closed when the node has stopped applying entries, for example after an unknown entry type or a failed disk
// write. The process must then exit with a non-zero status. Err returns the cause.
func (s *Store) Done() <-chan struct{} { return s.done }

// Close stops Raft and closes every file. It is idempotent.
func (s *Store) Close() error {
	s.closeOnce.Do(func() {
		close(s.quit)
		err := s.stopRaft()
		s.loops.Close()
		if s.collector != nil {
			s.self.Registry.Unregister(s.collector)
		}
		s.closeErr = errors.Join(err, s.logs.Close(), s.machine.Close())
	})
	return s.closeErr
}

// stopRaft shuts down whatever startRaft started, and waits for it. Raft never resolves a future that is still queued
// at shutdown, so requests in flight are allowed to finish first. A leader resolves them within one commit, or within
// its lease if it cannot commit.
func (s *Store) stopRaft() error {
	s.raftOnce.Do(func() {
		defer close(s.down)
		switch {
		case s.raft != nil:
			if !clock.Within(s.clock, drainTimeout, s.inflight.Close) {
				s.log.Error("metastore: raft did not finish its pending operations; shutting it down anyway")
			}
			stopped := s.raft.Shutdown()
			s.transport.Disconnect()
			s.raftErr = stopped.Error() // closes the transport too
		case s.transport != nil:
			s.raftErr = s.transport.Close()
		}
	})
	return s.raftErr
}
