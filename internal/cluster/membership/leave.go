package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/narad-mq/narad/internal/base/access"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
)

// Departure is what a member still has, and what keeps it from leaving.
type Departure struct {
	Led, Copies int       // partitions it leads, and has or is to have another copy of
	Blocked     []Blocker // nothing of this clears by itself
}

// Blocker is why a member cannot leave.
type Blocker struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}

// The codes of blockers.
const (
	blockedVoters    = "below_min_voters"
	blockedMajority  = "no_healthy_majority"
	blockedReceivers = "no_receivers"
	blockedOwner     = "owner_dead"
	blockedStatus    = "node_status_unavailable"
	blockedHeldBack  = "held_back"
	waitsBacklog     = "dispatch_backlog"
	waitsLeader      = "leader_transfer"
)

// waits reports whether a reason goes away by itself.
func (b Blocker) waits() bool { return b.Code == waitsBacklog || b.Code == waitsLeader }

// Decommission has a member leave, on the leader and on behalf of caller, an admin: it gets no
// more partitions, and the planner moves away what it has; seeOff does the rest. Refused with
// model.ErrConflict and the numbers where that could not end. lost is the operator's word that
// nothing is left of a dead member: one that has no copy is removed now, and messages that only
// its ingress WAL had are lost.
func (m *Membership) Decommission(ctx context.Context, caller access.Identity, id string, lost bool) error {
	return m.changeMember(ctx, caller, id, func(r *model.Member) error {
		d := m.Departure(id)
		if len(d.Blocked) > 0 {
			var why []string
			for _, b := range d.Blocked {
				why = append(why, b.Message)
			}
			return refusef(model.ErrConflict, "%q cannot leave: %s", id, strings.Join(why, "; "))
		}
		switch {
		case lost && r.Status == model.MemberAlive:
			return refusef(model.ErrConflict, "%q is not marked dead yet, which takes 30 s of silence: if it is gone, ask again then; "+
				"while it is alive, nothing of it has to be lost", id)
		case lost && d.Led+d.Copies > 0:
			return refusef(model.ErrConflict, "%q leads %d partitions and has %d other copies: they are made elsewhere first, decommission it without that word", id, d.Led, d.Copies)
		}
		if !r.Draining {
			if err := m.store.Propose(ctx, catalog.MarkDraining{ID: id}); err != nil {
				return err
			}
		}
		if lost {
			return m.remove(ctx, id)
		}
		return nil
	})
}

// Keep ends a decommission: the member gets partitions again. What has moved away comes back as
// balance needs it.
func (m *Membership) Keep(ctx context.Context, caller access.Identity, id string) error {
	return m.changeMember(ctx, caller, id, func(r *model.Member) error {
		if !r.Draining {
			return nil
		}
		return m.store.Propose(ctx, catalog.CancelDraining{ID: id})
	})
}

// changeMember runs f on the leader while nothing else of the configuration is decided.
func (m *Membership) changeMember(ctx context.Context, caller access.Identity, id string, f func(*model.Member) error) error {
	return m.decide(ctx, func() error {
		if err := m.MayAdminister(ctx, caller); err != nil {
			return err
		}
		r := m.record(id)
		if r == nil {
			return refusef(model.ErrMemberNotFound, "no member %q", id)
		}
		return f(r)
	})
}

// MayAdminister is nil on the leader where caller is an admin by what is committed now.
func (m *Membership) MayAdminister(ctx context.Context, caller access.Identity) error {
	if err := m.store.Barrier(ctx); err != nil {
		return err
	}
	by, err := access.LeaderCaller(m.users, caller)
	if err != nil {
		return err
	}
	return by.MayAdminister()
}

