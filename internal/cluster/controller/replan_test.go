package controller

import (
	"errors"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// arrive has every partition of a topic become what its record wishes.
func (r *rig) arrive(topic string) {
	r.t.Helper()
	v, entry := r.view(topic), catalog.ChangeReplicas{}
	for p, s := range v.Sets {
		if s == nil || s.Settled() {
			continue
		}
		set := *s
		set.Leader, set.InSync = s.Replicas[0], volumes(s.Replicas...)
		entry.Changes = append(entry.Changes, catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: s.Epoch, Set: set})
	}
	if len(entry.Changes) > 0 {
		r.propose(entry)
	}
}

// A node that joins gets its share at once, and the record says why.
func TestNewcomerGetsItsShare(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	leader := r.leader()
	r.propose(catalog.CreateTopic{Topic: topicOf("t", 4), Owners: []string{leader.id, leader.id, leader.id, leader.id}})
	r.govern()
	r.pass(5 * time.Second)
	r.beat("narad-8")
	r.pass(watchEvery)
	want := &model.ReplicaSet{Epoch: 1, Leader: leader.id, Replicas: []string{"narad-8"}, InSync: volumes(leader.id),
		Reason: model.MoveRebalance, Since: r.clk.Now().UnixMilli()}
	if got := r.set("t", 0); !reflect.DeepEqual(got, want) {
		t.Fatalf("%+v, want %+v", got, want)
	}
	if r.set("t", 1) == nil || r.set("t", 2) != nil || r.set("t", 3) != nil {
		t.Errorf("more or fewer than two of four partitions move")
	}
	r.wantLines(2, "controller: partition move started")
	r.arrive("t")
	r.pass(2 * time.Second)
	if got := r.set("t", 0); got.Leader != "narad-8" || got.Epoch != 2 || got.Reason != "" || got.Since != 0 {
		t.Errorf("%+v, want it settled, without a reason", got)
	}
	r.wantLines(2, "controller: partition move started")
}

func TestRS14aManualBalanceWaitsToBeAsked(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	r.manual = true
	leader := r.leader()
	r.beat("narad-8")
	r.propose(catalog.CreateTopic{Topic: topicOf("t", 4), Owners: []string{leader.id, leader.id, leader.id, leader.id}})
	r.govern()
	r.pass(5 * time.Second)
	r.wantLines(0, "controller: partition move started")
	if moves, err := leader.duties.Rebalance(t.Context(), false); err != nil || len(moves) != 2 {
		t.Fatalf("asked to: %+v, %v; want two of four partitions to move", moves, err)
	}
	r.arrive("t")
	r.propose(catalog.MarkDraining{ID: "narad-8"})
	r.pass(2 * time.Second)
	if s := r.set("t", 0); s.Reason != model.MoveDrain {
		t.Errorf("%+v, want it to move off a member that leaves, unasked", s)
	}
}

// A new leader of the metadata sends nothing to a member that it has not heard yet.
func TestNothingMovesToWhoWasNotHeard(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	leader := r.leader()
	r.beat("narad-8")
	r.propose(catalog.CreateTopic{Topic: topicOf("t", 3), Owners: []string{leader.id, leader.id, leader.id}})
	leader.seam.set(func(s *seam) { s.quiet["narad-8"] = time.Time{} })
	r.govern()
	r.pass(2 * time.Second)
	if s := r.set("t", 0); s != nil {
		t.Fatalf("%+v", s)
	}
	r.wake()
	r.pass(2 * time.Second)
	if s := r.set("t", 0); s == nil || s.Replicas[0] != "narad-8" {
		t.Errorf("%+v", s)
	}
}

// While nobody knows whether a member restarts, nothing is moved for the sake of balance.
func TestNothingIsBalancedWhileAMemberIsSilent(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	leader := r.leader()
	r.beat("narad-8", "narad-9")
	r.propose(catalog.CreateTopic{Topic: topicOf("t", 3), Owners: []string{leader.id, leader.id, leader.id}})
	r.hush("narad-9")
	leader.seam.set(func(s *seam) { s.applies = errors.New("a member of an older release") })
	r.govern()
	r.pass(5 * time.Second)
	leader.seam.set(func(s *seam) { s.applies = nil })
	r.pass(20*time.Second, "narad-8")
	if s := r.set("t", 0); s != nil {
		t.Fatalf("%+v", s)
	}
	r.pass(20*time.Second, "narad-8") // it counts as dead now
	if s := r.set("t", 0); s == nil || s.Replicas[0] != "narad-8" {
		t.Errorf("%+v", s)
	}
}

