package membership

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// led runs f on the leader, again while an election interrupts.
func (w *world) led(f func(m *Membership) error) (err error) {
	w.t.Helper()
	w.eventually(func() bool {
		_, m := w.running(w.leader())
		err = f(m)
		return !errors.Is(err, model.ErrUnavailable)
	}, "an answer of the leader")
	return err
}

func (w *world) decommission(id string, lost bool) error {
	w.t.Helper()
	return w.led(func(m *Membership) error { return m.Decommission(context.Background(), root, id, lost) })
}

func (w *world) propose(c catalog.Command) {
	w.t.Helper()
	must(w.t, w.led(func(m *Membership) error { return m.store.Propose(context.Background(), c) }))
}

// gone waits until a member is neither on record nor a Raft server.
func (w *world) gone(id string) {
	w.t.Helper()
	w.eventually(func() bool {
		_, m := w.running(w.leader())
		removed, err := m.store.Removed(id)
		return err == nil && removed && m.record(id) == nil && find(m.store.Servers(), id) == nil
	}, id+" to be gone")
}

func (w *world) backlogOf(id string, n int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.backlog[id] = n
}

// follower is a node that runs and does not lead.
func (w *world) follower() int { return (w.leader() + 1) % len(w.nodes) }

func wantConflict(t *testing.T, err error, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !errors.Is(err, model.ErrConflict) || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want a conflict with %q", err, text)
		}
	}
}

func topicOn(name string, set *model.ReplicaSet, owner string) (catalog.CreateTopic, catalog.ChangeReplicas) {
	topic := model.Topic{Name: name, ID: model.NewIncarnation(), Partitions: 1, RetentionMS: 1000, VisibilityTimeoutMS: 1000, MaxInFlight: 1, MaxAckedAhead: 1, Replicas: 1}
	change := catalog.ChangeReplicas{}
	if set != nil {
		change.Changes = []catalog.ReplicaChange{{Topic: name, ID: topic.ID, Set: *set}}
	}
	return catalog.CreateTopic{Topic: topic, Owners: []string{owner}}, change
}

// DM-3: a member leaves once it leads nothing, has no copy that counts, and has handed on
// what it took; then it is no Raft server, off the record, and its id tombstoned.
func TestDM3MemberLeavesOnceItHasNothing(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 4)
	i := w.follower()
	id, other := w.nodes[i].id, w.nodes[w.leader()].id
	create, change := topicOn("t", &model.ReplicaSet{Leader: id, Replicas: []string{other}, InSync: []model.Volume{{Node: id}}}, id)
	w.propose(create)
	w.propose(change)
	w.backlogOf(id, 3)
	must(t, w.decommission(id, false))
	must(t, w.decommission(id, false)) // again changes nothing

	_, m := w.running(i)
	w.eventually(m.Draining, "the member to know")
	if d := m.Departure(id); d.Led != 1 || d.Copies != 0 || d.Blocked != nil {
		t.Errorf("%+v", d)
	}
	next := change.Changes[0]
	next.Epoch, next.Set.Leader, next.Set.InSync = 1, other, []model.Volume{{Node: other}, {Node: id}}
	w.propose(catalog.ChangeReplicas{Changes: []catalog.ReplicaChange{next}})
	if d := m.Departure(id); d.Led != 0 || d.Copies != 1 {
		w.eventually(func() bool { d := m.Departure(id); return d.Led == 0 && d.Copies == 1 }, "the lead to be elsewhere")
	}
	err := w.led(func(m *Membership) error { return m.store.Propose(context.Background(), catalog.RemoveMember{ID: id}) })
	wantConflict(t, err, "still has a replica of t/0")
	next.Epoch, next.Set.InSync = 2, []model.Volume{{Node: other}}
	w.propose(catalog.ChangeReplicas{Changes: []catalog.ReplicaChange{next}})

	lead := w.leader()
	w.eventually(func() bool { return w.logged(lead, "decommission waiting") == 1 || w.leader() != lead }, "a word about the backlog")
	if m.record(id) == nil {
		t.Fatal("it is gone with messages that nobody else has")
	}
	w.backlogOf(id, 0)
	w.gone(id)
}