// Departure is how far a member is from leaving, by this node's replica.
func (m *Membership) Departure(id string) (d Departure) {
	most, topic := 0, "" // copies of a topic, and which that is
	members := m.store.Members()
	leaders := map[string]bool{} // of its partitions
	var waiting []model.PartitionKey
	m.store.Range(func(v *model.TopicView) bool {
		if v.Copies() > most && len(v.Owners) > 0 {
			most, topic = v.Copies(), v.Name
		}
		for p, owner := range v.Owners {
			s := v.SetOf(p)
			named := s != nil && s.Names(id)
			if owner == id {
				d.Led++
			} else if named {
				d.Copies++
			}
			if named || owner == id {
				leaders[owner] = true
			}
			if named && stranded(s, members) {
				waiting = append(waiting, model.PartitionKey{Topic: v.Name, Partition: p})
			}
		}
		return true
	})
	if n := receivers(members, id); n < most {
		d.block(blockedReceivers, "%d members would be left that are alive and stay, and each partition of topic %q has %d copies", n, topic, most)
	}
	if r := m.record(id); r != nil && r.Status != model.MemberAlive && d.Led > 0 {
		d.block(blockedOwner, "it is dead, and has the only copy of %d partitions, which 'narad cluster partitions' shows: bring it back, "+
			"or give up the messages of each with 'narad cluster partitions recover TOPIC PARTITION --from NODE --accept-loss'", d.Led)
	} else if r != nil && r.Draining && len(waiting) > 0 { // no reason to refuse: all else can move meanwhile
		first := slices.MinFunc(waiting, func(a, b model.PartitionKey) int { return strings.Compare(a.String(), b.String()) })
		d.block(blockedOwner, "%d of its partitions, first %s, cannot move, for each copy that may lead is dead or gone with its volume: bring one back, "+
			"or give up what only they had with 'narad cluster partitions recover %s %d --from NODE --accept-loss'", len(waiting), first, first.Topic, first.Partition)
	}
	if r := m.record(id); r != nil && r.Draining && !d.free() && d.Blocked == nil {
		d.judgeStanding(members, id, leaders, max(most, 1), m.store.Stands)
		if err := m.store.Applies(catalog.ChangeReplicas{}); err != nil {
			d.block(blockedHeldBack, "no partition can move, since %v: upgrade that node, or if it never joined, 'narad cluster members forget' it", err)
		}
	}
	servers := m.store.Servers()
	if s := find(servers, id); s != nil && s.Voter {
		d.judgeVoters(servers, members, id)
	}
	return d
}

// judgeStanding names the members that a drain waits for because their metadata stands still: they are alive on record,
// and the planner moves nothing from or to them. Only the leader knows who they are.
func (d *Departure) judgeStanding(members []model.Member, id string, leaders map[string]bool, copies int, stands func(id string) bool) {
	able := slices.DeleteFunc(slices.Clone(members), func(r model.Member) bool { return stands(r.ID) })
	for _, r := range members {
		if stands(r.ID) && (leaders[r.ID] || r.ID != id && r.Receives() && receivers(able, id) < copies) {
			d.block(blockedStatus, "partitions wait for member %q, whose metadata stands still: see its log, and mend its disk", r.ID)
			return
		}
	}
}

// stranded reports whether nobody can lead a partition, so that the planner leaves it alone. One
// that rests on a single member begins anew there by itself (RS-3b).
func stranded(s *model.ReplicaSet, members []model.Member) bool {
	if len(s.Replicas) == 1 && s.Settled() {
		return false
	}
	return !slices.ContainsFunc(slices.Concat(s.InSync, s.Eligible), func(v model.Volume) bool {
		return slices.ContainsFunc(members, func(m model.Member) bool {
			return m.ID == v.Node && m.Status == model.MemberAlive && !m.Instance.Differs(v.Instance)
		})
	})
}

// receivers is how many members but one may have partitions.
func receivers(members []model.Member, without string) (n int) {
	for i := range members {
		if members[i].ID != without && members[i].Receives() {
			n++
		}
	}
	return n
}

// free reports whether the metadata has nothing against a removal.
func (d *Departure) free() bool { return d.Led+d.Copies == 0 && len(d.Blocked) == 0 }

func (d *Departure) block(code, format string, args ...any) {
	d.Blocked = append(d.Blocked, Blocker{code, fmt.Sprintf(format, args...)})
}

