package replica

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// leaderless is metadata that takes no change while it is down.
type leaderless struct {
	*pair
	down *atomic.Bool
}

func (m leaderless) ChangeReplicas(ctx context.Context, c []catalog.ReplicaChange) error {
	if m.down.Load() {
		return errors.New("no leader")
	}
	return m.pair.ChangeReplicas(ctx, c)
}

// b has lost its log, and cannot be taken out for want of a Raft leader. Then the leader's disk hangs.
func TestRS7bLeaderYieldsToNoCopyThatLacksRecords(t *testing.T) {
	inBubble(t, []string{"a", "b", "c"}, []string{"a", "b", "c"}, func(p *pair) {
		p.join("b", disktest.NewSim(2), 0)
		p.join("c", disktest.NewSim(3), 0)
		down, hang := new(atomic.Bool), make(chan struct{})
		defer close(hang)
		p.node.opts.Metadata = leaderless{p, down}
		p.lead()
		pass(time.Second)
		p.commit(3)
		pass(time.Second)
		down.Store(true)
		p.join("b", disktest.NewSim(4), 0)
		p.leader.SidecarChanged()
		pass(2 * time.Second)
		p.sim.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "*.log", Hang: hang})
		go p.log.Append(make([]commitlog.Record, 1))
		pass(30 * time.Second)
		down.Store(false)
		if pass(5 * time.Second); p.set().Leader != "c" {
			t.Errorf("%+v", p.set())
		}
	})
}
