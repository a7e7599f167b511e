package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// LeaderIsHere reports whether this node is the Raft leader.
func (m *Membership) LeaderIsHere() bool { return m.store.IsLeader() }

// LeaderAddr returns the leader's API address, or model.ErrUnavailable while it is unknown.
func (m *Membership) LeaderAddr() (string, error) {
	id, addr := m.Hint()
	if addr == "" {
		return "", fmt.Errorf("%w: no address of a raft leader is known (leader %q)", model.ErrUnavailable, id)
	}
	return addr, nil
}

// Change forwards a metadata change to the leader, which must be another node. It gives up, with the outcome unknown,
// as soon as this node sees the leader change, because a leader that died will never respond.
func (m *Membership) Change(ctx context.Context, op noderpc.Op, ch peer.Change) (peer.Answer, error) {
	addr, err := m.LeaderAddr()
	if err != nil {
		return peer.Answer{}, err
	}
	ctx, cancel := m.untilLeaderChanges(ctx)
	defer cancel()
	return m.nodes.Change(ctx, addr, op, ch)
}

// leaderPoll is how often a forwarded change checks that the leader is still the same.
const leaderPoll = 100 * time.Millisecond

// untilLeaderChanges returns a context that is canceled when this node sees a different leader, or none.
func (m *Membership) untilLeaderChanges(ctx context.Context) (context.Context, context.CancelFunc) {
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
