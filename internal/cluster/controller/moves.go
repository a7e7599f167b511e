package controller

import (
	"cmp"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// Move is a replica move or a leadership transfer that is in progress for a partition.
type Move struct {
	Topic     string
	Partition int
	From      string // "" if a replica is only being added
	To        string // "" if a replica is only being removed
	Reason    model.MoveReason
	Since     int64 // Unix milliseconds; 0 if the move was not planned: a replica fell out of sync
}

// MovesOf returns the moves in progress for a partition. It pairs each missing replica with one that is to be
// removed, as long as there are both. If no replica is moving, it returns the pending leadership transfer.
func MovesOf(topic string, partition int, s *model.ReplicaSet) (moves []Move) {
	if s == nil || s.Settled() {
		return nil
	}
	m := Move{Topic: topic, Partition: partition, Reason: s.Reason, Since: s.Since}
	m.Reason = cmp.Or(m.Reason, model.MoveRepair)
	var from, to []string
	for _, v := range s.InSync {
		if !slices.Contains(s.Replicas, v.Node) {
			from = append(from, v.Node)
		}
	}
	for _, id := range s.Replicas {
		if _, ok := model.VolumeOf(s.InSync, id); !ok {
			to = append(to, id)
		}
	}
	if len(from)+len(to) == 0 && len(s.Eligible) > 0 {
		from = []string{s.Eligible[0].Node}
	} else if len(from)+len(to) == 0 {
		from, to = []string{s.Leader}, s.Replicas[:1]
	}
	for i := range max(len(from), len(to)) {
		m.From, m.To = at(from, i), at(to, i)
		moves = append(moves, m)
	}
	return moves
}

func at(ids []string, i int) string {
	if i < len(ids) {
		return ids[i]
	}
	return ""
}

// movesOf returns the moves that the given target changes would start.
func (c *Controller) movesOf(wishes []targetChange) []Move {
	moves := []Move{}
	for i := range wishes {
		set := c.withTarget(&wishes[i])
		moves = append(moves, MovesOf(wishes[i].view.Name, wishes[i].index, &set)...)
	}
	return moves
}
