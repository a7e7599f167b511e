package replica

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// withFollower runs f with a leader and the in-sync follower b, which both have one committed record.
func withFollower(t *testing.T, f func(p *pair, b *Follower)) {
	inBubble(t, []string{"a", "b"}, []string{"a", "b"}, func(p *pair) {
		b := p.join("b", disktest.NewSim(2), 0)
		p.lead()
		p.commit(1)
		pass(3 * time.Second)
		p.leader.Update()
		synctest.Wait()
		f(p, b)
	})
}

// commitDuringSync starts a commit of one record whose local fsync hangs. finish lets the fsync succeed or fail, and
// returns the result of the commit.
func (p *pair) commitDuringSync() (finish func(fails bool) error) {
	hang, done := make(chan struct{}), make(chan error, 1)
	p.sim.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.log", Hang: hang})
	p.must(p.leader.Ready())
	go func() {
		first, err := p.leader.Append(make([]commitlog.Record, 1))
		if err == nil {
			err = p.leader.Confirm(first + 1)
		}
		done <- err
	}()
	synctest.Wait()
	return func(fails bool) error {
		if fails {
			p.sim.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.log"})
		}
		close(hang)
		return <-done
	}
}

func (p *pair) onRequest(hear func(s *peer.AppendRequest) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hear = func(_ string, s *peer.AppendRequest) error { return hear(s) }
}

func TestRS2bFollowersSyncWhileTheLeaderDoes(t *testing.T) {
	withFollower(t, func(p *pair, b *Follower) {
		p.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log"})
		var requests atomic.Int32
		p.onRequest(func(*peer.AppendRequest) error { requests.Add(1); return nil })
		finish := p.commitDuringSync()
		pass(5 * time.Second)
		if b.log.End() != 2 || p.log.HighWatermark() != 1 || b.log.HighWatermark() != 1 {
			t.Errorf("the follower ends at %d; the high watermarks are %d and %d", b.log.End(), p.log.HighWatermark(), b.log.HighWatermark())
		}
		p.must(finish(false))
		if synctest.Wait(); p.log.HighWatermark() != 2 || requests.Load() != 1 || len(p.set().InSync) != 2 {
			t.Errorf("committed up to %d with %d requests; %+v", p.log.HighWatermark(), requests.Load(), p.set())
		}
	})
}

// The follower's confirmation of the failed frame arrives before or after the failure. It must not count for the record
// that gets the same offset. The leader's disk fails reads too.
func TestRS2bFailedFrameIsTruncatedBeforeAnythingElse(t *testing.T) {
	for name, late := range map[string]bool{"confirmed before": false, "confirmed after": true} {
		t.Run(name, func(t *testing.T) {
			withFollower(t, func(p *pair, b *Follower) {
				frames, cuts := make(chan struct{}), make(chan struct{})
				p.onRequest(func(s *peer.AppendRequest) error {
					if s.Cut && s.At != invalidPlace() {
						<-cuts
					} else if late && len(s.Chunk.Frames) > 0 {
						<-frames
					}
					return nil
				})
				p.sim.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log"})
				if err := p.commitDuringSync()(true); !errors.Is(err, model.ErrLogPoisoned) {
					t.Errorf("the commit returned %v", err)
				}
				settled := make(chan error, 1)
				go func() { settled <- p.leader.Settled() }()
				synctest.Wait()
				close(frames)
				if synctest.Wait(); b.log.End() != 2 || len(settled) > 0 {
					t.Errorf("the follower ends at %d; a lookup may start: %v", b.log.End(), len(settled) > 0)
				}
				close(cuts)
				if p.must(<-settled); b.log.LogEnd() != p.log.LogEnd() {
					t.Errorf("the follower is at %+v, its leader at %+v", b.log.LogEnd(), p.log.LogEnd())
				}
				p.sim.ClearRules()
				pass(time.Minute)
				if p.commit(1); b.log.LogEnd() != p.log.LogEnd() || p.log.End() != 2 || p.set().Leader != "a" {
					t.Errorf("the follower is at %+v, its leader at %+v; %+v", b.log.LogEnd(), p.log.LogEnd(), p.set())
				}
			})
		})
	}
}

// A follower that is probed during the fsync has more than the leader's log. It is neither truncated, nor taken for a
// sign that the leader has lost records.
func TestRS2bProbeDuringTheSyncKeepsTheFrame(t *testing.T) {
	withFollower(t, func(p *pair, b *Follower) {
		finish := p.commitDuringSync()
		v, _ := p.Topic("t")
		p.must(p.ChangeReplicas(t.Context(), []catalog.ReplicaChange{RequestRecheck(v, 0)}))
		p.onRequest(func(s *peer.AppendRequest) error {
			if s.Cut && s.At != invalidPlace() {
				t.Errorf("the follower is to truncate to %+v", s.To)
			}
			return nil
		})
		p.leader.Update()
		if pass(time.Second); p.set().Leader != "a" {
			t.Errorf("leadership moved: %+v", p.set())
			p.leader.Update()
		}
		if p.must(finish(false)); b.log.LogEnd() != p.log.LogEnd() {
			t.Errorf("the follower is at %+v, its leader at %+v", b.log.LogEnd(), p.log.LogEnd())
		}
	})
}

// Replicas that share storage stall together, and the leader's fsync is the first to return. The follower then has its
// whole timeout left, whether or not the sidecar files became due during the stall.
func TestRS2bTheLeadersSyncDoesNotCountAgainstAFollower(t *testing.T) {
	for name, c := range map[string]struct {
		sidecars bool
		later    time.Duration // than the leader
		inSync   int
	}{
		"just in time":      {later: followerTimeout - 1, inSync: 2},
		"with sidecars due": {sidecars: true, later: followerTimeout - 1, inSync: 2},
		"too late":          {later: followerTimeout, inSync: 1},
	} {
		t.Run(name, func(t *testing.T) {
			withFollower(t, func(p *pair, _ *Follower) {
				stall := make(chan struct{})
				p.onRequest(func(*peer.AppendRequest) error { <-stall; return nil })
				finish := p.commitDuringSync()
				if c.sidecars {
					p.leader.SidecarChanged()
				}
				pass(2 * followerTimeout)
				p.leader.recheck()
				done := make(chan error, 1)
				go func() { done <- finish(false) }()
				pass(c.later)
				p.leader.recheck()
				if synctest.Wait(); len(p.set().InSync) != c.inSync {
					t.Errorf("want %d in sync: %+v", c.inSync, p.set())
				}
				close(stall)
				p.leader.Update()
				p.must(<-done)
			})
		})
	}
}
