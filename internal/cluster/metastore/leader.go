package metastore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// leadRetry is how often a new leader retries its barrier and registration.
const leadRetry = 250 * time.Millisecond

// contactMax is how old the last contact with the leader may be.
const contactMax = 5 * time.Second

// ErrNotReady: the replica is not known to be current; the rest of the text says
// why (H-6 to H-9, H-15).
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

// campaign makes the only voter of a cluster the leader at once. Raft's follower
// would wait out one to two heartbeat timeouts (1 to 2 s) for a leader that cannot
// exist. Lower timeouts would do too, but the leader lease among them is fixed for
// the process's life, and too short once the node has peers. So the node tells
// itself what a leader that hands over tells its successor: time out now. If the
// message is lost, the ordinary timeout elects it a second later.
func (s *Store) campaign() {
	servers := s.raft.GetConfiguration().Configuration().Servers
	if len(servers) != 1 || servers[0].ID != raft.ServerID(s.self.NodeID) || servers[0].Suffrage != raft.Voter {
		return
	}
	if err := s.transport.StandForElection(); err != nil {
		s.log.Debug("metastore: could not hurry the election; it takes its ordinary time", "err", err)
	}
}

// prepareToLead makes a new leader able to write: one barrier per term, then its own
// member record, so that placement finds it. It returns when that is done, or the
// node no longer leads.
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
			select {
			case s.elected <- struct{}{}:
			default:
			}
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

// beginTerm notes the beginning of a term as the leader. What heartbeats told an
// earlier one is forgotten.
func (s *Store) beginTerm(term uint64) {
	if r := s.leading.Load(); r == nil || r.term != term {
		s.transport.ForgetHeartbeats()
		s.leading.Store(&ledTerm{term: term, since: s.clock.Now(), after: s.transport.TakeLastLeader()})
	}
}

// registerSelf writes this node's member record. The first leader's founds the cluster:
// behind its barrier it knows that nobody did before. A decommissioned id cannot have a
// record, and leads until the removal it is part of completes.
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

// CheckOwnVolume is model.ErrVolumeReplaced where this node's volume was removed, and another is on record under its
// id. Raft may take it for that one: it does not count as caught up, so that it owns nothing, and does not register
// itself if it is elected (MEM-5). The only server is whom the cluster was recovered from.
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

// Report is this node's member record as of now: what a registration and every
// heartbeat sends to the leader. It names the build and the newest entry type this
// node applies, except as release 3.0, which reports neither.
func (s *Store) Report() catalog.RegisterMember {
	r := catalog.RegisterMember{ID: s.self.NodeID, Addr: s.self.APIAddr, RaftAddr: string(s.transport.LocalAddr()), At: s.clock.Now().UnixMilli(),
		Cluster: s.Cluster(), Instance: s.self.Directory.Instance, Zone: s.self.Zone}
	if s.gate.level != model.Level30 {
		r.Build, r.EntryTypes = s.self.Build, int(s.gate.newest)
	}
	return r
}

// leaveRaft leaves Raft: a replica that stopped must not vote, lead or acknowledge.
func (s *Store) leaveRaft() {
	s.term.Store(0)
	select {
	case <-s.quit:
		return // Close ended a retry; nothing failed for good
	default:
	}
	if err := s.stopRaft(); err != nil {
		s.log.Error("metastore: raft did not shut down cleanly", "err", err)
	}
	close(s.done)
}

// IsLeader reports whether this node leads, by its own knowledge.
func (s *Store) IsLeader() bool { return s.raft.State() == raft.Leader }

// AwaitElection waits, on a node that does not lead, until it may have begun to take writes, and reports
// whether that is why it returns. It is for one caller.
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

// CaughtUp reports whether the replica has been current once since the start
// (RT-7).
func (s *Store) CaughtUp() bool {
	select {
	case <-s.caughtUp:
		return !s.replaced()
	default:
		return false
	}
}

// ownVolume is whether this node's volume was replaced, at one version of the members.
type ownVolume struct {
	version  uint64
	replaced bool
}

// replaced is CheckOwnVolume for each message: two atomic loads while no member changes.
func (s *Store) replaced() bool {
	version := s.Version(catalog.DomainMembers)
	known := s.ownVolume.Load()
	if known == nil || known.version != version {
		known = &ownVolume{version, errors.Is(s.CheckOwnVolume(), model.ErrVolumeReplaced)}
		s.ownVolume.Store(known)
	}
	return known.replaced
}

// Writable is nil while this node takes metadata writes: it leads and has passed
// the barrier of its term (RT-6).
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

// LeaderTerm is the Raft term in which this node leads and takes writes, 0 while
// Writable refuses. Another answer is another term, however short the time between.
func (s *Store) LeaderTerm() uint64 {
	term := s.term.Load()
	if s.Writable() != nil || s.raft.CurrentTerm() != term {
		return 0
	}
	return term
}

// contact is what readiness is judged by.
type contact struct {
	hasLeader, leads, caughtUp bool
	full                       bool      // the disk has no room for the log, or for what is to be applied
	stalled                    bool      // the disk refuses what is to be applied
	last                       time.Time // last contact with the leader, zero = never
	now                        time.Time
	behind                     time.Duration // how old the newest word of the leader is that the replica shows
}

// readiness is H-6 to H-9, H-15 and H-16.
func readiness(c contact) error {
	switch {
	case c.full: // first: it is why a node alone has no leader, and why one does not catch up
		return fmt.Errorf("%w: its disk is full (no space left on device) and takes no changes of metadata: "+
			"free a few MB on its volume, or grow it, and it goes on by itself", ErrNotReady)
	case !c.hasLeader:
		return fmt.Errorf("%w: no raft leader known", ErrNotReady)
	case !c.leads && c.last.IsZero():
		return fmt.Errorf("%w: no contact with the raft leader yet", ErrNotReady)
	case !c.leads && c.now.Sub(c.last) > contactMax:
		return fmt.Errorf("%w: last raft leader contact %s ago", ErrNotReady, c.now.Sub(c.last).Round(time.Millisecond))
	case !c.caughtUp:
		return fmt.Errorf("%w: replica has not caught up with the leader since start", ErrNotReady)
	case c.stalled:
		return fmt.Errorf("%w: its disk is full, or failing, and takes no changes of metadata: free some space", ErrNotReady)
	case !c.leads && c.behind > contactMax:
		return fmt.Errorf("%w: replica has been behind the leader for %s", ErrNotReady, c.behind.Round(time.Millisecond))
	}
	return nil
}

// Ready is nil while the node may serve; the texts are those of /readyz.
func (s *Store) Ready() error {
	if err := s.Err(); err != nil {
		return err
	}
	_, leader := s.Leader()
	return readiness(contact{
		hasLeader: leader != "", leads: s.IsLeader(), caughtUp: s.CaughtUp(), stalled: s.machine.Stalled(),
		last: s.raft.LastContact(), now: s.clock.Now(), behind: s.Contact().Behind(), full: s.kept.full() || s.machine.WaitsForRoom(),
	})
}

// WaitReady returns once the replica has caught up since the start, or with why it
// has not.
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