// judgeVoters keeps a cluster able to lose one more: of the voters that stay there are at least
// votersMin, and most of them alive. Others that are on their way out do not count.
func (d *Departure) judgeVoters(servers []metastore.Server, members []model.Member, id string) {
	left, alive := 0, 0
	for _, s := range servers {
		i := slices.IndexFunc(members, func(m model.Member) bool { return m.ID == s.ID })
		if !s.Voter || s.ID == id || i >= 0 && members[i].Draining {
			continue
		}
		left++
		if i >= 0 && members[i].Status == model.MemberAlive {
			alive++
		}
	}
	if left < votersMin {
		d.block(blockedVoters, "%d voters would be left, and %d are the least: have another node join, and wait until it votes", left, votersMin)
	}
	if 2*alive <= left {
		d.block(blockedMajority, "%d of the %d voters that would be left are alive, which is no majority", alive, left)
	}
}

// seeOff takes the next step of a member that is being decommissioned, on the leader, and returns
// what it waits for. Each step shows in the metadata: whoever leads next goes on from there.
func (m *Membership) seeOff(ctx context.Context, r *model.Member) []Blocker {
	d := m.Departure(r.ID)
	if !d.free() {
		return d.Blocked // if none, the planner is at it
	}
	if r.ID == m.self.ID {
		if err := m.store.TransferLeadership(ctx); err != nil {
			return []Blocker{{waitsLeader, err.Error()}}
		}
		return nil
	}
	if b := m.emptied(ctx, r); b != nil {
		return []Blocker{*b}
	}
	err := m.decide(ctx, func() error {
		if now := m.record(r.ID); now == nil || !now.Draining {
			return nil // it stays after all
		}
		return m.remove(ctx, r.ID)
	})
	if err != nil {
		m.log.Warn("decommission: the member cannot be removed yet", "node", r.ID, "err", err)
	}
	return nil
}

// emptied is nil once a member takes no more messages and has handed on all it took. A member
// that cannot tell may have the only copy of some.
func (m *Membership) emptied(ctx context.Context, r *model.Member) *Blocker {
	s, err := m.nodes.NodeStatus(ctx, r.Addr)
	switch {
	case err == nil && s.Node != r.ID:
		return &Blocker{blockedStatus, fmt.Sprintf("%q answers at its address", s.Node)}
	case err != nil:
		return &Blocker{blockedStatus, fmt.Sprintf(
			"it does not answer, and may have messages that nobody else has (%v): bring it back, or give them up with --accept-loss", err)}
	case !s.Draining && m.store.Stands(r.ID):
		return &Blocker{blockedStatus, "it has not heard that it leaves, for its metadata stands still: see its log, and mend its disk"}
	case !s.Draining || s.ProduceInFlight > 0 || s.DispatchBacklog > 0:
		return &Blocker{waitsBacklog, fmt.Sprintf("it hands on %d messages and takes %d", s.DispatchBacklog, s.ProduceInFlight)}
	}
	return nil
}

// remove takes a member out of Raft and then off the record, which tombstones its id. Caller is
// in decide.
func (m *Membership) remove(ctx context.Context, id string) error {
	servers := m.store.Servers()
	if s := find(servers, id); s != nil {
		if s.Voter {
			answered, ok := m.awaitAnswers(ctx, func(answered answeredFunc) bool { return sufficient(servers, m.self.ID, id, answered) })
			if !ok {
				return refusef(model.ErrConflict, "without %q the cluster might have no quorum: heartbeats to %s are failing", id, strings.Join(m.failing(servers, id, answered), ", "))
			}
		}
		if d := m.Departure(id); !d.free() { // again, after all that was waited for: Raft checks none of it
			return refusef(model.ErrConflict, "%q is needed again: it has %d copies of partitions, and is blocked by %v", id, d.Led+d.Copies, d.Blocked)
		}
		if err := m.store.Remove(ctx, id); err != nil && !errors.Is(err, metastore.ErrServerNotFound) {
			return err
		}
	}
	if err := m.store.Propose(ctx, catalog.RemoveMember{ID: id}); err != nil {
		return err
	}
	m.log.Warn("a member was decommissioned: its id may come back with an empty data directory", "component", "audit", "node", id)
	return nil
}
