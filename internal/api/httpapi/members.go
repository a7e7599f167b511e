package httpapi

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

// Members is the cluster as this node's replica knows it: package metastore.
type Members interface {
	Members() []model.Member
	Servers() []metastore.Server
	Leader() (id, addr string)
	OwnedPartitions(member string) int
}

// Nodes reaches nodes by more than the replica knows of them.
type Nodes interface {
	// NodeStatus asks the node whose API is at addr about itself.
	NodeStatus(ctx context.Context, addr string) (peer.NodeStatus, error)
	// Unreachable asks the leader which members do not respond to its heartbeats.
	Unreachable(ctx context.Context) ([]string, error)
	// Forget has the leader, here or elsewhere, remove a Raft server that never became a
	// member, on behalf of caller. Its errors are as those of Forward.Change, and a
	// refusal is one too.
	Forget(ctx context.Context, id string, caller access.Identity) (voter bool, err error)
	// Backup writes what all nodes hold; see backup.Service.Take.
	Backup(ctx context.Context, to io.Writer, without []string) (digest string, err error)
}

// statusWait is what all members together get to tell their status (FG-10).
const statusWait = 2 * time.Second

// memberView is a member as the listing shows it.
type memberView struct {
	ID              string          `json:"id"`
	Addr            string          `json:"addr"`
	Zone            string          `json:"zone,omitempty"`
	Release         string          `json:"release,omitempty"`
	Status          string          `json:"status"`
	Unreachable     bool            `json:"unreachable,omitempty"`
	Draining        bool            `json:"draining"`
	OwnedPartitions int             `json:"owned_partitions"`
	Copies          int             `json:"copies"` // of partitions that others lead
	OutboundMoves   int             `json:"outbound_moves"`
	Voter           bool            `json:"voter"`
	Leader          bool            `json:"leader"`
	HeartbeatAge    float64         `json:"heartbeat_age_seconds"`
	NodeStatus      *nodeStatusView `json:"node_status,omitempty"`
	StatusError     string          `json:"status_error,omitempty"`
	// Blocked is what keeps it from leaving, while it is to.
	Blocked []membership.Blocker `json:"decommission_blocked,omitempty"`
}

// listMembers serves GET /v1/cluster/members (FG-10).
func (a *API) listMembers(c *call, be *Backends) error {
	detail, err := a.clusterRead(c)
	if err != nil {
		return err
	}
	outbound, copies := map[string]int{}, map[string]int{}
	eachTopic(be, func(v *model.TopicView) {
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
	for _, s := range be.Members.Servers() {
		voters[s.ID] = s.Voter
	}
	leader, _ := be.Members.Leader()
	unreachable := unreachableMembers(c.req.Context(), be.Nodes, leader)
	now := a.clock.Now().UnixMilli()
	list := []memberView{}
	for _, m := range be.Members.Members() {
		status := memberStatus(&m)
		if leader == "" {
			status = "unknown" // only a leader finds out who is alive
		}
		age := time.Duration(max(0, now-m.HeartbeatAt)) * time.Millisecond
		list = append(list, memberView{
			ID: m.ID, Addr: m.Addr, Zone: m.Zone, Release: m.Build, Status: status, Draining: m.Draining,
			Unreachable:     slices.Contains(unreachable, m.ID),
			OwnedPartitions: be.Members.OwnedPartitions(m.ID), Copies: copies[m.ID], OutboundMoves: outbound[m.ID],
			Voter: voters[m.ID], Leader: m.ID == leader, HeartbeatAge: float64(age.Milliseconds()) / 1000,
		})
		if m.Draining {
			list[len(list)-1].Blocked = be.Duties.Departure(m.ID).Blocked
		}
	}
	if len(list) == 0 && leader == "" {
		return request.ErrNotReady // it knows nothing yet, which is not that there is nobody
	}
	slices.SortFunc(list, func(a, b memberView) int { return cmp.Compare(a.ID, b.ID) })
	if detail {
		addDetail(c.req.Context(), be, list)
	}
	return a.sendJSON(c, 200, struct {
		Members []memberView `json:"members"`
	}{list})
}

// unreachableMembers returns the members that the leader does not reach, or the leader itself if this node cannot
// connect to it. It returns none if the leader is unknown or cannot tell.
func unreachableMembers(ctx context.Context, nodes Nodes, leader string) []string {
	if nodes == nil || leader == "" {
		return nil
	}
	ids, err := nodes.Unreachable(ctx)
	if errors.Is(err, peer.ErrUnreached) {
		return []string{leader}
	}
	return ids
}

// clusterRead is what the reads of the cluster routes share: who may (AZ-11), and detail.
func (a *API) clusterRead(c *call) (detail bool, err error) {
	if err := c.caller.MayAdminister(); err != nil {
		return false, err
	}
	names := [...]string{"detail"}
	var p [len(names)]param
	if err := queryParams(c.query, names[:], p[:]); err != nil {
		return false, err
	}
	return boolParam("detail", p[0])
}

// memberStatus is alive or dead.
func memberStatus(m *model.Member) string {
	if m.Status == model.MemberAlive {
		return "alive"
	}
	return "dead"
}

// askStatus fills in what each member says of itself, all asked at once.
func askStatus(ctx context.Context, nodes Nodes, list []memberView) {
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	var wg sync.WaitGroup
	for i := range list {
		if nodes == nil {
			list[i].StatusError = "this node has no way to ask others"
			continue
		}
		wg.Go(func() {
			status, err := nodes.NodeStatus(ctx, list[i].Addr)
			switch {
			case err == nil && status.Node != list[i].ID: // it moved, and another one took its address
				list[i].StatusError = "another member answers at its address"
			case err == nil:
				list[i].NodeStatus = &nodeStatusView{NodeStatus: status}
			case errors.Is(err, peer.ErrUnsupported):
				list[i].StatusError = "the member runs a release that reports no status"
			case errors.Is(err, context.DeadlineExceeded):
				list[i].StatusError = "no answer within " + statusWait.String()
			case errors.Is(err, peer.ErrTakesNone):
				list[i].StatusError = "the member takes no requests now: it is stopping or busy"
			default:
				list[i].StatusError = err.Error()
			}
		})
	}
	wg.Wait()
}

// forgetServer serves POST /v1/cluster/members/{id}/forget (FG-1 to FG-9).
func (a *API) forgetServer(c *call, be *Backends) error {
	if err := c.caller.MayAdminister(); err != nil {
		return err
	}
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	voter, err := a.forget(ctx, c, be)
	if err := a.audited(c, "cluster.forget", c.user, 200, err); err != nil {
		return err
	}
	return a.sendJSON(c, 200, struct {
		ID    string `json:"id"`
		Voter bool   `json:"voter"`
	}{c.user, voter})
}

func (a *API) forget(ctx context.Context, c *call, be *Backends) (voter bool, err error) {
	if be.Nodes == nil {
		return false, model.ErrUnavailable
	}
	forwarded := c.mustForward(be)
	voter, err = be.Nodes.Forget(ctx, c.user, c.caller.Identity())
	var refused *peer.StatusError
	if err == nil || !forwarded || errors.As(err, &refused) {
		return voter, err
	}
	return false, unanswered(ctx, err)
}
