package controller

import (
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
)

// Move is a copy of a partition, or its lead, on its way.
type Move struct {
	Topic     string
	Partition int
	From      string // "" = the copy is one more
	To        string // "" = the copy is one too many
	Reason    model.MoveReason
	Since     int64 // Unix milliseconds; 0 = nobody wished it: a copy fell out
}

// MovesOf is what is on its way in a partition: each copy that is missing with one that is to
// go, as far as there are both; or else the lead.
func MovesOf(topic string, partition int, s *model.ReplicaSet) (moves []Move) {
	if s == nil || s.Settled() {
		return nil
	}
	m := Move{Topic: topic, Partition: partition, Reason: s.Reason, Since: s.Since}
	if m.Reason == "" {
		m.Reason = model.MoveRepair
	}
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

// movesOf is what will be on its way by new wishes.
func (c *Controller) movesOf(wishes []wish) []Move {
	moves := []Move{}
	for i := range wishes {
		set := c.wished(&wishes[i])
		moves = append(moves, MovesOf(wishes[i].view.Name, wishes[i].index, &set)...)
	}
	return moves
}
