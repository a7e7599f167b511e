package controller

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
)

// markDead marks members dead that have sent no heartbeat for 30 s. It checks the candidates again after a barrier,
// so that a committed heartbeat counts even if it was not applied yet.
func (c *Controller) markDead(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	if len(c.timedOut(c.store.Members())) > 0 {
		if err := c.store.Barrier(ctx); err != nil {
			c.log.Debug("controller: raft barrier failed before marking members dead", "err", err)
			return
		}
	}
	members := c.store.Members()
	v := decideDead(c.timedOut(members), c.store.Servers(), members, c.self)
	c.reportBreaker(v)
	for _, m := range v.dead {
		err := c.store.Propose(ctx, catalog.MarkSilent{ID: m.ID, HeartbeatAt: m.HeartbeatAt})
		switch {
		case err == nil:
			c.log.Info("controller: member marked dead", "member", m.ID,
				"silent_for", c.term.elapsed-c.term.heartbeats[m.ID].since, "heartbeat_at", m.HeartbeatAt)
		case errors.Is(err, model.ErrUnavailable):
			c.log.Debug("controller: could not mark a member dead", "member", m.ID, "err", err)
			return
		default: // a newer heartbeat arrived, or the member was removed
			c.log.Debug("controller: marking a member dead was rejected", "member", m.ID, "err", err)
		}
	}
}

// reportBreaker logs and updates the metric when the breaker starts or stops protecting voters.
func (c *Controller) reportBreaker(v verdict) {
	refuses := len(v.refused) > 0
	switch {
	case refuses && !c.term.refusing:
		c.metrics.refused.Set(1)
		c.log.Error("controller: refusing to mark voters dead: fewer than a quorum would stay alive, so their heartbeats fail to reach this leader",
			"refused", v.refused, "alive_voters_after", v.aliveAfter, "quorum", v.quorum, "voters", v.voters)
	case !refuses && c.term.refusing:
		c.metrics.refused.Set(0)
		c.log.Info("controller: dead-marking breaker cleared", "voters", v.voters)
	}
	c.term.refusing = refuses
}

// timedOut returns the members recorded as alive whose heartbeat has not changed for 30 s of loop time. It excludes a
// member whose heartbeat changed since the last poll.
func (c *Controller) timedOut(members []model.Member) []model.Member {
	var out []model.Member
	for _, m := range members {
		h, ok := c.term.heartbeats[m.ID]
		if ok && m.ID != c.self && m.Status == model.MemberAlive && h.at == m.HeartbeatAt && c.term.elapsed-h.since >= deadAfter {
			out = append(out, m)
		}
	}
	return out
}

// registered counts the voters, those of them that have a member record, and those whose record says alive.
func registered(servers []metastore.Server, members []model.Member) (voters, recorded, alive int) {
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		i, ok := slices.BinarySearchFunc(members, s.ID, func(m model.Member, id string) int { return cmp.Compare(m.ID, id) })
		if !ok {
			continue
		}
		recorded++
		if members[i].Status == model.MemberAlive {
			alive++
		}
	}
	return voters, recorded, alive
}

// verdict is what one pass decides about timed-out members.
type verdict struct {
	dead       []model.Member // members to mark dead
	refused    []string       // voters that the breaker protects
	aliveAfter int            // voters that would stay alive, including the leader
	quorum     int
	voters     int
}

// decideDead decides which timed-out members to mark dead. The leader, self, is never among them. If marking them all
// would leave fewer than a quorum of voters alive, only the non-voters are marked.
func decideDead(silent []model.Member, servers []metastore.Server, members []model.Member, self string) verdict {
	var v verdict
	isVoter := map[string]bool{}
	for _, s := range servers {
		if s.Voter {
			isVoter[s.ID] = true
		}
	}
	v.voters = len(isVoter)
	v.quorum = v.voters/2 + 1
	isSilent := map[string]bool{}
	var voters []model.Member
	for _, m := range silent {
		isSilent[m.ID] = true
		if isVoter[m.ID] {
			voters = append(voters, m)
		} else {
			v.dead = append(v.dead, m)
		}
	}
	if isVoter[self] {
		v.aliveAfter++
	}
	for _, m := range members {
		if isVoter[m.ID] && m.ID != self && m.Status == model.MemberAlive && !isSilent[m.ID] {
			v.aliveAfter++
		}
	}
	if v.aliveAfter >= v.quorum {
		v.dead = append(v.dead, voters...)
		return v
	}
	for _, m := range voters {
		v.refused = append(v.refused, m.ID)
	}
	return v
}
