package controller

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// lacking is five members, and partitions on a, b and d that commit without d.
func lacking(partitions int) *world {
	w := &world{hosts: hostsOf("a", "b", "c", "d", "e")}
	for range partitions {
		w.partition([]string{"a", "b", "d"}, "a", "b")
	}
	return w
}

// partition adds a topic of one, which the first in sync leads.
func (w *world) partition(replicas []string, inSync ...string) *model.TopicView {
	v, set := w.topic(len(replicas), inSync[0]), model.ReplicaSet{Leader: inSync[0], Replicas: replicas}
	for _, id := range inSync {
		set.InSync = append(set.InSync, model.Volume{Node: id, Instance: w.host(id).volume})
	}
	w.put(v, 0, set)
	return v
}

func (w *world) stick(id string, v *model.TopicView) {
	w.host(id).recentlyStuck, w.host(id).stuck = true, map[model.PartitionKey]bool{{Topic: v.Name}: true}
}

func TestRS13aCopiesThatDoNotComeAboutHoldUpNoOtherMove(t *testing.T) {
	for _, n := range []int{movesMax, movesMax + 1} {
		w := lacking(n)
		other := w.partition([]string{"a", "b", "e"}, "a", "b")
		w.host("e").condition, w.host("d").recentlyStuck = lost, true
		wishes := planRepairs(w.hosts, w.topics, nil, movesMax).out
		if len(wishes) != 1 || wishes[0].view != other || wishes[0].replicas[2] != "c" {
			t.Errorf("%d sets lack d: %+v, want c in the place of e, which is lost", n, wishes)
		}
		w = lacking(n)
		w.host("d").draining = true
		if wishes := plan(w.hosts, w.topics, nil, movesMax); len(wishes) != movesMax {
			t.Errorf("%d sets lack d, which is to leave: %d set out", n, len(wishes))
		}
	}
}

