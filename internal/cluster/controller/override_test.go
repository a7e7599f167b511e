package controller

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestRS15WhoMayBeRecoveredFrom(t *testing.T) {
	set := model.ReplicaSet{Epoch: 7, Leader: "a", Replicas: []string{"a", "b", "c"}, InSync: volumes("a"), Eligible: volumes("b")}
	for _, c := range []struct {
		from     string
		now      reachable
		refusal  string
		replicas []string
	}{
		{from: "c", now: reachable{"a": {}, "c": {}}, refusal: `"a" has every committed message`},
		{from: "c", now: reachable{"b": {}, "c": {}}, refusal: `"b" has every committed message`},
		{from: "c", now: reachable{"d": {}}, refusal: `"c" is not a reachable member`},
		{from: "d", now: reachable{"c": {}, "d": {}}, refusal: `"d" has no replica`},
		{from: "c", now: reachable{"a": {1}, "c": {}}, replicas: []string{"a", "b", "c"}},
		{from: "d", now: reachable{"d": {}}, replicas: []string{"d", "b", "c"}},
	} {
		got, err := recovered(set, c.from, c.now)
		want := model.ReplicaSet{Epoch: 7, Recovered: 8, Leader: c.from, Replicas: c.replicas, InSync: volumes(c.from)}
		if c.refusal == "" && (err != nil || !reflect.DeepEqual(got, want)) || c.refusal != "" && (err == nil || !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
	}
}

// The only volume in sync is gone, and a copy that fell behind is left: that is not given up for an
// empty one, and leads once an operator says so.
func TestRS15StaleCopyWaitsForTheOperator(t *testing.T) {
	t.Parallel()
	r, leader, wiped, stale := ofThree(t)
	r.copied("t", 1, 1, model.ReplicaSet{Leader: wiped, Replicas: []string{wiped, stale}, InSync: []model.Volume{{Node: wiped, Instance: model.ID{9}}}})
	r.govern()
	r.pass(5 * time.Second)
	if got := r.set("t", 0); got.Epoch != 1 {
		t.Fatalf("changed without a word: %+v", got)
	}
	leader.seam.set(func(s *seam) { s.applies = nil })
	key := model.PartitionKey{Topic: "t"}
	must(t, leader.duties.Recover(t.Context(), key, stale))
	if got := r.set("t", 0); got.Leader != stale || got.Recovered != got.Epoch {
		t.Errorf("%+v", got)
	}
	if err := leader.duties.Recover(t.Context(), key, wiped); !errors.Is(err, model.ErrConflict) {
		t.Errorf("a second time: %v", err)
	}
}

func TestMV4AbortedMoveIsNotPlannedAgain(t *testing.T) {
	t.Parallel()
	r, leader, _, _ := ofThree(t)
	r.copied("t", 3, 1, model.ReplicaSet{Leader: leader.id, Replicas: []string{leader.id}, InSync: volumes(leader.id)})
	leader.seam.set(func(s *seam) { s.applies = nil })
	r.govern()
	r.pass(3 * time.Second)
	p := slices.IndexFunc(r.view("t").Sets, func(s *model.ReplicaSet) bool { return !s.Settled() })
	must(t, leader.duties.AbortMove(t.Context(), model.PartitionKey{Topic: "t", Partition: p}))
	r.pass(3 * time.Second)
	for i, s := range r.view("t").Sets {
		if s.Settled() != (i == p) {
			t.Errorf("partition %d was to stay and the others to move; %d: %+v", p, i, s)
		}
	}
	drain := model.ReplicaSet{Leader: "a", Replicas: []string{"b"}, InSync: volumes("a"), Reason: model.MoveDrain}
	if _, err := aborted(drain); err == nil || !strings.Contains(err.Error(), "abort the decommission") {
		t.Errorf("off a member that leaves: %v", err)
	}
}

func onFirstDisks(ids ...string) (out []model.Volume) {
	for _, id := range ids {
		out = append(out, model.Volume{Node: id, Instance: model.ID{1}})
	}
	return out
}

func TestMV4AbortKeepsWhatACommitNeeds(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c")}
	v := w.topic(2, "a")
	w.host("b").condition = unreachable // it restarts while its copy moves to c
	w.put(v, 0, model.ReplicaSet{Leader: "a", Replicas: []string{"a", "c"}, InSync: onFirstDisks("a"), Eligible: onFirstDisks("b"), Reason: model.MoveRebalance})
	w.apply(plan(w.hosts, w.topics, nil, movesMax))
	s, err := aborted(w.set(v, 0))
	must(t, err)
	w.put(v, 0, s)
	w.settle()
	if s = w.set(v, 0); v.MinCopiesOf(&s) != 2 || !s.Names("b") {
		t.Errorf("a commit needs %d copies, want 2: %+v", v.MinCopiesOf(&s), s)
	}
}

func TestRS15ReplacedCopyCanBeRecoveredFrom(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c", "d", "e")}
	v := w.topic(3, "a")
	w.put(v, 0, model.ReplicaSet{Leader: "a", Replicas: []string{"a", "b", "c"}, InSync: onFirstDisks("a", "b", "c")})
	for _, id := range []string{"b", "c"} {
		w.host(id).condition = unreachable
		w.settle()
	}
	w.apply(plan(w.hosts, w.topics, nil, movesMax))
	w.host("b").condition = healthy
	w.apply(plan(w.hosts, w.topics, nil, movesMax))
	s := w.set(v, 0)
	if !s.Names("b") {
		t.Errorf("b is back and its copy is reclaimed while one is in sync: %+v", s)
	}
	if _, err := recovered(s, "b", reachable{"b": {1}, "d": {1}, "e": {1}}); err != nil {
		t.Error(err)
	}
}

func TestRS3bSeveralLostVolumesWaitForTheOperator(t *testing.T) {
	s := model.ReplicaSet{Epoch: 4, Leader: "a", Replicas: []string{"a", "b"}, InSync: onFirstDisks("a", "b")}
	now := reachable{"a": {2}, "b": {2}}
	if now.noneLeft(&s) {
		t.Error("begins anew, though b may have the better backup")
	}
}

func TestRS15RefusedWhileAWholeCopyIsComingBack(t *testing.T) {
	r, leader, whole, stale := ofThree(t)
	r.copied("t", 1, 1, model.ReplicaSet{Leader: whole, Replicas: []string{whole, stale}, InSync: volumes(whole)})
	r.govern()
	r.hush(whole)
	r.pass(45*time.Second, leader.id, stale)
	r.wantStatus(model.MemberDead, whole)
	r.wake() // it answers Raft and says which volume it has; its heartbeat is not on record yet
	r.pass(time.Second)
	leader.seam.set(func(s *seam) { s.applies = nil })
	if err := leader.duties.Recover(t.Context(), model.PartitionKey{Topic: "t"}, stale); err == nil || !slices.Equal(r.set("t", 0).InSync, volumes(whole)) {
		t.Error("the whole copy answers, and is given up")
	}
}
