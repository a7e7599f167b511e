package controller

import (
	"context"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// leaderTerm is the loop's state for one term of this node as the Raft leader. Its durations are loop time: how long
// the loop had run in the term.
type leaderTerm struct {
	term       uint64
	elapsed    time.Duration
	lastPoll   time.Time // time of the last poll
	ticks      int
	heartbeats map[string]heartbeat // by member id
	members    uint64               // version of the member table that heartbeats reflects
	arrived    time.Duration        // when a member last turned alive
	sweepDue   bool                 // members have arrived, or the last sweep left work undone

	placed   uint64 // version of the topics at which every partition was assigned
	scanned  bool   // placed is valid
	refusing bool   // the breaker is open
	drained  bool   // the error about all members draining has been logged
	orphans  map[model.PartitionKey]bool
	failover failoverState
	planned  planned
	stuck    stuckCopies
}

// heartbeat is a member's last heartbeat and the loop time at which it was first seen.
type heartbeat struct {
	at     int64 // timestamp in the member record
	since  time.Duration
	status model.MemberStatus
}

// lastResponse is a member's last response to a Raft heartbeat. since is its loop time, which is at most one poll
// interval before the loop first saw it.
type lastResponse struct {
	at      time.Time
	since   time.Duration
	stalled bool          // the member's metadata replica is stalled
	moved   time.Duration // the last poll at which it was not stalled
}

// poll runs one iteration of the loop. It returns false if this node has no active term as the leader.
func (c *Controller) poll(ctx context.Context) bool {
	if c.termLock.Acquire(ctx, 1) != nil {
		return false // closing
	}
	defer c.termLock.Release(1)
	term := c.store.LeaderTerm()
	if c.term != nil && c.term.term != term {
		c.endTerm()
	}
	if term == 0 || c.term == nil && !c.beginTerm(ctx, term) {
		return false
	}
	r := c.term
	now := c.clock.Now()
	r.elapsed += min(now.Sub(r.lastPoll), stallMax)
	r.lastPoll = now
	c.observe()
	c.failOver(ctx)
	c.formingLeft() // starts the forming timer before the first create
	switch {
	case r.elapsed >= time.Duration(r.ticks+1)*tickEvery:
		r.ticks++
		c.markDead(ctx)
		c.findStuck(ctx)
		c.sweep(ctx)
		if r.ticks%pruneTicks == 0 {
			c.prune(ctx)
		}
	case r.sweepDue && c.arrivalsOver():
		c.sweep(ctx)
	}
	c.replan(ctx)
	return true
}

// beginTerm starts a term after a Raft barrier. It returns false if the barrier failed.
func (c *Controller) beginTerm(ctx context.Context, term uint64) bool {
	if err := c.store.Barrier(ctx); err != nil {
		c.log.Debug("controller: raft barrier of a new term failed", "term", term, "err", err)
		return false
	}
	c.term = &leaderTerm{
		term: term, lastPoll: c.clock.Now(), heartbeats: map[string]heartbeat{}, orphans: map[model.PartitionKey]bool{},
		failover: failoverState{logged: map[string]bool{}, stalled: map[model.PartitionKey]bool{}},
		stuck:    stuckCopies{last: map[string]time.Duration{}, away: map[string]time.Duration{}},
	}
	c.log.Info("controller: leadership gained", "node", c.self, "term", term)
	c.observe()
	c.prune(ctx)
	return true
}

// endTerm discards the term's state, because observations from one term are not valid in another.
func (c *Controller) endTerm() {
	c.log.Info("controller: leadership lost", "node", c.self, "term", c.term.term)
	c.term = nil
	c.metrics.reset()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forming = time.Time{}
}

// observe records the heartbeats that are new since the last poll, and the members that became alive.
func (c *Controller) observe() {
	r := c.term
	version := c.store.Version(catalog.DomainMembers)
	if len(r.heartbeats) > 0 && version == r.members {
		return
	}
	r.members = version
	members := c.store.Members()
	known := make(map[string]heartbeat, len(members))
	for _, m := range members {
		old, ok := r.heartbeats[m.ID]
		h := heartbeat{at: m.HeartbeatAt, since: r.elapsed, status: m.Status}
		if ok && old.at == m.HeartbeatAt {
			h.since = old.since
		}
		known[m.ID] = h
		if m.Status != model.MemberAlive || ok && old.status == model.MemberAlive {
			continue
		}
		r.arrived, r.sweepDue = r.elapsed, true
		if ok {
			c.log.Info("controller: member seen alive again", "member", m.ID)
		}
	}
	r.heartbeats = known
}

// arrivalsOver tells whether a sweep for arrivals may begin: every voter is alive, or the
// last arrival was 1 s ago.
func (c *Controller) arrivalsOver() bool {
	if c.term.elapsed-c.term.arrived >= settleWait {
		return true
	}
	voters, _, alive := registered(c.store.Servers(), c.store.Members())
	return alive == voters
}
