package admin

import (
	"context"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/cluster/peer"
)

// nodeStatusView is node_status: what a member reports about itself, and the moves to it.
type nodeStatusView struct {
	peer.NodeStatus
	Moves []inboundMove `json:"moves"`
}

// inboundMove is a move in the deprecated form of node_status.moves (CPT-5).
type inboundMove struct {
	Topic       string    `json:"topic"`
	Partition   int       `json:"partition"`
	Source      string    `json:"source"`
	Target      string    `json:"target"`
	StartedAt   time.Time `json:"started_at"`
	Phase       string    `json:"phase"`
	Attempts    int       `json:"attempts"`
	CopiedBytes int64     `json:"copied_bytes"`
	Blocked     string    `json:"blocked,omitempty"`
}

// addDetail fills in node_status. The members and the leaders of moving partitions are asked at
// the same time, so that both together take at most statusWait.
func (s *Service) addDetail(ctx context.Context, list []Member) {
	moves := s.movesOf(s.underWay())
	var wg sync.WaitGroup
	wg.Go(func() { askProgress(ctx, s.Stats, moves) })
	askStatus(ctx, s.Nodes, list)
	wg.Wait()
	for _, m := range list {
		if m.NodeStatus != nil {
			m.NodeStatus.Moves = movesTo(m.ID, moves)
		}
	}
}

func movesTo(member string, moves []Move) []inboundMove {
	list := []inboundMove{}
	for _, m := range moves {
		if m.To != member {
			continue
		}
		in := inboundMove{Topic: m.Topic, Partition: m.Partition, Source: m.From, Target: m.To, Phase: "moving", Attempts: 1, Blocked: m.Blocked}
		if m.Blocked != "" {
			in.Phase = "blocked"
		}
		if m.StartedAt != nil {
			in.StartedAt = *m.StartedAt
		}
		if m.Copied != nil {
			in.CopiedBytes = *m.Copied
		}
		list = append(list, in)
	}
	return list
}