// a is to give its copy up, and d has it. c, a bystander, takes none.
func TestRS13aMoveEndsBesideAStuckCopy(t *testing.T) {
	for name, c := range map[string]struct {
		members []string
		want    []string // nil = the wish stays
	}{
		"another member":             {[]string{"a", "b", "c", "d", "e"}, []string{"d", "b", "e"}},
		"nobody else":                {[]string{"a", "b", "c", "d"}, nil},
		"only one that refuses, too": {[]string{"a", "b", "c", "d", "refuses"}, nil},
	} {
		w := &world{hosts: hostsOf(c.members...)}
		v := w.partition([]string{"d", "b", "c"}, "a", "b", "d")
		w.host("a").draining, w.host("refuses").recentlyStuck = true, true
		w.stick("c", v)
		var got []string
		for _, wish := range plan(w.hosts, w.topics, nil, movesMax) {
			got = wish.replicas
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestRS13aWhoRefusesGetsCopiesAsTheLastChoice(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b")}
	w.topic(1, "a", "a", "a", "a")
	w.host("b").recentlyStuck = true
	if wishes := plan(w.hosts, w.topics, nil, movesMax); len(wishes) != 0 {
		t.Errorf("for balance: %+v", wishes)
	}
	w.host("a").draining = true
	if wishes := plan(w.hosts, w.topics, nil, movesMax); len(wishes) != 4 {
		t.Errorf("off a member that leaves: %+v", wishes)
	}
}

// Of more partitions than are asked about at once, the one whose leader says so gets another member. The other
// copies are merely large. A member that was away has a minute first.
func TestRS13aStuckCopyIsReplacedAndNoOther(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	r.manual = true
	leader, others := r.leader(), []string{"narad-7", "narad-8", "narad-9"}
	r.beat(others...)
	r.copied("t", stuckQueriesMax+1, 2, model.ReplicaSet{Leader: leader.id, Replicas: []string{leader.id, "narad-8", "narad-9"}, InSync: volumes(leader.id, "narad-8")})
	r.stuck.Store(model.PartitionKey{Topic: "t", Partition: stuckQueriesMax}, []string{"narad-9"})
	r.govern()
	r.hush("narad-9")
	r.pass(2*tickEvery, others...)
	r.wake()
	r.pass(stalledAfter-5*time.Second, others...)
	r.wantLines(0, "replica on a member is not catching up")
	r.pass(3*tickEvery, others...)
	r.wantLines(1, "replica on a member is not catching up")
	r.wantLines(1, "partition move started")
	if s := r.set("t", stuckQueriesMax); s.Replicas[2] != "narad-7" || s.Reason != model.MoveRepair {
		t.Errorf("%+v", s)
	}
}

// The disk of the Raft leader's own node hangs, and with it whoever asks about its partitions.
func TestRS13aLeaderThatNeverSaysHoldsUpNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	r.manual = true
	leader, others := r.leader(), []string{"narad-7", "narad-8", "narad-9"}
	r.beat(others...)
	r.copied("hung", stuckQueriesMax+1, 2, model.ReplicaSet{Leader: leader.id, Replicas: []string{leader.id, "narad-8", "narad-9"}, InSync: volumes(leader.id, "narad-8")})
	r.copied("stuck", 1, 2, model.ReplicaSet{Leader: "narad-8", Replicas: []string{"narad-8", leader.id, "narad-9"}, InSync: volumes(leader.id, "narad-8")})
	r.copied("taken", 1, 2, model.ReplicaSet{Leader: "narad-7", Replicas: others, InSync: volumes(others...)})
	r.govern()
	hang := make(chan struct{})
	defer close(hang)
	for p := range stuckQueriesMax + 1 {
		r.stuck.Store(model.PartitionKey{Topic: "hung", Partition: p}, hang)
	}
	r.stuck.Store(model.PartitionKey{Topic: "stuck"}, []string{"narad-9"})
	r.pass(stalledAfter+3*tickEvery, others...)
	r.wantLines(1, "replica on a member is not catching up")
	if n := r.hung.Load(); n != stuckQueriesMax {
		t.Errorf("%d questions hang, want %d", n, stuckQueriesMax)
	}
	r.hush("narad-7")
	r.pass(failoverAfter+time.Second, others...)
	if s := r.set("taken", 0); s.Leader == "narad-7" {
		t.Errorf("nobody took over: %+v", s)
	}
}

// All are in sync, and d, who is to lead in the place of a, takes no hand-over.
func TestRS13aAnotherLeadsInThePlaceOfAStuckSuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		members, replicas, inSync, refuse, want string // a letter each; no want = the wish stays
	}{
		"another of the set":   {"abcde", "dbc", "abcd", "", "bdc"},
		"not one that refuses": {"abcde", "dbc", "abcd", "b", "cdb"},
		"another member":       {"ade", "d", "ad", "", "e"},
		"not back to the last": {"abde", "d", "abd", "b", "e"},
		"nobody else":          {"ad", "d", "ad", "", ""},
	} {
		w := &world{hosts: hostsOf(strings.Split(c.members, "")...)}
		v := w.partition(strings.Split(c.replicas, ""), strings.Split(c.inSync, "")...)
		w.host("a").draining, w.host(c.refuse).recentlyStuck = true, true
		w.stick("d", v)
		got := ""
		for _, wish := range plan(w.hosts, w.topics, nil, movesMax) {
			got = strings.Join(wish.replicas, "")
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestRS13aWhoRefusesGetsNoLeadForBalanceAndHoldsUpNoMove(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b")}
	for range 4 {
		w.partition([]string{"a", "b"}, "a", "b")
	}
	w.host("b").recentlyStuck = true
	if wishes := plan(w.hosts, w.topics, nil, movesMax); len(wishes) != 0 {
		t.Errorf("for balance: %+v", wishes)
	}
	w = &world{hosts: hostsOf("a", "b", "c")}
	for range movesMax {
		w.partition([]string{"b", "a"}, "a", "b")
	}
	w.partition([]string{"c"}, "c")
	w.host("b").recentlyStuck, w.host("c").draining = true, true
	if wishes := plan(w.hosts, w.topics, nil, movesMax); len(wishes) != 1 {
		t.Errorf("off a member that leaves: %+v", wishes)
	}
}

func TestRS13aLeaderIsAskedAboutItsSuccessor(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, 1)
	r.manual = true
	leader, others := r.leader(), []string{"narad-8", "narad-9"}
	r.beat(others...)
	r.copied("t", 1, 2, model.ReplicaSet{Leader: leader.id, Replicas: []string{"narad-9", "narad-8", leader.id}, InSync: volumes(leader.id, "narad-8", "narad-9")})
	r.stuck.Store(model.PartitionKey{Topic: "t"}, []string{"narad-9"})
	r.govern()
	r.pass(stalledAfter+2*tickEvery, others...)
	if s := r.set("t", 0); s.Replicas[0] == "narad-9" {
		t.Errorf("%+v", s)
	}
}
