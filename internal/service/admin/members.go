package admin

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/controller"
	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
)

// Members is the cluster as this node's metadata has it: package metastore.
type Members interface {
	Members() []model.Member
	Servers() []metastore.Server
	Leader() (id, addr string)
	OwnedPartitions(member string) int
}

// Nodes asks other nodes for what the metadata does not have.
type Nodes interface {
	// NodeStatus asks the node whose API is at addr about itself.
	NodeStatus(ctx context.Context, addr string) (peer.NodeStatus, error)
	// Unreachable asks the leader which members do not respond to its heartbeats.
	Unreachable(ctx context.Context) ([]string, error)
	// Forget has the leader, this node or another, remove a Raft server that never became a member.
	// The error is a *peer.StatusError if another node rejected that, and otherwise as for Leader.Change.
	Forget(ctx context.Context, id string, caller access.Identity) (voter bool, err error)
	// Backup writes an archive of all nodes; see backup.Service.Take.
	Backup(ctx context.Context, to io.Writer, without []string) (digest string, err error)
}

// statusWait is how long all members together have to report their status (FG-10).
const statusWait = 2 * time.Second

// Member is a member as the listing shows it.
type Member struct {
	ID              string          `json:"id"`
	Addr            string          `json:"addr"`
	Zone            string          `json:"zone,omitempty"`
	Release         string          `json:"release,omitempty"`
	Status          string          `json:"status"`
	Unreachable     bool            `json:"unreachable,omitempty"`
	Draining        bool            `json:"draining"`
	OwnedPartitions int             `json:"owned_partitions"`
	Copies          int             `json:"copies"` // replicas of partitions that other members lead
	OutboundMoves   int             `json:"outbound_moves"`
	Voter           bool            `json:"voter"`
	Leader          bool            `json:"leader"`
	HeartbeatAge    float64         `json:"heartbeat_age_seconds"`
	NodeStatus      *nodeStatusView `json:"node_status,omitempty"`
	StatusError     string          `json:"status_error,omitempty"`
	// Blocked lists what keeps a draining member from leaving.
	Blocked []membership.Blocker `json:"decommission_blocked,omitempty"`
}

// MemberList is the members of the cluster, by id.
type MemberList struct {
	Members []Member `json:"members"`
}

// ListMembers lists the members (FG-10). With detail, it asks each one for its status.
func (s *Service) ListMembers(ctx context.Context, by request.Caller, in Input[bool]) (MemberList, error) {
	detail, err := in.read(by.MayAdminister())
	if err != nil {
		return MemberList{}, err
	}
	outbound, copies := map[string]int{}, map[string]int{}
	s.eachTopic(func(v *model.TopicView) {
		for p, set := range v.Sets {
			for _, m := range controller.MovesOf(v.Name, p, set) {
				outbound[m.From]++
			}
			if set != nil {
				for _, volume := range set.InSync {
					copies[volume.Node]++
				}
				copies[set.Leader]--
			}
		}
	})
	voters := map[string]bool{}
	for _, server := range s.Members.Servers() {
		voters[server.ID] = server.Voter
	}
	leader, _ := s.Members.Leader()
	unreachable := unreachableMembers(ctx, s.Nodes, leader)
	now := s.Clock.Now().UnixMilli()
	list := []Member{}
	for _, m := range s.Members.Members() {
		status := memberStatus(&m)
		if leader == "" {
			status = "unknown" // only a leader finds out who is alive
		}
		age := time.Duration(max(0, now-m.HeartbeatAt)) * time.Millisecond
		list = append(list, Member{
			ID: m.ID, Addr: m.Addr, Zone: m.Zone, Release: m.Build, Status: status, Draining: m.Draining,
			Unreachable:     slices.Contains(unreachable, m.ID),
			OwnedPartitions: s.Members.OwnedPartitions(m.ID), Copies: copies[m.ID], OutboundMoves: outbound[m.ID],
			Voter: voters[m.ID], Leader: m.ID == leader, HeartbeatAge: float64(age.Milliseconds()) / 1000,
		})
		if m.Draining {
			list[len(list)-1].Blocked = s.Duties.Departure(m.ID).Blocked
		}
	}
	if len(list) == 0 && leader == "" {
		return MemberList{}, request.ErrNotReady // an empty list would be wrong: this node knows nothing yet
	}
	slices.SortFunc(list, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	if detail {
		s.addDetail(ctx, list)
	}
	return MemberList{list}, nil
}

// unreachableMembers returns the members that the leader does not reach, or the leader itself if this node cannot
// connect to it. It returns none if the leader is unknown or cannot tell.
func unreachableMembers(ctx context.Context, nodes Nodes, leader string) []string {
	if leader == "" {
		return nil
	}
	ids, err := nodes.Unreachable(ctx)
	if errors.Is(err, peer.ErrUnreached) {
		return []string{leader}
	}
	return ids
}

// memberStatus is alive or dead.
func memberStatus(m *model.Member) string {
	if m.Status == model.MemberAlive {
		return "alive"
	}
	return "dead"
}

// askStatus fills in what each member reports about itself. It asks them concurrently.
func askStatus(ctx context.Context, nodes Nodes, list []Member) {
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	var wg sync.WaitGroup
	for i := range list {
		wg.Go(func() {
			status, err := nodes.NodeStatus(ctx, list[i].Addr)
			switch _, responded := errors.AsType[*peer.StatusError](err); {
			case err == nil && status.Node != list[i].ID: // the member moved, and another took its address
				list[i].StatusError = "another member answers at its address"
			case err == nil:
				list[i].NodeStatus = &nodeStatusView{NodeStatus: status}
			case errors.Is(err, peer.ErrUnsupported):
				list[i].StatusError = "the member runs a release that reports no status"
			case errors.Is(err, context.DeadlineExceeded):
				list[i].StatusError = "no answer within " + statusWait.String()
			case errors.Is(err, peer.ErrNotAccepting):
				list[i].StatusError = "the member takes no requests now: it is stopping or busy"
			case responded:
				list[i].StatusError = err.Error()
			default: // the transport's text means nothing to an operator
				list[i].StatusError = "no connection to the member: it is down or cannot be reached"
			}
		})
	}
	wg.Wait()
}
