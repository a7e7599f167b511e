package metastore

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/model"
)

// currentPoll is how often a node that never was current asks itself whether it is.
const currentPoll = 50 * time.Millisecond

// applyWaitMax is how long a question to the leader waits for this replica to apply what it was told of.
const applyWaitMax = time.Second

// quietScanMax bounds the log entries AppliedCaughtUp looks at in one call. What it
// has looked at is remembered, so a longer run is passed in several calls.
const quietScanMax = 4096

// ErrNotCurrent: this replica is not known to be current.
var ErrNotCurrent = fmt.Errorf("%w: this replica is not known to be current", model.ErrUnavailable)

// LeaderReader reads the leader's state behind its barrier. leader is the Raft
// server id. Any error means that the leader could not be asked.
type LeaderReader interface {
	// Topic is the leader's LeaderTopic.
	Topic(ctx context.Context, leader, name string) (t model.Topic, exists bool, err error)
}

// AppliedCaughtUp is nil when this node has a leader, has heard from it in the last
// 5 s, and its state machine holds everything the node knows to be committed. It
// does not make a new leader's state an authority: only Barrier does.
func (s *Store) AppliedCaughtUp() error {
	committed, err := s.knownCommitted()
	if err != nil {
		return err
	}
	return s.holds(committed)
}

// knownCommitted is the newest index that a leader has lately told this node of.
func (s *Store) knownCommitted() (uint64, error) {
	if err := s.Err(); err != nil {
		return 0, err
	}
	leader, _ := s.Leader()
	committed := s.transport.LeaderCommit()
	switch {
	case leader == "":
		return 0, fmt.Errorf("%w: no raft leader known", ErrNotCurrent)
	case s.IsLeader():
		committed = s.raft.CommitIndex()
	default:
		last := s.raft.LastContact()
		if since := s.clock.Now().Sub(last); last.IsZero() || since > contactMax {
			return 0, fmt.Errorf("%w: last raft leader contact %s ago", ErrNotCurrent, since.Round(time.Millisecond))
		}
	}
	if committed == 0 {
		return 0, fmt.Errorf("%w: no commit index heard yet", ErrNotCurrent)
	}
	return committed, nil
}

// becomeCurrent is AppliedCaughtUp as of the call, with a moment to apply what has just arrived: while
// the metadata changes, a sound follower is an entry behind much of the time.
func (s *Store) becomeCurrent(ctx context.Context) error {
	committed, err := s.knownCommitted()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, applyWaitMax)
	defer cancel()
	if s.ReachTold(ctx) == nil {
		return nil
	}
	return s.holds(committed)
}

// holds is nil when the state machine has the effects of every entry up to a committed index:
// no command lies between what it has stored and the index.
func (s *Store) holds(index uint64) error {
	applied := s.machine.Applied()
	if max(applied, s.quiet.Load()) >= index {
		return nil
	}
	// Entries up to Raft's own commit index are the committed ones; beyond it the
	// log may still hold what a dead leader left.
	if local := s.raft.CommitIndex(); local < index {
		return fmt.Errorf("%w: committed up to %d here, the leader up to %d", ErrNotCurrent, local, index)
	}
	first, err := s.logs.FirstIndex()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotCurrent, err)
	}
	// What is no longer in the log is in a snapshot that was taken of this database
	// or restored over it, so only its commands past applied count.
	from := max(applied+1, s.quiet.Load()+1)
	if first == 0 {
		from = max(from, s.snapshotIndex()+1)
	} else {
		from = max(from, first)
	}
	for i := from; i <= index; i++ {
		if i-from >= quietScanMax {
			return fmt.Errorf("%w: at index %d of %d, still looking", ErrNotCurrent, i, index)
		}
		var l raft.Log
		if err := s.logs.GetLog(i, &l); err != nil {
			return fmt.Errorf("%w: entry %d of %d is not here: %w", ErrNotCurrent, i, index, err)
		}
		if l.Type == raft.LogCommand {
			if i <= s.machine.Applied() {
				continue // applied since
			}
			return fmt.Errorf("%w: index %d of %d is not applied yet", ErrNotCurrent, i, index)
		}
		s.quiet.Store(i)
	}
	return nil
}

