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

// ErrNotLeader: the call needs the leader, and this node is not. It is a
// model.ErrNotLeader, and so an ErrUnavailable, for every caller.
var ErrNotLeader = fmt.Errorf("%w", model.ErrNotLeader)

// ErrServerNotFound: no server of that id in the Raft configuration.
var ErrServerNotFound = errors.New("no such raft server")

// Server is one server of the Raft configuration.
type Server struct {
	ID    string // Raft server id, the member id
	Addr  string // host:port peers dial for Raft
	Voter bool
}

// Servers is the latest configuration known here, committed or not, ascending by
// id; empty on a node nobody admitted yet.
func (s *Store) Servers() []Server {
	raftServers := s.raft.GetConfiguration().Configuration().Servers
	out := make([]Server, 0, len(raftServers))
	for _, server := range raftServers {
		out = append(out, Server{ID: string(server.ID), Addr: string(server.Address), Voter: server.Suffrage == raft.Voter})
	}
	slices.SortFunc(out, func(a, b Server) int { return strings.Compare(a.ID, b.ID) })
	return out
}

// Leader is the id and Raft address of the leader as known here; "" = unknown. Raft forgets a
// silent one when it stands for election, which a node without vote never does.
func (s *Store) Leader() (id, addr string) {
	a, i := s.raft.LeaderWithID()
	if !s.Votes() && s.clock.Now().Sub(s.raft.LastContact()) > s.elections.heartbeat {
		return "", ""
	}
	return string(i), string(a)
}

// LedFor is how long this node has led in the current term, 0 when it does not.
func (s *Store) LedFor() time.Duration {
	r := s.leading.Load()
	if r == nil || !s.IsLeader() || s.raft.CurrentTerm() != r.term {
		return 0
	}
	return s.clock.Now().Sub(r.since)
}

// Predecessor is who led before this node ("" = not known), for how long this node has not heard it,
// and for how long at least nobody has: voters elect another only a heartbeat timeout after they
// heard it or started, and a leader that is left with a minority of them steps down after its lease.
func (s *Store) Predecessor() (id string, unheard, unheardByAll time.Duration) {
	r := s.leading.Load()
	if r == nil || r.after.ID == "" {
		return "", 0, 0
	}
	unheard, unheardByAll = s.clock.Now().Sub(r.after.Heard), s.LedFor()+s.elections.heartbeat
	if len(s.Servers()) > 3 { // of three, any other makes a majority with it
		unheardByAll -= s.elections.lease
	}
	return r.after.ID, unheard, min(unheard, unheardByAll)
}

// HeartbeatFailing is why this node's heartbeats, as the leader, do not reach a
// server; nil when the last one did, or none failed in the last 12 s.
func (s *Store) HeartbeatFailing(id string) error { return s.transport.HeartbeatFailing(id) }

// Answered is whether a server, at the address the configuration has for it, has
// answered a heartbeat that this node, as the leader, sent it since then; there is one
// every 250 ms. Where HeartbeatFailing takes up to the transport's 10 s to notice
// a server that drops packets, this one shows that it can be reached.
func (s *Store) Answered(server Server, since time.Time) bool {
	return s.transport.AnsweredSince(server.ID, server.Addr, since)
}

// LastAnswer is when a server last answered a heartbeat of this node, whenever it was sent;
// zero when it never has in this term. A process that stood still answers the moment it goes
// on.
func (s *Store) LastAnswer(id string) time.Time { return s.transport.LastAnswer(id) }

// Stands reports whether a server answers the heartbeats of this node, which leads, with a replica that has stood still for 10 s.
func (s *Store) Stands(id string) bool { return s.IsLeader() && s.transport.Stands(id) }

// AddNonvoter stages a server: it receives every entry and does not vote. One that
// is in the configuration already keeps its vote and gets the address. A joiner of
// an older release than the cluster is refused with ErrOlderRelease; entryTypes is
// the newest type it reported, 0 = none.
func (s *Store) AddNonvoter(ctx context.Context, id, addr string, entryTypes int) error {
	if err := s.CheckJoiner(id, entryTypes); err != nil {
		return err
	}
	return s.reconfigure(ctx, func() raft.IndexFuture {
		return s.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(addr), 0, configTimeout)
	})
}

