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
	machine   *catalog.Machine // alone changes the catalog
	collector *collector
	clock     clock.Clock
	log       *slog.Logger
	self      Options
	started   time.Time
	gate      gate
	putBack   atomic.Bool // see PutBack

	raft      *raft.Raft
	logs      *raftboltdb.BoltStore
	kept      *keptLog // logs, as Raft writes to them
	transport *raftnet.Transport
	elections electionTimers

	term         atomic.Uint64           // term whose barrier passed and record is written; 0 = none
	leading      atomic.Pointer[ledTerm] // the newest one, over or not
	quiet        atomic.Uint64           // committed index with no command between it and what is stored
	caughtUp     chan struct{}           // closed once the replica was current
	caughtUpOnce sync.Once
	ownVolume    atomic.Pointer[ownVolume] // see replaced
	elected      chan struct{}             // holds one once term was set

	quit chan struct{} // closed by Close; the state machine's too
	done chan struct{} // closed when the state machine stopped
	down chan struct{} // closed once Raft is shut down
	background
}

// ledTerm is one term of this node as the leader.
type ledTerm struct {
	term  uint64
	since time.Time
	after raftnet.Leader // whom this node followed until then
}

// background holds the goroutines of a Store.
type background struct {
	loops    workers.Group // the notifier and the leadership watch
	inflight workers.Group // waits on futures of Raft

	closeOnce, raftOnce sync.Once
	closeErr, raftErr   error
}

// Propose commits a command on this node, as the leader, and returns once its replica
// shows it. On any other node nothing is written: what was checked here is never handed to a
// leader that came later. A refusal of the state machine is the command's sentinel
// (model.ErrTopicExists and so on). ErrUnavailable alone means nothing was written; together
// with ErrOutcomeUnknown the change may still be applied.
//
// An entry type that some member does not apply yet is proposed as the older entries it falls
// back to, after the same checks on this replica; one without older entries is refused with
// ErrHeldBack.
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
	case !ok: // only an entry that was held already has no outcome
		return nil
	case errors.Is(out.Err, catalog.ErrStopped):
		return unknownOutcome(out.Err)
	}
	return out.Err
}

// Bounds of waiting for Raft.
const (
	enqueueTimeout = 5 * time.Second // for room in Raft's queue
	configTimeout  = 5 * time.Second // the same, for a change of the configuration
	barrierTimeout = 5 * time.Second // spec: barrier timeout
	cedeTimeout    = 5 * time.Second // for another voter to lead instead of one whose disk is full
	drainTimeout   = 5 * time.Second // for what is in flight when Raft shuts down
)

// await asks Raft for something and waits for its answer, or for ctx. Errors are
// ErrUnavailable, with ErrOutcomeUnknown unless nothing was appended for certain.
// What ask stores may be read only after nil.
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

// Done is closed when the node stopped applying entries (an entry type it does not
// know, a write its disk refuses): the process must exit non-zero. Err says why.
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

// stopRaft shuts down whatever startRaft got to start, and waits for it. Raft never
// answers a future that its queues still hold when it shuts down, so what is in
// flight is let through first: a leader answers it within a commit, or within its
// lease once it cannot.
func (s *Store) stopRaft() error {
	s.raftOnce.Do(func() {
		defer close(s.down)
		switch {
		case s.raft != nil:
			if !clock.Within(s.clock, drainTimeout, s.inflight.Close) {
				s.log.Error("metastore: raft did not answer what was in flight; shutting it down all the same")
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
