package httpapi

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/controller"
	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Duties are the leader's for members and copies, which it does on behalf of caller, an admin.
// All but Departure are asked for on the leader alone.
type Duties interface {
	// Rebalance has copies set out now that should be elsewhere, and returns them; as a dry run
	// it returns all that are to move in the end, and changes nothing.
	Rebalance(ctx context.Context, caller access.Identity, dryRun bool) ([]controller.Move, error)
	// AbortMove has a partition stay where it is.
	AbortMove(ctx context.Context, caller access.Identity, key model.PartitionKey) error
	// RecoverPartition has it go on from a member's copy that is not in sync.
	RecoverPartition(ctx context.Context, caller access.Identity, key model.PartitionKey, from string) error
	// Decommission has a member leave the cluster; lost gives up what only a dead one has.
	Decommission(ctx context.Context, caller access.Identity, id string, lost bool) error
	// Keep ends a decommission.
	Keep(ctx context.Context, caller access.Identity, id string) error
	// Departure is how far a member is from leaving, by this node's replica, whoever leads.
	Departure(id string) membership.Departure
}

// moveView is a copy of a partition on its way, or its lead.
type moveView struct {
	Topic      string           `json:"topic"`
	Partition  int              `json:"partition"`
	From       string           `json:"from"` // "" = one copy more
	To         string           `json:"to"`   // "" = one copy fewer
	FromStatus string           `json:"from_status,omitempty"`
	ToStatus   string           `json:"to_status,omitempty"`
	Reason     model.MoveReason `json:"reason"`
	StartedAt  *time.Time       `json:"started_at,omitempty"`
	Blocked    string           `json:"blocked,omitempty"`

	// With detail, for a copy that is being made, where the leader of its partition says.
	Copied    *int64 `json:"copied_bytes,omitempty"`
	Remaining *int64 `json:"remaining_bytes,omitempty"`
}

// listMoves serves GET /v1/cluster/moves (MV-1).
func (a *API) listMoves(c *call, be *Backends) error {
	detail, err := a.clusterRead(c)
	if err != nil {
		return err
	}
	moves := movesOf(be, underWay(be))
	if detail {
		askProgress(c.req.Context(), be.Router, moves)
	}
	return a.sendMoves(c, moves)
}

// progressMax bounds the moves whose leaders are asked how far they are: after the loss of a member
// there may be very many, most of which wait for their turn.
const progressMax = 64

// askProgress fills in how far copies are, and which get no further, as their partitions' leaders say.
func askProgress(ctx context.Context, r Router, moves []moveView) {
	ctx, cancel := context.WithTimeout(ctx, statusWait)
	defer cancel()
	var asked errgroup.Group
	asked.SetLimit(16)
	for i := range moves[:min(len(moves), progressMax)] {
		m := &moves[i]
		if m.To == "" || m.Blocked != "" {
			continue
		}
		asked.Go(func() error {
			d, err := r.Describe(ctx, m.Topic, m.Partition)
			if err != nil || len(d.Stats) != 1 {
				return nil // its line goes without
			}
			if left, ok := d.Stats[0].BehindBytes[m.To]; ok {
				copied := max(d.Stats[0].SizeBytes-left, 0)
				m.Copied, m.Remaining = &copied, &left
			}
			if slices.Contains(d.Stats[0].Stuck, m.To) {
				m.Blocked = "target_stuck"
			}
			return nil
		})
	}
	_ = asked.Wait()
}

func (a *API) sendMoves(c *call, moves []moveView) error {
	return a.sendJSON(c, 200, struct {
		Moves []moveView `json:"moves"`
	}{moves})
}

// notMember is the status of an id without a member record.
const notMember = "not_a_member"

// eachTopic calls f with every topic, by name.
func eachTopic(be *Backends, f func(*model.TopicView)) {
	for after, more := "", true; more; {
		var page []*model.TopicView
		page, more = be.Directory.ListTopics(after, pageMax)
		for _, v := range page {
			after = v.Name
			f(v)
		}
		more = more && len(page) > 0
	}
}

// underWay are the copies on their way, by topic and partition.
func underWay(be *Backends) (moves []controller.Move) {
	eachTopic(be, func(v *model.TopicView) {
		for p, set := range v.Sets {
			moves = append(moves, controller.MovesOf(v.Name, p, set)...)
		}
	})
	return moves
}

