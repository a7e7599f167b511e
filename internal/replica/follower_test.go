package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/disk"
	"github.com/narad-mq/narad/internal/disktest"
	"github.com/narad-mq/narad/internal/peer"
)

func TestRS5CopyThatMissedNoRecordIsTakenInAgain(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		far := disktest.NewSim(2)
		b := p.join("b", far, 0)
		p.lead()
		p.commit(1)
		pass(5 * time.Second)
		p.leave("b")
		p.must(b.Close())
		p.leader.Touched() // an ack
		pass(10 * time.Second)
		p.join("b", far, 0)
		pass(time.Hour)
		if s := p.set(); len(s.InSync) != 2 {
			t.Errorf("an hour after b came back: %+v", s)
		}
	})
}

func TestRS12RateDoesNotHoldCommitsUp(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a"}, func(p *pair) {
		p.node.opts.CatchUpRate = 1 << 20
		p.lead()
		p.commit(8000)
		p.join("b", disktest.NewSim(2), 0)
		for len(p.set().InSync) < 2 {
			pass(time.Millisecond)
		}
		began := time.Now()
		p.commit(1)
		if took := time.Since(began); took > 10*time.Millisecond {
			t.Errorf("a commit waited %v for a copy in sync", took)
		}
	})
}

func TestRS15PositionsAreNotAheadOfTheirCopy(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a"}, func(p *pair) {
		p.lead()
		for range 5 {
			p.commit(8000)
		}
		p.must(disk.WriteFileAtomic(p.sim, partDir+"/consumer.position", []byte("at 40000")))
		p.hear = func(_ string, s *peer.CopyStep) error {
			if s.At.End > 0 {
				return errors.New("the leader is lost")
			}
			return nil
		}
		far := disktest.NewSim(2)
		b := p.join("b", far, 0)
		pass(5 * time.Second)
		if got, err := disk.ReadFile(far, partDir+"/consumer.position", 99); err == nil {
			t.Errorf("position %s beside a log that ends at %d", got, b.log.End())
		}
	})
}

// The leader commits faster than an answer comes back.
func TestRS2aCopyIsTakenInUnderConstantCommits(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a"}, func(p *pair) {
		p.hear = func(string, *peer.CopyStep) error { <-time.After(5 * time.Millisecond); return nil }
		p.join("b", disktest.NewSim(2), 0)
		p.lead()
		for range 200 {
			p.commit(1)
			pass(time.Millisecond)
		}
		if s := p.set(); len(s.InSync) != 2 {
			t.Errorf("%+v", s)
		}
	})
}
