package metastore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// leadRetry is how often a new leader retries its barrier and registration.
const leadRetry = 250 * time.Millisecond

// contactMax is how old the last contact with the leader may be.
const contactMax = 5 * time.Second

// ErrNotReady means that the replica is not known to be current. The rest of the error text says why (H-6 to H-9,
// H-15).
var ErrNotReady = errors.New("metastore: node is not ready")

// watch follows this node's leadership and the state machine's health.
func (s *Store) watch() {
	s.campaign()
	for {
		select {
		case leads := <-s.raft.LeaderCh():
			s.term.Store(0)
			if leads {
				s.prepareToLead()
			}
		case <-s.machine.Stopped():
			s.leaveRaft()
			return
		case <-s.quit:
			return
		}
	}
}

// campaign makes the only voter of a cluster the leader immediately. As a follower, Raft would wait one to two
// heartbeat timeouts (1 to 2 s) for a leader that cannot exist. Lower timeouts would also work, but they include the
// leader lease, which is fixed for the life of the process and would be too short once the node has peers. So the
// node sends itself the TimeoutNow request that a leadership transfer uses. If that request is lost, the ordinary
// timeout elects the node a second later.
func (s *Store) campaign() {
	servers := s.raft.GetConfiguration().Configuration().Servers
	if len(servers) != 1 || servers[0].ID != raft.ServerID(s.self.NodeID) || servers[0].Suffrage != raft.Voter {
		return
	}
	if err := s.transport.StandForElection(); err != nil {
		s.log.Debug("metastore: could not start an early election; waiting for the election timeout", "err", err)
	}
}

// prepareToLead makes a new leader writable. It passes one barrier per term and then writes the leader's own member
// record, so that placement can find it. It returns when that is done or the node is no longer the leader.
func (s *Store) prepareToLead() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	for s.raft.State() == raft.Leader && s.Err() == nil {
		term := s.raft.CurrentTerm()
		s.beginTerm(term)
		err := s.Barrier(ctx)
		if err == nil {
			err = s.registerSelf(ctx)
		}
		if err == nil {
			err = s.checkCluster()
		}
		if err == nil && s.raft.State() == raft.Leader && s.raft.CurrentTerm() == term {
			s.term.Store(term)
			s.caughtUpOnce.Do(func() { close(s.caughtUp) })
			workers.Wake(s.elected)
			return
		}
		s.log.Debug("metastore: new leader is not ready to write yet", "term", term, "err", err)
		timer := s.clock.NewTimer(leadRetry)
		select {
		case <-timer.C():
		case <-s.quit:
			timer.Stop()
			return
		}
	}
}

// beginTerm records the start of a term as the leader, and discards the heartbeat results of earlier terms.
func (s *Store) beginTerm(term uint64) {
	if r := s.leading.Load(); r == nil || r.term != term {
		s.transport.ForgetHeartbeats()
		s.leading.Store(&ledTerm{term: term, since: s.clock.Now(), after: s.transport.TakeLastLeader()})
	}
}

// registerSelf writes this node's member record. The first leader's record also sets the cluster id; after its
// barrier the leader knows that no earlier leader did. A decommissioned id cannot have a record, and such a node
// stays the leader until its removal completes.
func (s *Store) registerSelf(ctx context.Context) error {
	report := s.Report()
	if report.Cluster.IsZero() {
		report.Cluster = model.NewID()
	}
	err := s.CheckOwnVolume()
	if err == nil {
		err = s.propose(ctx, report)
	}
	if errors.Is(err, model.ErrMemberRemoved) || errors.Is(err, model.ErrVolumeReplaced) {
		s.log.Error("member heartbeat refused", "member", s.self.NodeID, "err", err)
		return nil
	}
	return err
}

// CheckOwnVolume returns model.ErrVolumeReplaced if this node's volume was removed and another volume is on record
// under its id. Raft may mistake this node for the replacement. The node therefore does not count as caught up, so
// that it leads no partition, and it does not register itself if it is elected (MEM-5). The check passes on a
// cluster's only server, because the cluster was recovered from that server.
func (s *Store) CheckOwnVolume() error {
	own := s.self.Directory.Instance
	if !slices.ContainsFunc(s.Members(), func(m model.Member) bool { return m.ID == s.self.NodeID && m.Instance != own }) || len(s.Servers()) == 1 {
		return nil
	}
	removed, err := s.VolumeRemoved(own)
	if removed {
		return model.ErrVolumeReplaced
	}
	return err
}

// Report returns this node's current member record, which registration and every heartbeat send to the leader. It
// includes the build and the newest entry type that this node applies, unless the node acts as release 3.0.
func (s *Store) Report() catalog.RegisterMember {
	r := catalog.RegisterMember{ID: s.self.NodeID, Addr: s.self.APIAddr, RaftAddr: string(s.transport.LocalAddr()), At: s.clock.Now().UnixMilli(),
		Cluster: s.Cluster(), Instance: s.self.Directory.Instance, Zone: s.self.Zone}
	if s.gate.level != model.Level30 {
		r.Build, r.EntryTypes = s.self.Build, int(s.gate.newest)
	}
	return r
}