// snapshotIndex is Raft's newest snapshot, a figure it publishes in its statistics
// only.
func (s *Store) snapshotIndex() uint64 {
	n, err := strconv.ParseUint(s.raft.Stats()["last_snapshot_index"], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// awaitCurrent waits until the replica is current for the first time since the start, and
// opens the ownership reads for good.
func (s *Store) awaitCurrent() {
	timer := s.clock.NewTimer(currentPoll)
	defer timer.Stop()
	for {
		// In this order: one that has just been elected must not pass for a follower.
		if s.AppliedCaughtUp() == nil && !s.IsLeader() && s.CheckOwnVolume() == nil &&
			s.complete() && !s.Cluster().IsZero() && s.checkCluster() == nil {
			s.caughtUpOnce.Do(func() { close(s.caughtUp) })
		}
		select {
		case <-s.caughtUp: // by the line above, or by a barrier as the leader
			return
		case <-timer.C():
			timer.Reset(currentPoll)
		case <-s.machine.Stopped():
			return
		case <-s.quit:
			return
		}
	}
}

// Assignment is where a partition is, as this replica knows it. ErrUnavailable
// until the replica was current once since the start: a restored one shows the past.
func (s *Store) Assignment(topic string, p int) (model.Assignment, error) {
	if !s.CaughtUp() {
		return model.Assignment{}, fmt.Errorf("%w: replica has not caught up with the leader since start", model.ErrUnavailable)
	}
	v, ok := s.Topic(topic)
	switch {
	case !ok:
		return model.Assignment{}, model.ErrTopicNotFound
	case p < 0 || p >= len(v.Owners):
		return model.Assignment{}, fmt.Errorf("%w: partition %d of %q, want 0 to %d", model.ErrInvalid, p, topic, len(v.Owners)-1)
	}
	a := model.Assignment{Topic: v.Name, Partition: p, Owner: v.Owners[p], Set: v.SetOf(p)}
	if v.Targets != nil {
		a.Target = v.Targets[p]
	}
	return a, nil
}

// Confirmation is the leader's answer on whether something still exists.
type Confirmation uint8

// The answers of ConfirmGone and ConfirmLink. Only Gone allows anything to be destroyed.
const (
	Unknown Confirmation = iota // could not be had; keep the data
	Live                        // it exists, and is the same
	Gone                        // it does not, or is another one of that name
)

func (c Confirmation) String() string {
	switch c {
	case Live:
		return "live"
	case Gone:
		return "gone"
	}
	return "unknown"
}

// ConfirmGone asks the leader whether the incarnation id of a topic is gone for good.
// Whatever fails on the way is Unknown, with the reason. With id unknown only the absence
// of the name is Gone.
func (s *Store) ConfirmGone(ctx context.Context, name string, id model.Incarnation) (Confirmation, error) {
	return s.confirm(ctx, name, func(now model.Topic, exists bool) bool { return exists && !id.Differs(now.ID) })
}

// ConfirmLink asks the leader whether child is attached to parent by this epoch. Live allows
// a cursor of that epoch to begin, Gone allows its file to be removed. An empty epoch stands
// for any.
func (s *Store) ConfirmLink(ctx context.Context, parent, child, epoch string) (Confirmation, error) {
	return s.confirm(ctx, child, func(now model.Topic, exists bool) bool {
		return exists && now.Parent == parent && (epoch == "" || epoch == now.AttachEpoch)
	})
}

// confirm compares a topic as the leader has it. A replica that is not current does not ask;
// a follower asks the leader; the leader passes a barrier and reads its state after it.
func (s *Store) confirm(ctx context.Context, name string, same func(now model.Topic, exists bool) bool) (Confirmation, error) {
	if !s.IsLeader() {
		if err := s.becomeCurrent(ctx); err != nil {
			return Unknown, err
		}
	}
	if !s.CaughtUp() { // until then it may be the metadata of another cluster
		return Unknown, fmt.Errorf("%w: not since the start", ErrNotCurrent)
	}
	now, exists, err := s.askLeader(ctx, name)
	switch {
	case err != nil:
		return Unknown, fmt.Errorf("leader confirm: %q: %w", name, err)
	case same(now, exists):
		return Live, nil
	}
	return Gone, nil
}

// askLeader reads a topic as the leader has it.
func (s *Store) askLeader(ctx context.Context, name string) (t model.Topic, exists bool, err error) {
	if s.IsLeader() {
		return s.LeaderTopic(ctx, name)
	}
	leader, _ := s.Leader()
	switch {
	case leader == "" || leader == s.self.NodeID:
		return t, false, ErrNotLeader
	case s.self.Reader == nil:
		return t, false, fmt.Errorf("%w: no way to ask the leader", model.ErrUnavailable)
	}
	return s.self.Reader.Topic(ctx, leader, name)
}

// LeaderTopic reads a topic behind a barrier, for a peer or for this node. Only the leader
// can answer.
func (s *Store) LeaderTopic(ctx context.Context, name string) (t model.Topic, exists bool, err error) {
	if err := s.Barrier(ctx); err != nil {
		return t, false, err
	}
	v, ok := s.Topic(name)
	if !ok {
		return t, false, nil
	}
	return v.Topic, true, nil
}

// LeaderAssignment reads a partition's assignment behind a barrier. Only the leader
// can answer.
func (s *Store) LeaderAssignment(ctx context.Context, topic string, p int) (model.Assignment, error) {
	if err := s.Barrier(ctx); err != nil {
		return model.Assignment{}, err
	}
	return s.Assignment(topic, p)
}

// Barrier returns once this node, as the leader, has applied every entry committed
// before the call; at most 5 s.
func (s *Store) Barrier(ctx context.Context) error {
	if err := s.Err(); err != nil {
		return err
	}
	if !s.IsLeader() {
		return fmt.Errorf("metastore barrier: %w", ErrNotLeader)
	}
	ctx, cancel := context.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	if err := s.await(ctx, func() raft.Future { return s.raft.Barrier(barrierTimeout) }); err != nil {
		return fmt.Errorf("metastore barrier: %w", err)
	}
	return s.Err() // Raft answers a barrier even when the machine has stopped
}
