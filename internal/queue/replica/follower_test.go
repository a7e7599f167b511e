package replica

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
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
		p.leader.SidecarChanged() // an ack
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
		p.hear = func(_ string, s *peer.AppendRequest) error {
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
		p.hear = func(string, *peer.AppendRequest) error { <-time.After(5 * time.Millisecond); return nil }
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

// A copy comes back with records that were never committed, to a leader that has no news.
func TestRS10CopyThatWasCutHasWhatLiesBesideTheLog(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a"}, func(p *pair) {
		p.lead()
		p.commit(1)
		p.leader.End(model.ErrLogClosed)
		p.must(disk.WriteFileAtomic(p.sim, partDir+"/consumer.position", []byte("acked")))
		far := disktest.NewSim(2)
		_, err := p.join("b", far, 0).log.Append(make([]commitlog.Record, 1))
		p.must(err)
		p.lead()
		pass(time.Minute)
		if _, err := far.Stat(partDir + "/consumer.position"); err != nil || len(p.set().InSync) != 2 {
			t.Errorf("%v; %+v", err, p.set())
		}
	})
}

// A copy turns out to have everything, for only an answer was lost, while others use up the rate.
func TestRS12NoCommitWaitsBehindCatchingUp(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		p.node.opts.CatchUpRate = 1 << 20
		b := p.join("b", disktest.NewSim(2), 0)
		var lossy atomic.Bool
		p.hear = func(_ string, s *peer.AppendRequest) error {
			if !lossy.Load() {
				return nil
			}
			b.Take(s)
			return errors.New("lost")
		}
		p.lead()
		pass(time.Second)
		lossy.Store(true)
		p.commit(1)
		pass(5 * time.Second)
		p.node.mu.Lock()
		p.node.throttledUntil = time.Now().Add(time.Minute)
		p.node.mu.Unlock()
		lossy.Store(false)
		pass(retryMax)
		began := time.Now()
		p.commit(1)
		if took := time.Since(began); took > 0 {
			t.Errorf("a commit waited %v", took)
		}
		pass(time.Minute)
		p.comesBack(b)
	})
}

// The directory of a copy in sync is gone when a stint begins, and there is much to copy.
func TestRS5CopyThatLostItsLogIsTakenOut(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		p.open(1) // a step for each commit
		for range 20 {
			_, err := p.log.Commit(make([]commitlog.Record, 1))
			p.must(err)
		}
		p.hear = func(string, *peer.AppendRequest) error { <-time.After(time.Second / 2); return nil }
		b := p.join("b", disktest.NewSim(2), 0)
		p.lead()
		pass(2 * followerTimeout)
		if len(p.set().InSync) != 1 {
			t.Errorf("in sync with %d of %d committed records", b.log.End(), p.log.HighWatermark())
		}
		p.comesBack(b)
	})
}

// A copy comes back on its volume without its log: before it is missed, or when it may still take over.
func TestRS7aCopyThatLostItsLogMayNotTakeOver(t *testing.T) {
	for _, away := range []time.Duration{0, 2 * followerTimeout} {
		inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
			p.view.MinInSync = 2
			var refills atomic.Bool
			p.hear = func(_ string, s *peer.AppendRequest) error {
				if len(s.Chunk.Frames) > 0 && !refills.Load() {
					return errors.New("lost")
				}
				return nil
			}
			refills.Store(true)
			p.join("b", disktest.NewSim(2), 0)
			p.lead()
			p.commit(3)
			refills.Store(false)
			p.leave("b")
			pass(away)
			b := p.join("b", disktest.NewSim(3), 0)
			for range 3 {
				pass(max(sidecarInterval, retryMax))
				if _, ok := replicaset.FailOver(p.set(), 2, func(model.Volume) bool { return true }); ok {
					t.Errorf("away for %v: may lead with %d of 3 committed records: %+v", away, b.log.End(), p.set())
				}
			}
			refills.Store(true)
			p.comesBack(b)
		})
	}
}

// A request that its leader has given up on arrives behind a later one, at the same place of the log.
func TestRS10LateStepBringsNoOldPositionBack(t *testing.T) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		const name = partDir + "/consumer.position"
		sim := disktest.NewSim(2)
		c := p.join("b", sim, 0)
		var late *peer.AppendRequest
		p.hear = func(_ string, s *peer.AppendRequest) error {
			if late == nil && len(s.Files) > 0 {
				late = s
				return context.DeadlineExceeded
			}
			return nil
		}
		p.lead()
		p.commit(1)
		for _, position := range []string{"old", "new"} {
			p.must(disk.WriteFileAtomic(p.sim, name, []byte(position)))
			p.must(p.leader.Flush(p.t.Context()))
		}
		c.Take(late)
		pass(time.Minute)
		if b, err := disk.ReadFile(sim, name, fileBytesMax); string(b) != "new" {
			p.t.Errorf("the copy has %q, %v", b, err)
		}
	})
}
