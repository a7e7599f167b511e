package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// LeaderIsHere reports whether this node leads.
func (m *Membership) LeaderIsHere() bool { return m.store.IsLeader() }

// LeaderAddr is the API address of the leader; model.ErrUnavailable while it is not known.
func (m *Membership) LeaderAddr() (string, error) {
	id, addr := m.Hint()
	if addr == "" {
		return "", fmt.Errorf("%w: no address of a raft leader is known (leader %q)", model.ErrUnavailable, id)
	}
	return addr, nil
}

// Change has the leader, which is another node, make a change of metadata. It gives up, with
// the outcome unknown, once this node sees that the leader it asked leads no more: a leader
// that died does not answer.
func (m *Membership) Change(ctx context.Context, op noderpc.Op, ch peer.Change) (peer.Answer, error) {
	addr, err := m.LeaderAddr()
	if err != nil {
		return peer.Answer{}, err
	}
	ctx, cancel := m.whileLeads(ctx)
	defer cancel()
	return m.nodes.Change(ctx, addr, op, ch)
}

// leaderPoll is how often a change that waits for the leader looks whether it still leads.
const leaderPoll = 100 * time.Millisecond

// whileLeads returns a context that ends when the leader known here is another than now,
// or none.
func (m *Membership) whileLeads(ctx context.Context) (context.Context, context.CancelFunc) {
	asked, _ := m.store.Leader()
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		timer := m.clock.NewTimer(leaderPoll)
		defer timer.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-timer.C():
			}
			if now, _ := m.store.Leader(); now != asked {
				cancel()
				return
			}
			timer.Reset(leaderPoll)
		}
	}()
	return ctx, cancel
}