// AddVoter makes a server a voter, or changes the address of one.
func (s *Store) AddVoter(ctx context.Context, id, addr string) error {
	return s.reconfigure(ctx, func() raft.IndexFuture {
		return s.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(addr), 0, configTimeout)
	})
}

// AnswersAt is nil if a server answers at an address of Raft's.
func (s *Store) AnswersAt(id, addr string) error { return s.transport.Confirm(id, addr) }

// Displace has a server that is gone leave its address to another: Raft allows it but one. What it gets instead
// has a port that nobody can dial.
func (s *Store) Displace(ctx context.Context, server Server) error {
	return s.reconfigure(ctx, func() raft.IndexFuture { // a voter keeps its vote
		return s.raft.AddNonvoter(raft.ServerID(server.ID), raft.ServerAddress(server.Addr+" left by "+server.ID), 0, configTimeout)
	})
}

// Demote takes a server's vote; it stays a non-voter.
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

// reconfigure has the leader commit a change of the configuration.
func (s *Store) reconfigure(ctx context.Context, change func() raft.IndexFuture) error {
	if err := s.Writable(); err != nil {
		return err
	}
	if err := s.await(ctx, func() raft.Future { return change() }); err != nil {
		return fmt.Errorf("raft configuration: %w", err)
	}
	return nil
}

// answeredLately is how recent an answer to a heartbeat shows that a voter can take over.
const answeredLately = time.Second

// preferStaying is those of some servers that are not being decommissioned, or all if there are none: two
// that leave would pass the lead back and forth.
func preferStaying(servers []Server, members []model.Member) []Server {
	stay := slices.DeleteFunc(slices.Clone(servers), func(s Server) bool {
		return slices.ContainsFunc(members, func(m model.Member) bool { return m.ID == s.ID && m.Draining })
	})
	if len(stay) == 0 {
		return servers
	}
	return stay
}

// TransferLeadership hands leadership to a voter that answers: the one that is furthest
// along while they all do. Raft by itself would choose by what it has sent, and so may
// wait for one that is gone. A node that does not lead, or is the only voter, has nothing
// to hand over.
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

// cedeLeadership lets another voter lead, if this node does: its disk is full, and every change
// of metadata would wait for it.
func (s *Store) cedeLeadership() {
	s.inflight.Go(func() {
		ctx, cancel := context.WithTimeout(context.Background(), cedeTimeout)
		defer cancel()
		if err := s.TransferLeadership(ctx); err != nil {
			s.log.Warn("metastore: this node's disk is full, and no other takes over as leader yet", "err", err)
		}
	})
}

// Bounds of the waits for a voter that answers, and for this replica.
const (
	answerWait = time.Second
	answerPoll = 20 * time.Millisecond
	standsMax  = 2 * time.Second // that a replica may stand still and is waited for
)

// answering is which of the voters have answered of late; where none has, as on a busy
// machine, the first that do within a second.
func (s *Store) answering(ctx context.Context, voters []Server) []Server {
	since := s.clock.Now().Add(-answeredLately)
	timer := s.clock.NewTimer(answerWait)
	defer timer.Stop()
	poll := s.clock.NewTimer(answerPoll)
	defer poll.Stop()
	for {
		out := slices.DeleteFunc(slices.Clone(voters), func(v Server) bool { return !s.Answered(v, since) })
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

// Contact is this node's with the others, as its Raft hears them.
func (s *Store) Contact() *raftnet.Contact { return s.transport.Contact() }

// StandsStill reports whether this replica does not show what a leader told it.
func (s *Store) StandsStill() bool { return s.transport.Contact().StandsStill() }

// ReachTold returns nil once this replica shows all that a leader had told it by now, and model.ErrBehind if it
// has stood still for long.
func (s *Store) ReachTold(ctx context.Context) error {
	told := s.transport.LeaderCommit()
	timer := s.clock.NewTimer(answerPoll)
	defer timer.Stop()
	for s.holds(told) != nil {
		if s.Contact().Behind() > standsMax {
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

// Degraded is what is wrong with Raft's TLS that does not make this node not ready.
func (s *Store) Degraded() []string { return s.transport.Degraded() }