// DM-2: what could not end is refused, with the numbers, and changes nothing.
func TestDM2DecommissionIsRefused(t *testing.T) {
	t.Parallel()
	w := formed(t, 3, 3)
	id := w.nodes[w.follower()].id
	c := catalog.CreateReplicatedTopic{Copies: [][]string{{w.nodes[0].id, w.nodes[1].id, w.nodes[2].id}}}
	of, _ := topicOn("t", nil, id)
	c.Topic, c.Topic.Replicas = of.Topic, 3
	w.propose(c)
	wantConflict(t, w.decommission(id, false), "2 voters would remain, but the minimum is 3",
		`only 2 live members would remain, but topic "t" has 3 replicas`)
	if err := w.decommission("nobody", false); !errors.Is(err, model.ErrMemberNotFound) {
		t.Errorf("%v", err)
	}
	_, m := w.running(w.leader())
	if r := m.record(id); r == nil || r.Draining {
		t.Errorf("%+v", r)
	}
}

// DM-4: the leader of the metadata leaves like any other; the next one finishes it.
func TestDM4LeaderLeaves(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 4)
	id := w.nodes[w.leader()].id
	must(t, w.decommission(id, false))
	w.gone(id)
}

// DM-6: a member that is to stay gets partitions again.
func TestDM6AbortedDecommission(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 4)
	id := w.nodes[w.follower()].id
	w.backlogOf(id, 1)
	must(t, w.decommission(id, false))
	must(t, w.led(func(m *Membership) error { return m.Keep(context.Background(), root, id) }))
	_, m := w.running(w.leader())
	late := *m.record(id)
	late.Draining = true // a look that began before
	_, self := w.running(slices.IndexFunc(w.nodes, func(n *worldNode) bool { return n.id == id }))
	w.eventually(func() bool { return !self.Draining() }, "the member to know")
	w.backlogOf(id, 0)
	m.advanceDecommission(context.Background(), &late)
	if r := m.record(id); r == nil || r.Draining {
		t.Errorf("%+v", r)
	}
}

// DM-5: a dead member may have the only copy of messages it took. It stays on record until an
// operator gives them up.
func TestDM5DeadMemberLeavesOnTheOperatorsWord(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 4)
	i := w.follower()
	id := w.nodes[i].id
	wantConflict(t, w.decommission(id, true), "is alive")
	wantConflict(t, w.decommission(id, true), "not marked dead yet, which takes 30 s")
	w.stop(i)
	w.propose(catalog.MarkDead{ID: id})
	must(t, w.decommission(id, false))
	w.eventually(func() bool {
		n := 0
		for j := range w.nodes {
			n += w.logged(j, "level=ERROR msg=\"controller: decommission blocked\" node="+id+" reason=node_status_unavailable")
		}
		return n > 0
	}, "the reason in a log")
	_, m := w.running(w.leader())
	if m.record(id) == nil {
		t.Fatal("it is gone without a word")
	}
	must(t, w.decommission(id, true))
	w.gone(id)
}

func TestDepartureOfADeadOwner(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 4)
	i := w.follower()
	id := w.nodes[i].id
	create, _ := topicOn("t", nil, id)
	w.propose(create)
	w.stop(i)
	w.propose(catalog.MarkDead{ID: id})
	wantConflict(t, w.decommission(id, false), "it is dead and has the only replica of 1 partitions")
	wantConflict(t, w.decommission(id, true), "'narad cluster partitions recover TOPIC PARTITION --from NODE --accept-loss'")
}

// whileAsked is the key of a func() in a context: what happens while a node is asked for its status.
type whileAsked struct{}

