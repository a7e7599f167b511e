package admin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
)

// DecommissionRequest asks that a member leave the cluster.
type DecommissionRequest struct {
	DryRun     bool // only report whether it could
	AcceptLoss bool // give up the messages that only a dead member has
}

// DecommissionCheck is the result of a dry run.
type DecommissionCheck struct {
	Member  string               `json:"member"`
	Would   bool                 `json:"would_decommission"`
	Reasons []membership.Blocker `json:"reasons"` // against it
	Owned   int                  `json:"owned_partitions"`
	Copies  int                  `json:"copies"`
}

// Decommission starts to move a member's partitions away and remove it (DM-1 to DM-9). Only a dry run
// has a result, which comes from this node's metadata.
func (s *Service) Decommission(ctx context.Context, by request.Caller, id string, in Input[DecommissionRequest]) (*DecommissionCheck, error) {
	req, err := in.read(by.MayAdminister())
	switch {
	case err != nil:
		return nil, err
	case !req.DryRun:
		_, err = decommission().run(ctx, s, by, peer.Change{Topic: id}, memberChange{AcceptLoss: req.AcceptLoss})
		return nil, s.finish(ctx, by, "cluster.decommission", id, 204, s.withReasons(err, id))
	case !slices.ContainsFunc(s.Members.Members(), func(m model.Member) bool { return m.ID == id }):
		return nil, &model.Refusal{Status: 404, Code: "member_not_found", Text: fmt.Sprintf("no member %q", id)}
	}
	d := s.Duties.Departure(id)
	return &DecommissionCheck{id, len(d.Blocked) == 0, append([]membership.Blocker{}, d.Blocked...), d.Led, d.Copies}, nil
}

// CancelDecommission keeps a member in the cluster (DM-6).
func (s *Service) CancelDecommission(ctx context.Context, by request.Caller, id string) error {
	if err := by.MayAdminister(); err != nil {
		return err
	}
	_, err := decommission().run(ctx, s, by, peer.Change{Topic: id}, memberChange{Abort: true})
	return s.finish(ctx, by, "cluster.decommission.cancel", id, 204, err)
}

// memberChange asks the leader to start or to cancel a decommission.
type memberChange struct {
	Abort      bool `json:"abort,omitempty"`
	AcceptLoss bool `json:"accept_loss,omitempty"`
}

func decommission() change[memberChange, none] {
	return change[memberChange, none]{op: noderpc.OpDecommission, name: "decommission", status: 204,
		apply: func(s *Service, ctx context.Context, ch peer.Change, req memberChange) (none, error) {
			if req.Abort {
				return none{}, s.Duties.Keep(ctx, ch.Caller, ch.Topic)
			}
			return none{}, s.withReasons(s.Duties.Decommission(ctx, ch.Caller, ch.Topic, req.AcceptLoss), ch.Topic)
		},
	}
}

// withReasons adds the reasons of a dry run to the conflict that rejects a decommission (DM-2). The
// leader's own list is kept; a leader of an older release sends none.
func (s *Service) withReasons(err error, id string) error {
	if err == nil {
		return nil
	}
	var details struct {
		Reasons []membership.Blocker `json:"reasons"`
	}
	r := request.Translate("", err)
	if r.Code != "conflict" || json.Unmarshal([]byte(r.Relayed), &details) == nil && details.Reasons != nil {
		return err
	}
	details.Reasons = append([]membership.Blocker{}, s.Duties.Departure(id).Blocked...)
	return &model.Refusal{Status: r.Status, Code: r.Code, Text: r.Text, Details: details}
}

// Forgotten is a server that Forget removed.
type Forgotten struct {
	ID    string `json:"id"`
	Voter bool   `json:"voter"`
}

// Forget removes a Raft server that never became a member (FG-1 to FG-9). It has a node RPC of its own.
func (s *Service) Forget(ctx context.Context, by request.Caller, id string) (Forgotten, error) {
	if err := by.MayAdminister(); err != nil {
		return Forgotten{}, err
	}
	voter, err := attempt(ctx, s, by, func(ctx context.Context, by *access.Caller) (bool, error) {
		forwarded := !s.Leader.LeaderIsHere()
		voter, err := s.Nodes.Forget(ctx, id, by.Identity())
		if _, responded := errors.AsType[*peer.StatusError](err); err != nil && forwarded && !responded {
			err = unanswered(ctx, err)
		}
		return voter, err
	})
	return Forgotten{id, voter}, request.Audit(s.Logger, by, "cluster.forget", id, 200, err)
}
