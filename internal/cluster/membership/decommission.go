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

// Departure describes what a member still holds and what prevents it from leaving.
type Departure struct {
	Led, Copies int       // partitions that it leads, and others of which it has or is to get a replica
	Blocked     []Blocker // none of these clears by itself
}

// Blocker is a reason why a member cannot leave.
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

// transient reports whether the blocker clears by itself.
func (b Blocker) transient() bool { return b.Code == waitsBacklog || b.Code == waitsLeader }

// Decommission starts removing a member. It runs on the leader, on behalf of caller, who must be an admin. The member
// gets no new partitions, the planner moves its replicas away, and advanceDecommission does the rest. If the
// decommission could never finish, it returns model.ErrConflict with the relevant counts.
//
// lost is the operator's confirmation that a dead member's data is gone. Such a member is removed immediately if it
// has no replicas, and messages that were only in its ingress WAL are lost.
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
			return refusef(model.ErrConflict, "%q is not marked dead yet, which takes 30 s without a heartbeat: if it is gone, retry after that; "+
				"while it is alive, no data loss is necessary", id)
		case lost && d.Led+d.Copies > 0:
			return refusef(model.ErrConflict, "%q leads %d partitions and follows %d: they must move to other members first, so decommission it without --accept-loss", id, d.Led, d.Copies)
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

// Keep cancels a decommission, so that the member gets partitions again. Replicas that were moved away return as
// rebalancing requires.
func (m *Membership) Keep(ctx context.Context, caller access.Identity, id string) error {
	return m.changeMember(ctx, caller, id, func(r *model.Member) error {
		if !r.Draining {
			return nil
		}
		return m.store.Propose(ctx, catalog.CancelDraining{ID: id})
	})
}

