package admin

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/controller"
	"github.com/narad-mq/narad/internal/cluster/membership"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/service/request"
)

// Duties changes members and replica sets on the leader, which checks that caller is an admin. Only
// Departure works on any node.
type Duties interface {
	// Rebalance starts to move misplaced replicas, and returns the moves. A dry run returns all the
	// moves that a full rebalance needs, and changes nothing.
	Rebalance(ctx context.Context, caller access.Identity, dryRun bool) ([]controller.Move, error)
	// AbortMove cancels the move of a partition.
	AbortMove(ctx context.Context, caller access.Identity, key model.PartitionKey) error
	// RecoverPartition makes a replica that is out of sync the partition's leader.
	RecoverPartition(ctx context.Context, caller access.Identity, key model.PartitionKey, from string) error
	// Decommission starts to remove a member; lost gives up the messages that only a dead one has.
	Decommission(ctx context.Context, caller access.Identity, id string, lost bool) error
	// Keep cancels a decommission.
	Keep(ctx context.Context, caller access.Identity, id string) error
	// Departure reports how far a member is from leaving, by this node's metadata.
	Departure(id string) membership.Departure
}

// Move is a move of a replica, or of the leadership of a partition.
type Move struct {
	Topic      string           `json:"topic"`
	Partition  int              `json:"partition"`
	From       string           `json:"from"` // "" = a replica is added
	To         string           `json:"to"`   // "" = a replica is removed
	FromStatus string           `json:"from_status,omitempty"`
	ToStatus   string           `json:"to_status,omitempty"`
	Reason     model.MoveReason `json:"reason"`
	StartedAt  *time.Time       `json:"started_at,omitempty"`
	Blocked    string           `json:"blocked,omitempty"`

	// Only with detail, while a replica catches up, if the partition's leader reports them.
	Copied    *int64 `json:"copied_bytes,omitempty"`
	Remaining *int64 `json:"remaining_bytes,omitempty"`
}

// MoveList is a list of moves, by topic and partition.
type MoveList struct {
	Moves []Move `json:"moves"`
}

// ListMoves lists the moves in progress (MV-1). With detail, it asks how far each one is.
func (s *Service) ListMoves(ctx context.Context, by request.Caller, in Input[bool]) (MoveList, error) {
	detail, err := in.read(by.MayAdminister())
	if err != nil {
		return MoveList{}, err
	}
	moves := s.movesOf(s.underWay())
	if detail {
		askProgress(ctx, s.Stats, moves)
	}
	return MoveList{moves}, nil
}

// progressMax bounds the moves whose leaders are asked for their progress. After the loss of a member
// there may be very many, and most of them are queued.
const progressMax = 64