// The copies of a dead member are made elsewhere after ten minutes.
func TestCopiesOfADeadMemberAreReplaced(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	r := newRig(t, 1, 1)
	leader := r.leader()
	r.beat("narad-7", "narad-8", "narad-9")
	r.copied("t", 1, 2, model.ReplicaSet{Leader: leader.id, Replicas: []string{leader.id, "narad-8", "narad-9"}, InSync: volumes(leader.id, "narad-8", "narad-9")})
	r.govern()
	r.hush("narad-9")
	r.propose(catalog.ChangeReplicas{Changes: []catalog.ReplicaChange{{Topic: "t", ID: r.view("t").ID, Epoch: 1,
		Set: model.ReplicaSet{Leader: leader.id, Replicas: []string{leader.id, "narad-8", "narad-9"}, InSync: volumes(leader.id, "narad-8")}}}})
	r.pass(9*time.Minute+50*time.Second, "narad-7", "narad-8")
	if got := r.set("t", 0).Replicas; got[2] != "narad-9" {
		t.Fatalf("%v after less than ten minutes", got)
	}
	r.pass(30*time.Second, "narad-7", "narad-8")
	if got := r.set("t", 0); got.Replicas[2] != "narad-7" || got.Reason != model.MoveRepair {
		t.Errorf("%+v after ten minutes", got)
	}
}

// A topic that gets more copies goes on as it was until it has them.
func TestRS13CommitsDoNotWaitForNewCopies(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	leader := r.leader()
	r.beat("narad-8", "narad-9")
	r.propose(catalog.CreateTopic{Topic: topicOf("t", 1), Owners: []string{leader.id}})
	r.govern()
	needs := func(want, replicas int) {
		t.Helper()
		v := r.view("t")
		if got := v.MinCopiesOf(v.SetOf(0)); got != want || v.SetOf(0) != nil && len(v.SetOf(0).Replicas) != replicas {
			t.Fatalf("a commit needs %d copies in sync, want %d: %+v", got, want, v.SetOf(0))
		}
	}
	alter := func(replicas int) {
		r.propose(catalog.AlterReplicas{Name: "t", ID: r.view("t").ID, Replicas: replicas})
	}
	for _, step := range []struct{ had, replicas, needs int }{{1, 3, 2}, {3, 5, 3}} {
		if step.replicas == 5 {
			r.beat("narad-6", "narad-7")
		}
		before := r.view("t").MinCopies()
		alter(step.replicas)
		needs(before, step.had)
		r.pass(2 * time.Second)
		needs(before, step.replicas)
		r.arrive("t")
		needs(step.needs, step.replicas)
		if before >= step.needs {
			t.Errorf("raising to %d changes nothing", step.replicas)
		}
	}
}

// On demand the planner passes at once, and says what sets out; a dry run changes nothing.
func TestRebalance(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, 2)
	leader := r.leader()
	owners := make([]string, 20)
	for i := range owners {
		owners[i] = leader.id
	}
	r.propose(catalog.CreateTopic{Topic: topicOf("t", 20), Owners: owners})
	r.beat(r.ids()...)
	other := r.others(leader)[0]
	leader.seam.set(func(s *seam) { s.applies = errors.New("a member of an older release") })
	r.govern()
	moves, err := leader.duties.Rebalance(t.Context(), true)
	if err != nil || len(moves) != 10 || r.set("t", 0) != nil {
		t.Fatalf("a dry run: %v, %v, %+v", moves, err, r.set("t", 0))
	}
	if _, err := leader.duties.Rebalance(t.Context(), false); !errors.Is(err, model.ErrConflict) || r.set("t", 0) != nil {
		t.Errorf("with a member of an older release: %v", err)
	}
	leader.seam.set(func(s *seam) { s.applies = nil })
	if moves, err = leader.duties.Rebalance(t.Context(), false); err != nil || len(moves) != movesMax {
		t.Fatalf("%v, %v", moves, err)
	}
	set := r.set("t", 0)
	if want := (Move{Topic: "t", From: leader.id, To: other.id, Reason: model.MoveRebalance, Since: set.Since}); moves[0] != want || set.Replicas[0] != other.id {
		t.Errorf("%+v, want %+v; %+v", moves[0], want, set)
	}
	if _, err := other.duties.Rebalance(t.Context(), true); !errors.Is(err, model.ErrNotLeader) {
		t.Errorf("on another node: %v", err)
	}
}

func TestMovesOf(t *testing.T) {
	for _, c := range []struct {
		name     string
		set      *model.ReplicaSet
		from, to []string
	}{
		{"one copy", nil, nil, nil},
		{"as it is meant to be", &model.ReplicaSet{Leader: "a", Replicas: []string{"a", "b"}, InSync: volumes("b", "a")}, nil, nil},
		{"a move", &model.ReplicaSet{Leader: "a", Replicas: []string{"b"}, InSync: volumes("a")}, []string{"a"}, []string{"b"}},
		{"copied, not handed over", &model.ReplicaSet{Leader: "a", Replicas: []string{"b"}, InSync: volumes("a", "b")}, []string{"a"}, []string{""}},
		{"the lead alone", &model.ReplicaSet{Leader: "a", Replicas: []string{"b", "a"}, InSync: volumes("a", "b")}, []string{"a"}, []string{"b"}},
		{"two more copies", &model.ReplicaSet{Leader: "a", Replicas: []string{"a", "b", "c"}, InSync: volumes("a")}, []string{"", ""}, []string{"b", "c"}},
		{"one fewer", &model.ReplicaSet{Leader: "a", Replicas: []string{"a"}, InSync: volumes("a", "b")}, []string{"b"}, []string{""}},
	} {
		var from, to []string
		for _, m := range MovesOf("t", 1, c.set) {
			from, to = append(from, m.From), append(to, m.To)
			if m.Topic != "t" || m.Partition != 1 || m.Reason != model.MoveRepair {
				t.Errorf("%s: %+v", c.name, m)
			}
		}
		if !reflect.DeepEqual(from, c.from) || !reflect.DeepEqual(to, c.to) {
			t.Errorf("%s: from %q to %q, want %q to %q", c.name, from, to, c.from, c.to)
		}
	}
}