// changeMember checks that caller is an admin and runs f on the member's record, under withConfigLock on the leader.
func (m *Membership) changeMember(ctx context.Context, caller access.Identity, id string, f func(*model.Member) error) error {
	return m.withConfigLock(ctx, func() error {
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

// MayAdminister returns nil if this node is the leader and caller is an admin according to the committed state.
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

// Departure reports how far a member is from being able to leave, according to the local metadata.
func (m *Membership) Departure(id string) (d Departure) {
	most, topic := 0, "" // the highest replica count, and a topic that has it
	members := m.store.Members()
	leaders := map[string]bool{} // leaders of the member's partitions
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
		d.block(blockedReceivers, "only %d live members would remain, but topic %q has %d replicas", n, topic, most)
	}
	if r := m.record(id); r != nil && r.Status != model.MemberAlive && d.Led > 0 {
		d.block(blockedOwner, "it is dead and has the only replica of %d partitions, which 'narad cluster partitions' shows: bring it back, "+
			"or accept the loss of each one's messages with 'narad cluster partitions recover TOPIC PARTITION --from NODE --accept-loss'", d.Led)
	} else if r != nil && r.Draining && len(waiting) > 0 { // does not reject a decommission: the rest can move meanwhile
		first := slices.MinFunc(waiting, func(a, b model.PartitionKey) int { return strings.Compare(a.String(), b.String()) })
		d.block(blockedOwner, "%d of its partitions, first %s, cannot move, because every replica that could lead is dead or has lost its data directory: bring one back, "+
			"or accept the loss of the messages that only they had with 'narad cluster partitions recover %s %d --from NODE --accept-loss'", len(waiting), first, first.Topic, first.Partition)
	}
	if r := m.record(id); r != nil && r.Draining && !d.removable() && d.Blocked == nil {
		d.checkStalledMembers(members, id, leaders, max(most, 1), m.store.ReportsStalled)
		if err := m.store.Applies(catalog.ChangeReplicas{}); err != nil {
			d.block(blockedHeldBack, "no partition can move, since %v: upgrade that node, or if it never joined, 'narad cluster members forget' it", err)
		}
	}
	servers := m.store.Servers()
	if s := find(servers, id); s != nil && s.Voter {
		d.checkVoters(servers, members, id)
	}
	return d
}

// checkStalledMembers adds a blocker if the drain waits for a member whose metadata replica is stalled. Such a member
// is recorded as alive, but the planner moves nothing from or to it. Only the leader knows which members are stalled.
func (d *Departure) checkStalledMembers(members []model.Member, id string, leaders map[string]bool, copies int, stands func(id string) bool) {
	able := slices.DeleteFunc(slices.Clone(members), func(r model.Member) bool { return stands(r.ID) })
	for _, r := range members {
		if stands(r.ID) && (leaders[r.ID] || r.ID != id && r.Receives() && receivers(able, id) < copies) {
			d.block(blockedStatus, "partitions are waiting for member %q, whose metadata replica is stalled: check its log and its disk", r.ID)
			return
		}
	}
}

// stranded reports whether no replica can lead a partition, in which case the planner skips it. A partition with a
// single replica is never stranded, because it restarts on its member by itself (RS-3b).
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

// receivers counts the members, other than without, that accept partitions.
func receivers(members []model.Member, without string) (n int) {
	for i := range members {
		if members[i].ID != without && members[i].Receives() {
			n++
		}
	}
	return n
}

// removable reports whether the metadata allows the member to be removed.
func (d *Departure) removable() bool { return d.Led+d.Copies == 0 && len(d.Blocked) == 0 }

func (d *Departure) block(code, format string, args ...any) {
	d.Blocked = append(d.Blocked, Blocker{code, fmt.Sprintf(format, args...)})
}

// checkVoters makes sure that the cluster can still tolerate a failure: at least votersMin voters must remain, and a
// majority of them must be alive. Other draining members do not count.
func (d *Departure) checkVoters(servers []metastore.Server, members []model.Member, id string) {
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
		d.block(blockedVoters, "%d voters would remain, but the minimum is %d: add a node and wait until it is a voter", left, votersMin)
	}
	if 2*alive <= left {
		d.block(blockedMajority, "%d of the %d remaining voters would be alive, which is not a majority", alive, left)
	}
}

// advanceDecommission takes the next step for a draining member, on the leader, and returns what it is waiting for.
// Each step is visible in the metadata, so the next leader can continue from there.
func (m *Membership) advanceDecommission(ctx context.Context, r *model.Member) []Blocker {
	d := m.Departure(r.ID)
	if !d.removable() {
		return d.Blocked // if there are no blockers, the planner is still moving replicas
	}
	if r.ID == m.self.ID {
		if err := m.store.TransferLeadership(ctx); err != nil {
			return []Blocker{{waitsLeader, err.Error()}}
		}
		return nil
	}
	if b := m.checkDrained(ctx, r); b != nil {
		return []Blocker{*b}
	}
	err := m.withConfigLock(ctx, func() error {
		if now := m.record(r.ID); now == nil || !now.Draining {
			return nil // the decommission was canceled
		}
		return m.remove(ctx, r.ID)
	})
	if err != nil {
		m.log.Warn("decommission: the member cannot be removed yet", "node", r.ID, "err", err)
	}
	return nil
}

// checkDrained returns nil once a member accepts no more messages and has dispatched all that it accepted. A member
// that does not confirm this may hold the only copy of some messages.
func (m *Membership) checkDrained(ctx context.Context, r *model.Member) *Blocker {
	s, err := m.nodes.NodeStatus(ctx, r.Addr)
	switch {
	case err == nil && s.Node != r.ID:
		return &Blocker{blockedStatus, fmt.Sprintf("node %q responds at its address", s.Node)}
	case err != nil:
		return &Blocker{blockedStatus, fmt.Sprintf(
			"it is unreachable and may hold messages that no other node has (%v): bring it back, or discard them with --accept-loss", err)}
	case !s.Draining && m.store.ReportsStalled(r.ID):
		return &Blocker{blockedStatus, "it has not learned of its decommission, because its metadata replica is stalled: check its log and its disk"}
	case !s.Draining || s.ProduceInFlight > 0 || s.DispatchBacklog > 0:
		return &Blocker{waitsBacklog, fmt.Sprintf("it has %d messages left to forward and %d produces in flight", s.DispatchBacklog, s.ProduceInFlight)}
	}
	return nil
}

// remove takes a member out of the Raft configuration and then deletes its record, which tombstones its id. The
// caller runs under withConfigLock.
func (m *Membership) remove(ctx context.Context, id string) error {
	servers := m.store.Servers()
	if s := find(servers, id); s != nil {
		if s.Voter {
			answered, ok := m.awaitAnswers(ctx, func(answered answeredFunc) bool { return hasQuorumWithout(servers, m.self.ID, id, answered) })
			if !ok {
				return refusef(model.ErrConflict, "without %q the cluster might have no quorum: heartbeats to %s are failing", id, strings.Join(m.unresponsiveVoters(servers, id, answered), ", "))
			}
		}
		if d := m.Departure(id); !d.removable() { // check again after the waits; Raft checks none of this
			return refusef(model.ErrConflict, "%q is needed again: it has %d partition replicas and is blocked by %v", id, d.Led+d.Copies, d.Blocked)
		}
		if err := m.store.Remove(ctx, id); err != nil && !errors.Is(err, metastore.ErrServerNotFound) {
			return err
		}
	}
	if err := m.store.Propose(ctx, catalog.RemoveMember{ID: id}); err != nil {
		return err
	}
	m.log.Warn("a member was decommissioned: its id can rejoin with an empty data directory", "component", "audit", "node", id)
	return nil
}