// movesOf says of moves how the members are that have to do with them.
func movesOf(be *Backends, moves []controller.Move) []moveView {
	status := map[string]string{"": ""}
	for _, m := range be.Members.Members() {
		status[m.ID] = memberStatus(&m)
		if m.Draining && m.Status == model.MemberAlive {
			status[m.ID] = "draining"
		}
	}
	of := func(id string) string {
		if s, ok := status[id]; ok {
			return s
		}
		return notMember
	}
	list := make([]moveView, 0, len(moves))
	for _, m := range moves {
		v := moveView{Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To, FromStatus: of(m.From), ToStatus: of(m.To), Reason: m.Reason}
		if m.Since != 0 {
			at := time.UnixMilli(m.Since).UTC()
			v.StartedAt = &at
		}
		v.Blocked = v.blocked()
		list = append(list, v)
	}
	return list
}

// blocked is why a move cannot go on; "" = it can.
func (m *moveView) blocked() string {
	switch {
	case m.ToStatus == notMember:
		return "target_not_member"
	case m.ToStatus == "dead":
		return "target_dead"
	case m.FromStatus == "dead":
		return "source_dead"
	}
	return ""
}

// partitionView is where a partition is.
type partitionView struct {
	Topic     string   `json:"topic"`
	Partition int      `json:"partition"`
	Leader    string   `json:"leader"`   // "" = nobody yet
	Replicas  []string `json:"replicas"` // meant to have a copy, the preferred leader first
	InSync    []string `json:"in_sync"`  // have every committed message
	Epoch     uint64   `json:"epoch"`
	Wanted    int      `json:"wanted"` // copies that its topic is to have
}

// listPartitions serves GET /v1/cluster/partitions (MV-2): of a page of topics at a time.
func (a *API) listPartitions(c *call, be *Backends) error {
	if err := c.caller.MayAdminister(); err != nil {
		return err
	}
	names := [...]string{"limit", "page_token"}
	var p [len(names)]param
	if err := queryParams(c.query, names[:], p[:]); err != nil {
		return err
	}
	limit, err := pageLimit(p[0])
	if err != nil {
		return err
	}
	page, more := be.Directory.ListTopics(p[1].value, limit)
	answer := struct {
		NextPageToken string          `json:"next_page_token"`
		Partitions    []partitionView `json:"partitions"`
	}{Partitions: []partitionView{}}
	volumes := map[string]model.ID{}
	for _, m := range be.Members.Members() {
		volumes[m.ID] = m.Instance
	}
	for _, v := range page {
		for i, leader := range v.Owners {
			answer.Partitions = append(answer.Partitions, placeOf(v, i, leader, volumes))
		}
	}
	if more && len(page) > 0 {
		answer.NextPageToken = page[len(page)-1].Name
	}
	return a.sendJSON(c, 200, answer)
}

// placeOf leaves out of those in sync who has another volume by now than the record says.
func placeOf(v *model.TopicView, p int, leader string, volumes map[string]model.ID) partitionView {
	out := partitionView{Topic: v.Name, Partition: p, Leader: leader, Replicas: []string{}, InSync: []string{}, Wanted: v.Copies()}
	set := v.SetOf(p)
	switch {
	case set != nil:
		out.Replicas, out.Epoch = set.Replicas, set.Epoch
		for _, volume := range set.InSync {
			if !volumes[volume.Node].Differs(volume.Instance) {
				out.InSync = append(out.InSync, volume.Node)
			}
		}
	case leader != "":
		out.Replicas, out.InSync = []string{leader}, []string{leader}
	}
	return out
}

// rebalanceRequest is what the leader is asked for.
type rebalanceRequest struct {
	DryRun bool `json:"dry_run,omitempty"`
}

// rebalance serves POST /v1/cluster/rebalance (MV-3).
func (a *API) rebalance(c *call, be *Backends) error {
	var ask rebalanceRequest
	names := [...]string{"dry_run"}
	err := c.caller.MayAdminister()
	switch {
	case c.onBehalf: // the leader looks at the caller again
		err = a.readJSON(c, errBodyTooLarge, &ask)
	case err == nil:
		err = flags(c.query, names[:], &ask.DryRun)
	}
	if err != nil {
		return err
	}
	ctx, cancel := a.changeContext(c.req)
	defer cancel()
	if c.mustForward(be) {
		body, err := json.Marshal(ask)
		if err != nil {
			return fmt.Errorf("encode a rebalance: %w", err)
		}
		change := peer.Change{Caller: c.caller.Identity(), JSON: body}
		if !ask.DryRun {
			return a.forward(c, be, forwarded{change: change, event: "cluster.rebalance"})
		}
		answer, err := askLeader(ctx, be.Forward, c.route.change, change)
		if err == nil {
			c.relay(answer)
		}
		return err
	}
	moves, err := be.Duties.Rebalance(ctx, c.caller.Identity(), ask.DryRun)
	if !ask.DryRun {
		err = a.audited(c, "cluster.rebalance", "", 200, err)
	}
	if err != nil {
		return err
	}
	return a.sendMoves(c, movesOf(be, moves))
}
