package replica

import (
	"errors"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func (p *pair) wantStuck(nodes ...string) {
	p.t.Helper()
	if got := p.leader.Stuck(); !slices.Equal(got, nodes) {
		p.t.Errorf("%v are stuck, want %v", got, nodes)
	}
}

func TestRS13aLeadersOwnDiskIsNotHeldAgainstACopy(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		b := p.join("b", disktest.NewSim(2), 0)
		p.lead()
		p.commit(3)
		p.leave("b")
		p.commit(3)
		p.leader.End(model.ErrLogClosed)
		p.must(p.log.Close())
		p.open(0)
		p.lead()
		p.commit(3)
		p.sim.Fail(disktest.Rule{Op: disktest.OpOpen, Err: syscall.EMFILE})
		p.mu.Lock()
		p.copies["b"] = b
		p.mu.Unlock()
		pass(2 * stuckAfter)
		if len(p.set().InSync) != 1 {
			t.Fatal("the copy came about")
		}
		p.wantStuck()
	})
}

// The member answers all but what has frames, and its log ends ever later, for it drops what its leader did.
func TestRS13aRetentionGetsNoCopyFurther(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a"}, func(p *pair) {
		p.must(p.log.Close())
		p.open(256)
		b := p.join("b", disktest.NewSim(2), 256)
		p.hear = func(_ string, s *peer.AppendRequest) error {
			if len(s.Chunk.Frames) > 0 {
				return errors.New("lost")
			}
			return nil
		}
		p.lead()
		for range 5 {
			p.commit(3)
			last := p.log.End()
			p.commit(3)
			p.must(p.log.DropBefore(last))
			p.leader.Trimmed()
			pass(20 * time.Second)
		}
		if b.log.End() == 0 {
			t.Fatal("the copy dropped nothing")
		}
		p.wantStuck("b")
	})
}
