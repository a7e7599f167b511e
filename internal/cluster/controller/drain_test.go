package controller

import (
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
)

// firstVolumes are those that hostsOf gives.
func firstVolumes(ids ...string) (vs []model.Volume) {
	for _, id := range ids {
		vs = append(vs, model.Volume{Node: id, Instance: model.ID{1}})
	}
	return vs
}

// The planner never wishes a member back that leaves, so the leader has to take it in unwished.
func TestRS7aDrainingCopyStandsInUntilItsReplacementIsThere(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c")}
	v := w.topic(2, "a")
	w.put(v, 0, model.ReplicaSet{Leader: "a", Replicas: []string{"a", "c"}, InSync: firstVolumes("a"), Eligible: firstVolumes("b")})
	w.host("b").draining, w.host("c").condition = true, unreachable
	w.run()
	if s := w.set(v, 0); len(s.InSync) != 2 {
		t.Errorf("commits wait for c: %+v", s)
	}
	w.host("c").condition = healthy
	w.run()
	if s := w.set(v, 0); s.Names("b") || !s.Settled() {
		t.Errorf("b does not leave: %+v", s)
	}
}

// A copy leaves only once all that are wished are in sync, so a dead one is not waited for.
func TestRS13DrainDoesNotWaitForAnotherMemberThatIsDead(t *testing.T) {
	for _, c := range []struct {
		members []string
		leaves  bool
	}{{[]string{"a", "b", "c", "d", "e"}, true}, {[]string{"a", "b", "c", "d"}, false}} {
		w := &world{hosts: hostsOf(c.members...)}
		v := w.topic(3, "a")
		w.put(v, 0, model.ReplicaSet{Leader: "a", Replicas: []string{"a", "b", "c"}, InSync: firstVolumes("a", "b")})
		w.host("b").draining, w.host("c").condition = true, dead
		w.run()
		if s := w.set(v, 0); s.Names("b") == c.leaves || len(s.InSync) != 3 {
			t.Errorf("among %v: %+v, want three in sync; b leaves: %v", c.members, s, c.leaves)
		}
	}
}

// The target of a move may have the most that is left, so only an operator gives the rest up.
func TestRS3bOnlyVolumeThatIsGoneInAMoveWaitsForTheOperator(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c")}
	v := w.topic(1, "a")
	w.put(v, 0, model.ReplicaSet{Leader: "a", Replicas: []string{"b"}, InSync: firstVolumes("a"), Reason: model.MoveRebalance})
	w.host("a").volume, w.host("b").draining = model.ID{2}, true
	w.run()
	s, now := w.set(v, 0), reachable{"a": {2}, "b": {1}, "c": {1}}
	if now.noneLeft(&s) || !s.Names("b") {
		t.Fatalf("what b has is given up: %+v", s)
	}
	s, err := recovered(s, "b", now)
	if err != nil {
		t.Fatal(err)
	}
	w.put(v, 0, s)
	w.run()
	if s := w.set(v, 0); s.Names("b") || !s.Settled() {
		t.Errorf("b does not leave after that: %+v", s)
	}
}