// DM-3: a member gets a partition by a plan from before its decommission, just as it is seen off.
func TestDM3MemberThatGotAPartitionMeanwhileStaysInRaft(t *testing.T) {
	t.Parallel()
	w := formed(t, 4, 4)
	i := w.follower()
	id := w.nodes[i].id
	w.backlogOf(id, 1)
	must(t, w.decommission(id, false))
	_, self := w.running(i)
	w.eventually(self.Draining, "the member to know")
	asked := false
	ctx := context.WithValue(t.Context(), whileAsked{}, func() {
		create, _ := topicOn("t", nil, id)
		w.propose(create)
		w.backlogOf(id, 0)
		asked = true
	})
	w.eventually(func() bool {
		_, m := w.running(w.leader())
		m.advanceDecommission(ctx, m.record(id))
		return asked
	}, "the member to be asked")
	if _, m := w.running(w.leader()); find(m.store.Servers(), id) == nil {
		t.Errorf("%s has %+v, and is no Raft server", id, m.Departure(id))
	}
}

// wantStranded waits until the leader says that t/0 keeps a member from leaving, and what ends that.
func (w *world) wantStranded(id string) {
	w.t.Helper()
	w.eventually(func() bool {
		_, m := w.running(w.leader())
		b := m.advanceDecommission(w.t.Context(), m.record(id))
		return len(b) == 1 && b[0].Code == blockedOwner && strings.Contains(b[0].Message, "t/0") &&
			strings.Contains(b[0].Message, "'narad cluster partitions recover t 0 --from NODE --accept-loss'")
	}, "the partition to be named that holds up "+id)
}

// DM-9: the planner leaves alone what nobody leads, so it never frees the target of such a move.
func TestDM9MoveWhoseSourceIsDeadIsNamed(t *testing.T) {
	t.Parallel()
	w := formed(t, 5, 5)
	i := w.follower()
	j := (i + 1) % 5
	id, from := w.nodes[i].id, w.nodes[j].id
	create, change := topicOn("t", &model.ReplicaSet{Leader: from, Replicas: []string{id}, InSync: []model.Volume{{Node: from}}}, from)
	w.propose(create)
	w.propose(change)
	w.stop(j)
	w.propose(catalog.MarkDead{ID: from})
	must(t, w.decommission(id, false))
	w.wantStranded(id)

	next := change.Changes[0]
	next.Epoch, next.Set.Eligible = 1, []model.Volume{{Node: id}}
	w.propose(catalog.ChangeReplicas{Changes: []catalog.ReplicaChange{next}})
	if _, m := w.running(w.leader()); m.Departure(id).Blocked != nil {
		t.Errorf("%+v, although a copy may take over", m.Departure(id))
	}
}

// DM-9, RS-3b: the source is alive with a blank volume; neither end of the move can leave.
func TestDM9MoveWhoseOnlyVolumeIsGoneIsNamed(t *testing.T) {
	t.Parallel()
	w := formed(t, 5, 5)
	i := w.follower()
	to, from := w.nodes[i].id, w.nodes[(i+1)%5].id
	gone := model.Volume{Node: from, Instance: model.NewID()}
	create, change := topicOn("t", &model.ReplicaSet{Leader: from, Replicas: []string{to}, InSync: []model.Volume{gone}}, from)
	w.propose(create)
	w.propose(change)
	for _, id := range []string{to, from} {
		must(t, w.decommission(id, false))
		w.wantStranded(id)
	}
}

func TestDM9MemberWhoseMetadataStandsStillIsNamed(t *testing.T) {
	var members []model.Member
	for _, id := range []string{"leaves", "leads", "a", "b"} {
		members = append(members, model.Member{ID: id, Status: model.MemberAlive, Draining: id == "leaves"})
	}
	for _, tc := range []struct {
		stands, leader string
		copies         int
		named          bool
	}{{"leaves", "leaves", 1, true}, {"leaves", "leads", 3, false}, {"leads", "leads", 2, true}, {"a", "leads", 3, true}, {"a", "leads", 2, false}} {
		var d Departure
		d.checkStalledMembers(members, "leaves", map[string]bool{tc.leader: true}, tc.copies, func(id string) bool { return id == tc.stands })
		if named := len(d.Blocked) == 1 && strings.Contains(d.Blocked[0].Message, `"`+tc.stands+`"`); named != tc.named {
			t.Errorf("%+v: %+v", tc, d.Blocked)
		}
	}
}
