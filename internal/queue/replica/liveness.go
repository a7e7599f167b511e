package replica

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// A node that is down is waited for once, not once per partition (RS-5a). While its link knows it to be down, every
// follower on it counts as timed out as soon as it is sent anything. The leader then removes the follower from InSync
// by the usual change of the replica set, so the commit rule stays the same. Idle partitions are not touched.

const (
	// downFor is how long a node counts as down after the last sign of it. Retries renew it sooner than that.
	downFor = 5 * time.Second
	// inquireAfter is how long a request on a quiet link is pending until the Raft leader is asked about the node.
	inquireAfter = 50 * time.Millisecond
	// inquireEvery is the pause between two such questions, and inquireFor the time for all of them. By then the link
	// has timed the node out by itself.
	inquireEvery = 250 * time.Millisecond
	inquireFor   = 2 * followerTimeout
)

// liveness is what a link knows about whether its node responds.
type liveness struct {
	mu               sync.Mutex // guards what follows; taken after a leader's
	responded        time.Time  // when the last response came
	failed           time.Time  // when a request last failed
	failing          time.Time  // since when all requests have failed; zero = the last one did not
	downUntil        time.Time
	askingRaftLeader bool // a goroutine asks the Raft leader
}

// down reports whether the node is known to be down.
func (k *link) down() bool {
	k.liveness.mu.Lock()
	defer k.liveness.mu.Unlock()
	return !k.liveness.downUntil.IsZero() && k.n.opts.Clock.Now().Before(k.liveness.downUntil)
}

// noteOutcome records the outcome of a request. Only a failed request without records marks a node down: a slow
// node may fail the large ones and respond to the rest.
func (k *link) noteOutcome(sent time.Time, steps []peer.AppendRequest, answers []peer.AppendResponse, err error) {
	now := k.n.opts.Clock.Now()
	k.updateLiveness(func(v *liveness) (down bool) {
		if err == nil {
			if slices.ContainsFunc(answers, func(a peer.AppendResponse) bool { return a.Status == peer.AppendStopping }) {
				return true
			}
			v.responded, v.failing, v.downUntil = now, time.Time{}, time.Time{}
			return false
		}
		if v.failing.IsZero() || now.Sub(v.failed) > downFor {
			v.failing = sent
			if v.responded.After(sent) {
				v.failing = v.responded
			}
		}
		v.failed = now
		return now.Before(v.downUntil) || !carriesData(steps) && now.Sub(v.failing) >= followerTimeout
	})
}

// updateLiveness runs update under the lock, and marks the node down if update returns true. If the node was not
// down before, the leaders that wait for it stop waiting.
func (k *link) updateLiveness(update func(*liveness) (down bool)) {
	v, now := &k.liveness, k.n.opts.Clock.Now()
	v.mu.Lock()
	was, down := now.Before(v.downUntil), update(v)
	if down {
		v.downUntil = now.Add(downFor)
	}
	v.mu.Unlock()
	if was || !down {
		return
	}
	for _, l := range k.n.leaders() {
		l.mu.Lock()
		if slices.ContainsFunc(l.followers, func(f *follower) bool { return f.link == k && f.busy }) {
			l.reconcile()
		}
		l.mu.Unlock()
	}
}

// inquire is called before each request. A link that was quiet knows nothing about its node, but the Raft leader
// sends it heartbeats all the time. So unless the node responds at once, the Raft leader is asked about it.
func (k *link) inquire(sent time.Time) {
	v := &k.liveness
	v.mu.Lock()
	defer v.mu.Unlock()
	if k.n.opts.Unreachable == nil || v.askingRaftLeader || sent.Before(v.downUntil) || sent.Sub(v.responded) < followerTimeout {
		return
	}
	v.askingRaftLeader = k.n.workers.Go(func() {
		ctx, cancel := context.WithTimeout(k.n.ctx, inquireFor)
		defer cancel()
		for pause := inquireAfter; clock.Sleep(ctx, k.n.opts.Clock, pause) && k.livenessUnknown(sent); pause = inquireEvery {
			if ids, err := k.n.opts.Unreachable(ctx); err == nil && slices.Contains(ids, k.node) {
				k.updateLiveness(func(v *liveness) bool { return v.responded.Before(sent) })
				break
			}
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		v.askingRaftLeader = false
	})
}

// livenessUnknown reports whether the node has neither responded since a request was sent nor been marked down.
func (k *link) livenessUnknown(sent time.Time) bool {
	k.liveness.mu.Lock()
	defer k.liveness.mu.Unlock()
	return k.liveness.responded.Before(sent) && !sent.Before(k.liveness.downUntil)
}

// leaders returns the leaders on this node that have not ended.
func (n *Node) leaders() []*Leader {
	n.monitor.mu.Lock()
	defer n.monitor.mu.Unlock()
	return slices.Collect(maps.Keys(n.monitor.leaders))
}

// carriesData reports whether a request has records or files.
func carriesData(steps []peer.AppendRequest) bool {
	return slices.ContainsFunc(steps, func(s peer.AppendRequest) bool { return len(s.Chunk.Frames)+len(s.Files) > 0 })
}
