package metastore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
)

// ErrNotLeader means that the call needs the Raft leader and this node is not the leader. It wraps
// model.ErrNotLeader, and therefore also matches model.ErrUnavailable.
var ErrNotLeader = fmt.Errorf("%w", model.ErrNotLeader)

// ErrServerNotFound means that the Raft configuration has no server with that id.
var ErrServerNotFound = errors.New("no such raft server")

// Server is one server of the Raft configuration.
type Server struct {
	ID    string // Raft server id, the member id
	Addr  string // host:port peers dial for Raft
	Voter bool
}

// Servers returns the latest Raft configuration known to this node, committed or not, sorted by id. It is empty on a
// node that has not been admitted yet.
func (s *Store) Servers() []Server {
	raftServers := s.raft.GetConfiguration().Configuration().Servers
	out := make([]Server, 0, len(raftServers))
	for _, server := range raftServers {
		out = append(out, Server{ID: string(server.ID), Addr: string(server.Address), Voter: server.Suffrage == raft.Voter})
	}
	slices.SortFunc(out, func(a, b Server) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Leader returns the id and Raft address of the leader, or "" if it is unknown. Raft forgets an unreachable leader
// only when it starts an election. A node that may not vote never does, so Leader applies the timeout for it.
func (s *Store) Leader() (id, addr string) {
	a, i := s.raft.LeaderWithID()
	if !s.Votes() && s.clock.Now().Sub(s.raft.LastContact()) > s.elections.heartbeat {
		return "", ""
	}
	return string(i), string(a)
}

// LedFor returns how long this node has been the leader in the current term, or 0 if it is not the leader.
func (s *Store) LedFor() time.Duration {
	r := s.leading.Load()
	if r == nil || !s.IsLeader() || s.raft.CurrentTerm() != r.term {
		return 0
	}
	return s.clock.Now().Sub(r.since)
}

// Predecessor returns the previous leader ("" if unknown), how long this node has not heard from it, and a lower
// bound on how long no node has. The bound holds because voters elect a new leader only a heartbeat timeout after
// they last heard from the old one or started, and a leader that reaches only a minority steps down when its lease
// expires.
func (s *Store) Predecessor() (id string, unheard, unheardByAll time.Duration) {
	r := s.leading.Load()
	if r == nil || r.after.ID == "" {
		return "", 0, 0
	}
	unheard, unheardByAll = s.clock.Now().Sub(r.after.Heard), s.LedFor()+s.elections.heartbeat
	if len(s.Servers()) > 3 { // with three servers, the old leader and any other are a majority
		unheardByAll -= s.elections.lease
	}
	return r.after.ID, unheard, min(unheard, unheardByAll)
}

// HeartbeatFailing returns why this leader's heartbeats do not reach a server. It returns nil if the last one
// succeeded or none failed in the last 12 s.
func (s *Store) HeartbeatFailing(id string) error { return s.transport.HeartbeatFailing(id) }

// Responded reports whether a server, at its address in the configuration, has responded to a heartbeat that this
// leader sent after since. Heartbeats are sent every 250 ms. HeartbeatFailing can take the transport's 10 s timeout
// to notice a server that drops packets, whereas Responded is positive proof that the server is reachable.
func (s *Store) Responded(server Server, since time.Time) bool {
	return s.transport.RespondedSince(server.ID, server.Addr, since)
}

// LastResponse returns when a server last responded to one of this node's heartbeats, regardless of when that was sent,
// or zero if it has not responded in this term. A paused process responds as soon as it resumes.
func (s *Store) LastResponse(id string) time.Time { return s.transport.LastResponse(id) }

// ReportsStalled reports whether this node is the leader and a server's heartbeat responses say that its metadata replica has
// been stalled for 10 s.
func (s *Store) ReportsStalled(id string) bool { return s.IsLeader() && s.transport.ReportsStalled(id) }

// AddNonvoter stages a server, which then receives every entry but does not vote. A server that is already in the
// configuration keeps its vote and gets the new address. A joiner that runs an older release than the cluster is
// rejected with model.ErrOlderRelease. entryTypes is the newest entry type that the joiner reported, or 0 if none.
func (s *Store) AddNonvoter(ctx context.Context, id, addr string, entryTypes int) error {
	if err := s.CheckJoiner(id, entryTypes); err != nil {
		return err
	}
	return s.reconfigure(ctx, func() raft.IndexFuture {
		return s.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, configTimeout)
	})
}

// AddVoter makes a server a voter, or changes a voter's address.
func (s *Store) AddVoter(ctx context.Context, id, addr string) error {
	return s.reconfigure(ctx, func() raft.IndexFuture {
		return s.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, configTimeout)
	})
}

// RespondsAt returns nil if the server with the given id responds at a Raft address.
func (s *Store) RespondsAt(id, addr string) error { return s.transport.Confirm(id, addr) }

// Displace frees the address of a server that is gone, because Raft allows only one server per address. The server
// gets a placeholder address that cannot be dialed.
func (s *Store) Displace(ctx context.Context, server Server) error {
	return s.reconfigure(ctx, func() raft.IndexFuture { // a voter keeps its vote
		return s.raft.AddNonvoter(raft.ServerID(server.ID), raft.ServerAddress(server.Addr+" left by "+server.ID), 0, configTimeout)
	})
}