// leaveRaft shuts Raft down, because a replica that has stopped applying must not vote, lead or acknowledge entries.
func (s *Store) leaveRaft() {
	s.term.Store(0)
	select {
	case <-s.quit:
		return // Close interrupted a retry; nothing failed permanently
	default:
	}
	if err := s.stopRaft(); err != nil {
		s.log.Error("metastore: raft did not shut down cleanly", "err", err)
	}
	close(s.done)
}

// IsLeader reports whether this node believes that it is the Raft leader.
func (s *Store) IsLeader() bool { return s.raft.State() == raft.Leader }

// AwaitElection blocks until this node may have begun to accept writes as the leader, and then returns true. It
// returns false if the node is already the leader or ctx ends. It supports only one caller.
func (s *Store) AwaitElection(ctx context.Context) bool {
	if s.IsLeader() {
		return false
	}
	select {
	case <-s.elected:
		return true
	case <-ctx.Done():
		return false
	}
}

// CaughtUp reports whether the replica has been current at least once since startup (RT-7).
func (s *Store) CaughtUp() bool {
	select {
	case <-s.caughtUp:
		return !s.replaced()
	default:
		return false
	}
}

// ownVolume caches whether this node's volume was replaced, for one version of the member table.
type ownVolume struct {
	version  uint64
	replaced bool
}

// replaced is a cached CheckOwnVolume for the per-message path. It costs two atomic loads while the members do not
// change.
func (s *Store) replaced() bool {
	version := s.Version(catalog.DomainMembers)
	known := s.ownVolume.Load()
	if known == nil || known.version != version {
		known = &ownVolume{version, errors.Is(s.CheckOwnVolume(), model.ErrVolumeReplaced)}
		s.ownVolume.Store(known)
	}
	return known.replaced
}

// Writable returns nil while this node accepts metadata writes: it is the leader and has passed the barrier of its
// term (RT-6).
func (s *Store) Writable() error {
	if err := s.Err(); err != nil {
		return err
	}
	if s.raft.State() != raft.Leader {
		return ErrNotLeader
	}
	if err := s.transport.Hung(); err != nil {
		return fmt.Errorf("%w: %w", model.ErrUnavailable, err)
	}
	if term := s.term.Load(); term == 0 || s.raft.CurrentTerm() != term {
		return fmt.Errorf("%w: this leader has not passed the barrier of its term yet", model.ErrUnavailable)
	}
	return nil
}

// LeaderTerm returns the Raft term in which this node is the leader and accepts writes, or 0 while Writable fails. A
// different result means a different term, however little time has passed.
func (s *Store) LeaderTerm() uint64 {
	term := s.term.Load()
	if s.Writable() != nil || s.raft.CurrentTerm() != term {
		return 0
	}
	return term
}

// contact holds the inputs of readiness.
type contact struct {
	hasLeader, leads, caughtUp bool
	full                       bool      // the disk has no space for the log or for applying entries
	stalled                    bool      // the disk fails the writes that apply entries
	last                       time.Time // last contact with the leader, zero = never
	now                        time.Time
	behind                     time.Duration // how long the replica has lagged behind what the leader reported as committed
}

// readiness implements rules H-6 to H-9, H-15 and H-16.
func readiness(c contact) error {
	switch {
	case c.full: // first, since a full disk is why a single node has no leader or a follower does not catch up
		return fmt.Errorf("%w: its disk is full (no space left on device) and cannot store metadata changes: "+
			"free a few MB or grow the volume, and the node recovers without a restart", ErrNotReady)
	case !c.hasLeader:
		return fmt.Errorf("%w: no raft leader known", ErrNotReady)
	case !c.leads && c.last.IsZero():
		return fmt.Errorf("%w: no contact with the raft leader yet", ErrNotReady)
	case !c.leads && c.now.Sub(c.last) > contactMax:
		return fmt.Errorf("%w: last raft leader contact %s ago", ErrNotReady, c.now.Sub(c.last).Round(time.Millisecond))
	case !c.caughtUp:
		return fmt.Errorf("%w: replica has not caught up with the leader since start", ErrNotReady)
	case c.stalled:
		return fmt.Errorf("%w: its disk is full or failing and cannot store metadata changes: free some space", ErrNotReady)
	case !c.leads && c.behind > contactMax:
		return fmt.Errorf("%w: replica has been behind the leader for %s", ErrNotReady, c.behind.Round(time.Millisecond))
	}
	return nil
}

// Ready returns nil while the node may serve. /readyz shows the error's text.
func (s *Store) Ready() error {
	if err := s.Err(); err != nil {
		return err
	}
	_, leader := s.Leader()
	return readiness(contact{
		hasLeader: leader != "", leads: s.IsLeader(), caughtUp: s.CaughtUp(), stalled: s.machine.Stalled(),
		last: s.raft.LastContact(), now: s.clock.Now(), behind: s.Contact().Behind(), full: s.guarded.full() || s.machine.WaitsForRoom(),
	})
}

// WaitReady blocks until the replica has caught up since startup, or returns the reason why it has not.
func (s *Store) WaitReady(ctx context.Context) error {
	select {
	case <-s.caughtUp:
		return nil
	case <-s.done:
		return s.Err()
	case <-ctx.Done():
		return errors.Join(ctx.Err(), s.Ready())
	}
}
