package controller

import (
	"context"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// leaderTerm is what the loop knows in one term of this node as the leader. Times are the
// loop's own: how long it had run in the term.
type leaderTerm struct {
	term       uint64
	ran        time.Duration
	looked     time.Time // at the last look
	ticks      int
	heartbeats map[string]heartbeat // by member id
	members    uint64               // version of the member table that heartbeats shows
	arrived    time.Duration        // when a member last turned alive
	sweepDue   bool                 // a sweep is due, for arrivals or for what one pass left

	placed   uint64 // version of the topics that had every partition placed
	scanned  bool   // placed is set
	refusing bool   // the breaker is open
	drained  bool   // the line about draining members was written
	orphans  map[model.PartitionKey]bool
	watched  watched
	planned  planned
	stuck    stuckCopies
}

// heartbeat is the last heartbeat of a member and when the loop first saw it.
type heartbeat struct {
	at     int64 // as on the record
	since  time.Duration
	status model.MemberStatus
}

// hearing is the last answer of a member, and when it came: a look before the loop first saw it at the earliest.
type hearing struct {
	at     time.Time
	since  time.Duration
	stands bool          // its replica stands still
	moved  time.Duration // the last look at which that was not so
}

// look is one turn of the watch; false = there is no term.
func (c *Controller) look(ctx context.Context) bool {
	if c.turn.Acquire(ctx, 1) != nil {
		return false // closing
	}
	defer c.turn.Release(1)
	term := c.store.LeaderTerm()
	if c.term != nil && c.term.term != term {
		c.endTerm()
	}
	if term == 0 || c.term == nil && !c.beginTerm(ctx, term) {
		return false
	}
	r := c.term
	now := c.clock.Now()
	r.ran += min(now.Sub(r.looked), stallMax)
	r.looked = now
	c.observe()
	c.failOver(ctx)
	c.formingLeft() // so that the wait begins before the first create
	switch {
	case r.ran >= time.Duration(r.ticks+1)*tickEvery:
		r.ticks++
		c.markSilent(ctx)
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

// beginTerm begins a term behind its barrier; false when that has not passed yet.
func (c *Controller) beginTerm(ctx context.Context, term uint64) bool {
	if err := c.store.Barrier(ctx); err != nil {
		c.log.Debug("controller: barrier of a new term", "term", term, "err", err)
		return false
	}
	c.term = &leaderTerm{
		term: term, looked: c.clock.Now(), heartbeats: map[string]heartbeat{}, orphans: map[model.PartitionKey]bool{},
		watched: watched{told: map[string]bool{}, sick: map[model.PartitionKey]bool{}},
		stuck:   stuckCopies{last: map[string]time.Duration{}, away: map[string]time.Duration{}},
	}
	c.log.Info("controller: leadership gained", "node", c.self, "term", term)
	c.observe()
	c.prune(ctx)
	return true
}

// endTerm ends a term. What was seen in it says nothing in another one.
func (c *Controller) endTerm() {
	c.log.Info("controller: leadership lost", "node", c.self, "term", c.term.term)
	c.term = nil
	c.metrics.reset()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.forming = time.Time{}
}

// observe notes the heartbeats that are new since the last look, and who turned alive.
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
		h := heartbeat{at: m.HeartbeatAt, since: r.ran, status: m.Status}
		if ok && old.at == m.HeartbeatAt {
			h.since = old.since
		}
		known[m.ID] = h
		if m.Status != model.MemberAlive || ok && old.status == model.MemberAlive {
			continue
		}
		r.arrived, r.sweepDue = r.ran, true
		if ok {
			c.log.Info("controller: member seen alive again", "member", m.ID)
		}
	}
	r.heartbeats = known
}

// arrivalsOver tells whether a sweep for arrivals may begin: every voter is alive, or the
// last arrival was 1 s ago.
func (c *Controller) arrivalsOver() bool {
	if c.term.ran-c.term.arrived >= settleWait {
		return true
	}
	voters, _, alive := registered(c.store.Servers(), c.store.Members())
	return alive == voters
}