// askProgress fills in the progress of moves, and which are stuck, as the partitions' leaders report it.
func askProgress(ctx context.Context, r Stats, moves []Move) {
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
				return nil // the move is listed without progress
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

// notMember is the status of an id without a member record.
const notMember = "not_a_member"

// eachTopic calls f with every topic, by name.
func (s *Service) eachTopic(f func(*model.TopicView)) {
	for p := (Page{Limit: pageMax}); ; {
		var views []*model.TopicView
		views, p.Token = s.page(p)
		for _, v := range views {
			f(v)
		}
		if p.Token == "" {
			return
		}
	}
}

// underWay returns the moves in progress, by topic and partition.
func (s *Service) underWay() (moves []controller.Move) {
	s.eachTopic(func(v *model.TopicView) {
		for p, set := range v.Sets {
			moves = append(moves, controller.MovesOf(v.Name, p, set)...)
		}
	})
	return moves
}

// movesOf adds the status of the members involved to each move.
func (s *Service) movesOf(moves []controller.Move) []Move {
	status := map[string]string{"": ""}
	for _, m := range s.Members.Members() {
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
	list := make([]Move, 0, len(moves))
	for _, m := range moves {
		v := Move{Topic: m.Topic, Partition: m.Partition, From: m.From, To: m.To, FromStatus: of(m.From), ToStatus: of(m.To), Reason: m.Reason}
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
func (m *Move) blocked() string {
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

// Partition is a partition's replica set.
type Partition struct {
	Topic     string   `json:"topic"`
	Partition int      `json:"partition"`
	Leader    string   `json:"leader"`   // "" = nobody yet
	Replicas  []string `json:"replicas"` // the target replica set, the preferred leader first
	InSync    []string `json:"in_sync"`  // have every committed message
	Epoch     uint64   `json:"epoch"`
	Wanted    int      `json:"wanted"` // the topic's replicas setting
}

// PartitionList is the partitions of a page of topics.
type PartitionList struct {
	NextPageToken string      `json:"next_page_token"`
	Partitions    []Partition `json:"partitions"`
}

// ListPartitions lists the replica sets of a page of topics (MV-2).
func (s *Service) ListPartitions(by request.Caller, in Input[Page]) (PartitionList, error) {
	p, err := in.read(by.MayAdminister())
	if err != nil {
		return PartitionList{}, err
	}
	page, next := s.page(p)
	list := PartitionList{next, []Partition{}}
	volumes := map[string]model.ID{}
	for _, m := range s.Members.Members() {
		volumes[m.ID] = m.Instance
	}
	for _, v := range page {
		for i, leader := range v.Owners {
			list.Partitions = append(list.Partitions, placeOf(v, i, leader, volumes))
		}
	}
	return list, nil
}

// placeOf does not list a member as in sync if its data directory was replaced.
func placeOf(v *model.TopicView, p int, leader string, volumes map[string]model.ID) Partition {
	out := Partition{Topic: v.Name, Partition: p, Leader: leader, Replicas: []string{}, InSync: []string{}, Wanted: v.Copies()}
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

// Rebalance starts the moves that even out the members, or only plans them in a dry run (MV-3).
func (s *Service) Rebalance(ctx context.Context, by request.Caller, in Input[bool]) (MoveList, error) {
	dryRun, err := in.read(by.MayAdminister())
	if err != nil {
		return MoveList{}, err
	}
	moves, err := rebalance().run(ctx, s, by, peer.Change{}, rebalanceRequest{dryRun})
	if dryRun {
		return moves, err
	}
	return moves, s.finish(ctx, by, "cluster.rebalance", "", 200, err)
}

type rebalanceRequest struct {
	DryRun bool `json:"dry_run,omitempty"`
}

func rebalance() change[rebalanceRequest, MoveList] {
	return change[rebalanceRequest, MoveList]{op: noderpc.OpRebalance, name: "rebalance", status: 200,
		apply: func(s *Service, ctx context.Context, ch peer.Change, req rebalanceRequest) (MoveList, error) {
			moves, err := s.Duties.Rebalance(ctx, ch.Caller, req.DryRun)
			return MoveList{s.movesOf(moves)}, err
		},
	}
}

// PartitionChange recovers a partition from a replica that is out of sync (MV-5), or cancels its move (MV-4).
type PartitionChange struct {
	Partition int    `json:"partition"`
	From      string `json:"from,omitempty"` // the member whose replica becomes the leader; "" = cancel the move
}

// ChangePartition overrides the controller for one partition of a topic.
func (s *Service) ChangePartition(ctx context.Context, by request.Caller, topic string, in Input[PartitionChange]) error {
	req, err := in.read(by.MayAdminister())
	if err != nil {
		return err
	}
	_, err = changePartition().run(ctx, s, by, peer.Change{Topic: topic}, req)
	target := model.PartitionKey{Topic: topic, Partition: req.Partition}.String()
	if req.From == "" {
		return s.finish(ctx, by, "cluster.move.abort", target, 204, err)
	}
	return s.finish(ctx, by, "cluster.partition.recover", target, 204, err, slog.String("from", req.From))
}

func changePartition() change[PartitionChange, none] {
	return change[PartitionChange, none]{op: noderpc.OpChangePartition, name: "change partition", status: 204,
		apply: func(s *Service, ctx context.Context, ch peer.Change, req PartitionChange) (none, error) {
			key := model.PartitionKey{Topic: ch.Topic, Partition: req.Partition}
			if req.From == "" {
				return none{}, s.Duties.AbortMove(ctx, ch.Caller, key)
			}
			return none{}, s.Duties.RecoverPartition(ctx, ch.Caller, key, req.From)
		},
	}
}