// Demote turns a voter into a non-voter.
func (s *Store) Demote(ctx context.Context, id string) error {
	if err := s.inConfiguration(id); err != nil {
		return err
	}
	return s.reconfigure(ctx, func() raft.IndexFuture { return s.raft.DemoteVoter(raft.ServerID(id), 0, configTimeout) })
}

// Remove takes a server out of the configuration.
func (s *Store) Remove(ctx context.Context, id string) error {
	if err := s.inConfiguration(id); err != nil {
		return err
	}
	return s.reconfigure(ctx, func() raft.IndexFuture { return s.raft.RemoveServer(raft.ServerID(id), 0, configTimeout) })
}

func (s *Store) inConfiguration(id string) error {
	if !slices.ContainsFunc(s.Servers(), func(server Server) bool { return server.ID == id }) {
		return fmt.Errorf("%w: %q", ErrServerNotFound, id)
	}
	return nil
}

// reconfigure commits a change of the Raft configuration. This node must be the leader.
func (s *Store) reconfigure(ctx context.Context, change func() raft.IndexFuture) error {
	if err := s.Writable(); err != nil {
		return err
	}
	if err := s.await(ctx, func() raft.Future { return change() }); err != nil {
		return fmt.Errorf("raft configuration: %w", err)
	}
	return nil
}

// answeredLately is how recent a heartbeat response must be to show that a voter can take over.
const answeredLately = time.Second

// preferStaying returns the servers that are not being decommissioned, or all servers if every one is. Otherwise two
// draining nodes could pass the leadership back and forth.
func preferStaying(servers []Server, members []model.Member) []Server {
	stay := slices.DeleteFunc(slices.Clone(servers), func(s Server) bool {
		return slices.ContainsFunc(members, func(m model.Member) bool { return m.ID == s.ID && m.Draining })
	})
	if len(stay) == 0 {
		return servers
	}
	return stay
}

// TransferLeadership transfers Raft leadership to a responsive voter. If all voters respond, Raft picks the most
// up-to-date one. Otherwise the target is named explicitly, because Raft chooses by what it has sent and could wait
// for a voter that is gone. The call does nothing if this node is not the leader or is the only voter.
func (s *Store) TransferLeadership(ctx context.Context) error {
	voters := slices.DeleteFunc(s.Servers(), func(server Server) bool { return !server.Voter || server.ID == s.self.NodeID })
	if !s.IsLeader() || len(voters) == 0 {
		return nil
	}
	answering := preferStaying(s.answering(ctx, voters), s.Members())
	ask := []func() raft.Future{func() raft.Future { return s.raft.LeadershipTransfer() }}
	if n := len(answering); n > 0 && n < len(voters) {
		ask = ask[:0]
		for _, v := range answering {
			ask = append(ask, func() raft.Future {
				return s.raft.LeadershipTransferToServer(raft.ServerID(v.ID), raft.ServerAddress(v.Addr))
			})
		}
	}
	var err error
	for _, transfer := range ask {
		if err = s.await(ctx, transfer); err == nil {
			return nil
		}
		if ctx.Err() != nil || !s.IsLeader() {
			break
		}
	}
	return fmt.Errorf("transfer leadership: %w", err)
}

// cedeLeadership transfers leadership in the background, if this node has it. It is called when the disk is full,
// because every metadata change would otherwise wait for that disk.
func (s *Store) cedeLeadership() {
	s.inflight.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), cedeTimeout)
		defer cancel()
		if err := s.TransferLeadership(ctx); err != nil {
			s.log.Warn("metastore: this node's disk is full, and raft leadership could not be transferred yet", "err", err)
		}
	})
}

// Limits on waiting for a responsive voter and for the local replica.
const (
	answerWait     = time.Second
	answerPoll     = 20 * time.Millisecond
	stalledWaitMax = 2 * time.Second // how long a stalled replica is still waited for
)

// answering returns the voters that have responded recently. If none has, as on a busy machine, it returns the first
// that respond within a second.
func (s *Store) answering(ctx context.Context, voters []Server) []Server {
	since := s.clock.Now().Add(-answeredLately)
	timer := s.clock.NewTimer(answerWait)
	defer timer.Stop()
	poll := s.clock.NewTimer(answerPoll)
	defer poll.Stop()
	for {
		out := slices.DeleteFunc(slices.Clone(voters), func(v Server) bool { return !s.Responded(v, since) })
		if len(out) > 0 {
			return out
		}
		select {
		case <-poll.C():
			poll.Reset(answerPoll)
		case <-timer.C():
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// Contact returns the state of this node's Raft contact with the other nodes.
func (s *Store) Contact() *raftnet.Contact { return s.transport.Contact() }

// Stalled reports whether this replica is stalled: it has not applied what a leader reported as committed.
func (s *Store) Stalled() bool { return s.transport.Contact().Stalled() }

// AwaitReportedCommit returns nil once this replica has applied everything that a leader had reported as committed at the time
// of the call. It returns model.ErrBehind if the replica has been stalled for too long.
func (s *Store) AwaitReportedCommit(ctx context.Context) error {
	told := s.transport.LeaderCommit()
	timer := s.clock.NewTimer(answerPoll)
	defer timer.Stop()
	for s.checkApplied(told) != nil {
		if s.Contact().Behind() > stalledWaitMax {
			return model.ErrBehind
		}
		select {
		case <-timer.C():
			timer.Reset(answerPoll)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Degraded lists the problems with Raft's TLS that do not affect this node's readiness.
func (s *Store) Degraded() []string { return s.transport.Degraded() }