// What the planner saw is not looked at again.
func TestRS16PlannerIsQuietWhileNothingChanges(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	leader := r.leader()
	r.beat("narad-8")
	r.propose(catalog.CreateTopic{Topic: topicOf("t", 2), Owners: []string{leader.id, "narad-8"}})
	r.govern()
	r.pass(4 * time.Second)
	scans := func() (n int) {
		leader.seam.set(func(s *seam) { n = s.scans })
		return n
	}
	before := scans()
	r.pass(30*time.Second, "narad-8")
	if got := scans() - before; got != 0 {
		t.Errorf("%d scans of the topics in 30 quiet seconds", got)
	}
}

// Very many partitions can commit nothing since a member died: all of them get another copy, a
// thousand after the other.
func TestRS13AnyNumberOfShortPartitionsIsRepaired(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	leader := r.leader()
	r.beat("narad-7", "narad-8", "narad-9")
	topic := topicOf("t", 100)
	topic.Replicas = 2
	for left := catalog.ReplicaChangesMax + 100; left > 0; left -= topic.Partitions {
		topic.Name += "t"
		topic.ID = model.NewIncarnation()
		entry := catalog.CreateReplicatedTopic{Copies: slices.Repeat([][]string{{leader.id, "narad-9"}}, topic.Partitions)}
		entry.Topic = topic
		r.propose(entry)
		v := r.view(topic.Name)
		out := catalog.ChangeReplicas{} // what the leaders do once narad-9 does not answer
		for p, s := range v.Sets {
			out.Changes = append(out.Changes, catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: s.Epoch, Set: s.WithInSync(volumes(leader.id), 2)})
		}
		r.propose(out)
	}
	r.govern()
	r.hush("narad-9")
	r.pass(time.Minute, "narad-7", "narad-8")
	left := 0
	r.leader().store.Range(func(v *model.TopicView) bool {
		for _, s := range v.Sets {
			left += one(slices.Contains(s.Replicas, "narad-9"))
		}
		return true
	})
	if left > 0 {
		t.Errorf("%d partitions wait for the dead member", left)
	}
}

// A member answers and takes no copy, as on a full disk or one with a bad spot. Nothing can be
// committed without, so after a minute another member gets the copy; where there is none it stays.
func TestRS13SickCopyIsReplaced(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	leader := r.leader()
	r.beat(leader.id, "narad-7")
	r.copied("t", 1, 2, model.ReplicaSet{Leader: leader.id, Replicas: []string{leader.id, "narad-7"}, InSync: volumes(leader.id), Eligible: volumes("narad-7")})
	r.govern()
	r.pass(2*time.Minute, "narad-7")
	if s := r.set("t", 0); !slices.Equal(s.Replicas, []string{leader.id, "narad-7"}) {
		t.Fatalf("nobody else is there: %+v", s)
	}
	r.beat("narad-8")
	r.pass(90*time.Second, "narad-7", "narad-8")
	if s := r.set("t", 0); len(s.Replicas) != 2 || !slices.Contains(s.Replicas, "narad-8") {
		t.Errorf("%+v", s)
	}
}

// A member whose replica stands still is never marked dead, and is replaced as if it were.
func TestRS13MemberWhoseMetadataStandsStillIsReplaced(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	r := newRig(t, 1, 1)
	leader, others := r.leader(), []string{"narad-7", "narad-8", "narad-9"}
	r.beat(others...)
	r.copied("t", 1, 2, model.ReplicaSet{Leader: leader.id, Replicas: []string{leader.id, "narad-8", "narad-9"}, InSync: volumes(leader.id, "narad-8")})
	leader.seam.set(func(s *seam) { s.stand = []string{"narad-9"} })
	r.govern()
	r.pass(replaceAfter-5*time.Second, others...)
	if got := r.set("t", 0).Replicas; got[2] != "narad-9" {
		t.Fatalf("%v after less than ten minutes", got)
	}
	r.pass(10*time.Second, others...)
	if got := r.set("t", 0).Replicas; got[2] != "narad-7" {
		t.Errorf("%v after ten minutes", got)
	}
}
