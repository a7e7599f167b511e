package metastore

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/model"
)

// currentPoll is how often a node checks whether it has caught up, until it first has.
const currentPoll = 50 * time.Millisecond

// applyWaitMax is how long a confirmation waits for this replica to apply the entries known to be committed.
const applyWaitMax = time.Second

// quietScanMax limits the log entries that AppliedCaughtUp scans in one call. Progress is remembered, so a longer run
// is covered by several calls.
const quietScanMax = 4096

// ErrNotCurrent means that this replica is not known to be current.
var ErrNotCurrent = fmt.Errorf("%w: this replica is not known to be current", model.ErrUnavailable)

// LeaderReader reads the leader's state after a barrier. leader is the Raft server id. Any error means that the
// leader could not be asked.
type LeaderReader interface {
	// Topic calls LeaderTopic on the leader.
	Topic(ctx context.Context, leader, name string) (t model.Topic, exists bool, err error)
}

// AppliedCaughtUp returns nil if this node has a leader, has heard from it in the last 5 s, and has applied
// everything that it knows to be committed. It does not make a new leader's state authoritative; only Barrier does.
func (s *Store) AppliedCaughtUp() error {
	committed, err := s.knownCommitted()
	if err != nil {
		return err
	}
	return s.checkApplied(committed)
}

// knownCommitted returns the newest commit index that a leader has recently reported to this node.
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

// becomeCurrent is AppliedCaughtUp with a short wait for entries that have just arrived. While the metadata is
// changing, a healthy follower is often one entry behind.
func (s *Store) becomeCurrent(ctx context.Context) error {
	committed, err := s.knownCommitted()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, applyWaitMax)
	defer cancel()
	if s.AwaitReportedCommit(ctx) == nil {
		return nil
	}
	return s.checkApplied(committed)
}

// checkApplied returns nil if the state machine reflects every entry up to a committed index, that is, if no command
// lies between its applied index and that index.
func (s *Store) checkApplied(index uint64) error {
	applied := s.machine.Applied()
	if max(applied, s.appliedThrough.Load()) >= index {
		return nil
	}
	// Only entries up to Raft's local commit index are known to be committed. Beyond it, the log may still hold
	// entries left by a dead leader.
	if local := s.raft.CommitIndex(); local < index {
		return fmt.Errorf("%w: committed up to %d here, the leader up to %d", ErrNotCurrent, local, index)
	}
	first, err := s.logs.FirstIndex()
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNotCurrent, err)
	}
	// Entries that are no longer in the log are in a snapshot that was taken of this database or restored over it, so
	// only the commands in the log after applied matter.
	from := max(applied+1, s.appliedThrough.Load()+1)
	if first == 0 {
		from = max(from, s.snapshotIndex()+1)
	} else {
		from = max(from, first)
	}
	for i := from; i <= index; i++ {
		if i-from >= quietScanMax {
			return fmt.Errorf("%w: still scanning, at index %d of %d", ErrNotCurrent, i, index)
		}
		var l raft.Log
		if err := s.logs.GetLog(i, &l); err != nil {
			return fmt.Errorf("%w: entry %d of %d is not here: %w", ErrNotCurrent, i, index, err)
		}
		if l.Type == raft.LogCommand {
			if i <= s.machine.Applied() {
				continue // applied in the meantime
			}
			return fmt.Errorf("%w: index %d of %d is not applied yet", ErrNotCurrent, i, index)
		}
		s.appliedThrough.Store(i)
	}
	return nil
}

// snapshotIndex returns the index of Raft's newest snapshot, which Raft exposes only through Stats.
func (s *Store) snapshotIndex() uint64 {
	n, err := strconv.ParseUint(s.raft.Stats()["last_snapshot_index"], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// awaitCurrent waits until the replica is current for the first time since startup, and then permanently enables
// reads of partition assignments.
func (s *Store) awaitCurrent() {
	timer := s.clock.NewTimer(currentPoll)
	defer timer.Stop()
	for {
		// The order matters: a node that was just elected must not be mistaken for a follower.
		if s.AppliedCaughtUp() == nil && !s.IsLeader() && s.CheckOwnVolume() == nil &&
			s.allowVoteIfComplete() && !s.Cluster().IsZero() && s.checkCluster() == nil {
			s.caughtUpOnce.Do(func() { close(s.caughtUp) })
		}
		select {
		case <-s.caughtUp: // closed above, or by prepareToLead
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

// Assignment returns a partition's assignment from the local replica. It returns model.ErrUnavailable until the
// replica has been current once since startup, because a restored replica shows old state.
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

// The results of ConfirmGone and ConfirmLink. Only Gone allows data to be destroyed.
const (
	Unknown Confirmation = iota // no answer could be obtained; keep the data
	Live                        // it exists and is the same incarnation
	Gone                        // it does not exist, or the name now belongs to another incarnation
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

// ConfirmGone asks the leader whether incarnation id of a topic is permanently gone. Any failure gives Unknown and an
// error. If id is unknown, the result is Gone only if no topic has the name.
func (s *Store) ConfirmGone(ctx context.Context, name string, id model.Incarnation) (Confirmation, error) {
	return s.confirm(ctx, name, func(now model.Topic, exists bool) bool { return exists && !id.Differs(now.ID) })
}

// ConfirmLink asks the leader whether child is attached to parent with this epoch. Live allows a cursor of that epoch
// to start, and Gone allows its file to be removed. An empty epoch matches any epoch.
func (s *Store) ConfirmLink(ctx context.Context, parent, child, epoch string) (Confirmation, error) {
	return s.confirm(ctx, child, func(now model.Topic, exists bool) bool {
		return exists && now.Parent == parent && (epoch == "" || epoch == now.AttachEpoch)
	})
}

// confirm applies same to the leader's version of a topic. A follower asks the leader, but only if its own replica is
// current. The leader passes a barrier and then reads its own state.
func (s *Store) confirm(ctx context.Context, name string, same func(now model.Topic, exists bool) bool) (Confirmation, error) {
	if !s.IsLeader() {
		if err := s.becomeCurrent(ctx); err != nil {
			return Unknown, err
		}
	}
	if !s.CaughtUp() { // until then the metadata may belong to another cluster
		return Unknown, fmt.Errorf("%w: it has not caught up since the node started", ErrNotCurrent)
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

// askLeader reads a topic from the leader.
func (s *Store) askLeader(ctx context.Context, name string) (t model.Topic, exists bool, err error) {
	if s.IsLeader() {
		return s.LeaderTopic(ctx, name)
	}
	leader, _ := s.Leader()
	switch {
	case leader == "" || leader == s.self.NodeID:
		return t, false, ErrNotLeader
	case s.self.Reader == nil:
		return t, false, fmt.Errorf("%w: no client for querying the leader", model.ErrUnavailable)
	}
	return s.self.Reader.Topic(ctx, leader, name)
}

// LeaderTopic reads a topic after a barrier, for a peer or for this node. It fails unless this node is the leader.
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

// LeaderAssignment reads a partition's assignment after a barrier. It fails unless this node is the leader.
func (s *Store) LeaderAssignment(ctx context.Context, topic string, p int) (model.Assignment, error) {
	if err := s.Barrier(ctx); err != nil {
		return model.Assignment{}, err
	}
	return s.Assignment(topic, p)
}

// Barrier returns once this node, as the leader, has applied every entry committed before the call. It waits at most
// 5 s.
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
