package controller

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/narad-mq/narad/internal/base/model"
)

// eighteen is a world of three members with six partitions each.
func eighteen() *world {
	w := &world{hosts: hostsOf("a", "b", "c")}
	for range 6 {
		w.topic(1, "a", "b", "c")
	}
	return w
}

// A newcomer gets its share, and nothing else moves.
func TestPlanMovesWhatANewcomerNeeds(t *testing.T) {
	w := eighteen()
	if moved := w.run(); len(moved) != 0 {
		t.Errorf("%v moved where all was even", moved)
	}
	w.hosts = append(w.hosts, hostsOf("d")...)
	moved := w.run()
	held, _ := w.shares()
	if len(moved) != 4 || held["d"] != 4 || apart(held) > 1 {
		t.Errorf("%d partitions moved, %v, want 4 to the newcomer", len(moved), held)
	}
	for _, v := range w.topics {
		on := 0
		for _, id := range v.Owners {
			on += one(id == "d")
		}
		if on > 1 {
			t.Errorf("%s has %d partitions on the newcomer while other topics have none there", v.Name, on)
		}
	}
}

// A leader that leaves cannot wait for a dead copy: one plan replaces both.
func TestPlanReplacesADeadCopyWithADrainingLeader(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c", "d")}
	w.put(w.topic(2, "a"), 0, model.ReplicaSet{Leader: "a", Replicas: []string{"a", "b"},
		InSync: []model.Volume{{Node: "a", Instance: model.ID{1}}, {Node: "b", Instance: model.ID{1}}}})
	w.host("a").draining, w.host("b").condition = true, dead
	if wishes := plan(w.hosts, w.topics, nil, movesMax); len(wishes) != 1 || !slices.Equal(wishes[0].replicas, []string{"c", "d"}) {
		t.Errorf("%+v, want it on c and d", wishes)
	}
}

// At most eight partitions are on their way; while they are, a plan adds nothing, and the next
// one sets out when one arrives.
func TestPlanBoundsWhatIsOnItsWay(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b")}
	for range 10 {
		w.topic(1, "a", "a", "a")
	}
	wishes := plan(w.hosts, w.topics, nil, movesMax)
	if len(wishes) != movesMax {
		t.Fatalf("%d partitions set out, want %d", len(wishes), movesMax)
	}
	w.apply(wishes)
	if again := plan(w.hosts, w.topics, nil, movesMax); len(again) != 0 {
		t.Errorf("%d more set out", len(again))
	}
	first := wishes[0]
	for w.step(first.view, first.index) {
	}
	if again := plan(w.hosts, w.topics, nil, movesMax); len(again) != 1 {
		t.Errorf("%d set out in the place of one", len(again))
	}
}

// When a member comes back, many partitions catch up at once. Until that is over none of them gets
// a copy elsewhere, however much there is to move.
func TestPlanWaitsWhileManyCatchUp(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c", "d")}
	for range 100 {
		v := w.topic(3, "a")
		w.put(v, 0, model.ReplicaSet{Leader: "a", Replicas: []string{"a", "b", "c"}, InSync: []model.Volume{{Node: "a", Instance: model.ID{1}}, {Node: "b", Instance: model.ID{1}}}})
	}
	w.host("b").draining = true
	if wishes := plan(w.hosts, w.topics, nil, movesMax); len(wishes) != 0 {
		t.Errorf("%d partitions set out beside 100 that catch up", len(wishes))
	}
	w.settle()
	if wishes := plan(w.hosts, w.topics, nil, movesMax); len(wishes) != movesMax {
		t.Errorf("%d partitions set out afterwards, want %d", len(wishes), movesMax)
	}
}

// What can commit nothing is seen to first, and gets back who still has its messages.
func TestPlanRepairsWhatCannotCommitFirst(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c", "d")}
	for range 4 {
		w.topic(3, "a", "a", "a")
	}
	needy := w.topic(2, "a")
	w.put(needy, 0, model.ReplicaSet{Leader: "a", Replicas: []string{"a", "b"}, InSync: []model.Volume{{Node: "a", Instance: model.ID{1}}},
		Eligible: []model.Volume{{Node: "c", Instance: model.ID{1}}}})
	wishes := plan(w.hosts, w.topics, nil, 1)
	if len(wishes) != 1 || wishes[0].view != needy || !reflect.DeepEqual(wishes[0].replicas, []string{"a", "c"}) || wishes[0].reason != model.MoveRepair {
		t.Errorf("%+v, want %s on a and c", wishes, needy.Name)
	}
}

// Copies that never arrive, as on a sick disk, hold up no repair of what can commit nothing.
func TestPlanRepairsBesideCopiesThatNeverArrive(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c", "d")}
	on := func(ids ...string) (vs []model.Volume) {
		for _, id := range ids {
			vs = append(vs, model.Volume{Node: id, Instance: model.ID{1}})
		}
		return vs
	}
	for range movesMax {
		w.put(w.topic(3, "a"), 0, model.ReplicaSet{Leader: "a", Replicas: []string{"a", "b", "c"}, InSync: on("a", "b")})
	}
	needy := w.topic(2, "a")
	w.put(needy, 0, model.ReplicaSet{Leader: "a", Replicas: []string{"a", "d"}, InSync: on("a")})
	w.host("d").condition = lost
	if wishes := plan(w.hosts, w.topics, nil, movesMax); len(wishes) != 1 || wishes[0].view != needy {
		t.Errorf("%+v, want another member in the place of d", wishes)
	}
}

// A dead member is waited for where the others can go on without it, and replaced at once where
// they cannot. After ten minutes it is replaced wherever there is another copy.
func TestPlanReplacesDeadMembers(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c", "d")}
	single, double, triple := w.topic(1, "c"), w.topic(2, "c"), w.topic(3, "c")
	in := []model.Volume{{Node: "c", Instance: model.ID{1}}, {Node: "a", Instance: model.ID{1}}, {Node: "b", Instance: model.ID{1}}}
	w.put(double, 0, model.ReplicaSet{Leader: "c", Replicas: []string{"c", "a"}, InSync: in[:2]})
	w.put(triple, 0, model.ReplicaSet{Leader: "c", Replicas: []string{"c", "a", "b"}, InSync: in})
	has := func(v *model.TopicView) bool { return slices.Contains(w.set(v, 0).Replicas, "c") }
	for _, step := range []struct {
		condition              condition
		single, double, triple bool // c is meant to have a copy
	}{{unreachable, true, false, true}, {dead, true, false, true}, {lost, true, false, false}} {
		w.host("c").condition = step.condition
		w.run()
		if has(single) != step.single || has(double) != step.double || has(triple) != step.triple {
			t.Errorf("condition %d: %v %v %v, want %+v", step.condition, has(single), has(double), has(triple), step)
		}
	}
	if got := w.set(triple, 0); len(got.InSync) != 3 {
		t.Errorf("%+v, want three copies", got)
	}
}

// A partition on its way to a member that died stays where it is.
func TestPlanCallsMovesToTheDeadOff(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c")}
	v := w.topic(1, "a")
	w.put(v, 0, model.ReplicaSet{Leader: "a", Replicas: []string{"b"}, InSync: []model.Volume{{Node: "a", Instance: model.ID{1}}}})
	w.host("b").condition = dead
	w.run()
	if got := w.set(v, 0); got.Leader != "a" || !got.Settled() {
		t.Errorf("%+v", got)
	}
}

// What lies on a volume that was exchanged is left alone, and holds up nobody.
func TestPlanLeavesLostVolumesAlone(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c")}
	for range movesMax {
		v := w.topic(1, "a")
		w.put(v, 0, model.ReplicaSet{Leader: "a", Replicas: []string{"b"}, InSync: []model.Volume{{Node: "a", Instance: model.ID{9}}}})
	}
	needy := w.topic(2, "b")
	wishes := plan(w.hosts, w.topics, nil, movesMax)
	if len(wishes) == 0 || slices.ContainsFunc(wishes, func(c targetChange) bool { return c.view != needy }) {
		t.Errorf("%+v, want %s alone to get a copy", wishes, needy.Name)
	}
}

// Copies go to zones that have none, and those that share one are moved apart.
func TestRS14PlanSpreadsOverZones(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c", "d", "e")}
	for i, zone := range []string{"x", "x", "y", "y", "z"} {
		w.hosts[i].zone = zone
	}
	for range 5 {
		w.topic(3, "a", "b", "c")
	}
	apartInZones := func() {
		t.Helper()
		w.run()
		for _, v := range w.topics {
			for p := range v.Owners {
				zones := map[string]bool{}
				for _, id := range w.set(v, p).Replicas {
					zones[w.host(id).zone] = true
				}
				if len(zones) != 3 {
					t.Errorf("%s/%d is on %v", v.Name, p, w.set(v, p).Replicas)
				}
			}
		}
	}
	apartInZones()
	w.host("a").zone, w.host("e").zone = "z", "x"
	apartInZones()
}

// Leaders are even too, also where the way there goes by way of a third member: a leads four, b
// two, the others three, and a and b share no partition.
func TestRS14PlanBalancesLeaders(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c", "d")}
	for _, pair := range []string{"ac", "ac", "ca", "ad", "ad", "da", "cb", "cb", "bc", "db", "db", "bd"} {
		v, ids := w.topic(2, pair[:1]), []string{pair[:1], pair[1:]}
		set := model.ReplicaSet{Leader: ids[0], Replicas: ids}
		for _, id := range ids {
			set.InSync = append(set.InSync, model.Volume{Node: id, Instance: model.ID{1}})
		}
		w.put(v, 0, set)
	}
	moved := w.run()
	held, led := w.shares()
	if len(moved) != 2 || apart(held) != 0 || apart(led) != 0 {
		t.Errorf("%v moved; copies %v, leaders %v", moved, held, led)
	}
}

// A child's partition goes where its parent's is not led, when that is as good.
func TestPlanKeepsChildrenOffTheirParents(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b", "c")}
	parent := w.topic(1, "b")
	w.topic(1, "c")
	child := w.topic(1, "a")
	child.Parent = parent.Name
	w.host("a").draining = true
	w.run()
	if child.Owners[0] != "c" {
		t.Errorf("the child's partition went to %s", child.Owners[0])
	}
}

// together counts the partitions of children that are led where the same partition of their parent is.
func (w *world) together() (n int) {
	for _, child := range w.topics {
		for _, parent := range w.topics {
			for p := range child.Owners {
				n += one(child.Parent == parent.Name && child.Owners[p] == parent.Owners[p])
			}
		}
	}
	return n
}

// Whatever is planned, a child's partition and its parent's do not end up on one member while there are two.
func TestRS14bChildrenStayApartFromTheirParents(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		ids := []string{"a", "b", "c", "d", "e", "f"}[:rapid.IntRange(3, 6).Draw(t, "members")]
		w := &world{hosts: hostsOf(ids...)}
		founders := ids[:rapid.IntRange(2, len(ids)).Draw(t, "founders")]
		for range rapid.IntRange(1, 3).Draw(t, "families") {
			owners := rapid.SliceOfN(rapid.SampledFrom(founders), 1, 6).Draw(t, "owners")
			parent := w.topic(rapid.IntRange(1, 3).Draw(t, "copies"), owners...)
			placed := chooseOwners(len(owners), founders, func(string) int { return 0 }, owners)
			w.topic(rapid.IntRange(1, 3).Draw(t, "copies"), placed...).Parent = parent.Name
		}
		w.topic(1, rapid.SliceOfN(rapid.SampledFrom(ids), 1, 9).Draw(t, "others")...)
		for i := range w.hosts {
			w.hosts[i].zone = rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "zone")
		}
		converge := func(after string) {
			if w.run() == nil || w.together() > 0 {
				t.Fatalf("after %s, %d partitions are with their parent's", after, w.together())
			}
		}
		converge("a rebalance")
		for _, v := range w.topics {
			v.Replicas = rapid.IntRange(1, 2).Draw(t, "copies")
		}
		converge("a change of replicas")
		leaves := w.host(rapid.SampledFrom(ids).Draw(t, "leaves"))
		if rapid.Bool().Draw(t, "dies") {
			leaves.condition = lost
			converge("a repair")
		} else {
			leaves.draining = true
			converge("a decommission")
		}
	})
}

func TestRS14bRebalanceSeparatesWhatSharedTheOnlyMember(t *testing.T) {
	w := &world{hosts: hostsOf("a", "b")}
	parent := w.topic(1, "a", "a", "a", "a")
	w.topic(1, "a", "a", "a", "a").Parent = parent.Name
	if moved := w.run(); len(moved) != 4 || w.together() > 0 {
		t.Errorf("%v moved, and %d partitions are with their parent's", moved, w.together())
	}
}

// Whatever happens to members and topics: what the planner wants is reached, in steps that each
// leave every partition as many copies as before, and then it wants nothing more.
func TestPlanReachesWhatItWants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &world{hosts: hostsOf("a", "b", "c", "d", "e", "f")[:rapid.IntRange(1, 6).Draw(t, "members")]}
		var names []string
		for _, h := range w.hosts {
			names = append(names, h.id)
		}
		ids := rapid.SampledFrom(names)
		for range rapid.IntRange(1, 8).Draw(t, "topics") {
			var owners []string
			for range rapid.IntRange(1, 9).Draw(t, "partitions") {
				owners = append(owners, ids.Draw(t, "owner"))
			}
			w.topic(rapid.IntRange(1, 4).Draw(t, "copies"), owners...)
		}
		for range rapid.IntRange(0, 6).Draw(t, "events") {
			h := w.host(ids.Draw(t, "member"))
			switch rapid.IntRange(0, 3).Draw(t, "event") {
			case 0:
				h.draining = !h.draining
			case 1:
				h.condition = condition(rapid.IntRange(0, 3).Draw(t, "condition"))
			case 2:
				w.topics[rapid.IntRange(0, len(w.topics)-1).Draw(t, "topic")].Replicas = rapid.IntRange(1, 4).Draw(t, "copies")
			case 3:
				w.disturb(t)
			}
		}
		for i := range w.hosts {
			if w.hosts[i].condition != healthy {
				w.hosts[i].condition = lost
			}
		}
		if w.run() == nil {
			t.Fatalf("it never ends: %+v", w.hosts)
		}
		w.check(t)
	})
}

// disturb has some partitions take some steps, in the middle of a plan or of none.
func (w *world) disturb(t *rapid.T) {
	before := map[string]int{}
	for _, v := range w.topics {
		for p := range v.Owners {
			before[fmt.Sprint(v.Name, p)] = len(w.set(v, p).Replicas)
		}
	}
	wishes := plan(w.hosts, w.topics, nil, movesMax)
	shuffled := slices.Clone(w.topics)
	rand.Shuffle(len(shuffled), func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
	if again := plan(w.hosts, shuffled, nil, movesMax); !reflect.DeepEqual(wishes, again) {
		t.Fatalf("two plans of the same: %v, %v", wishes, again)
	}
	if len(wishes) > movesMax {
		for _, c := range wishes {
			if s := c.view.SetOf(c.index); s == nil || s.Settled() {
				t.Fatalf("%d partitions set out at once", len(wishes))
			}
		}
	}
	w.apply(wishes)
	again := plan(w.hosts, w.topics, nil, movesMax)
	for _, c := range again {
		same := func(d targetChange) bool { return c.view == d.view && c.index == d.index }
		if s := c.view.SetOf(c.index); s != nil && !s.Settled() && slices.ContainsFunc(wishes, same) {
			t.Fatalf("a plan that is under way is changed: %v, then %v", wishes, again)
		}
	}
	for _, v := range w.topics {
		for p := range v.Owners {
			s := w.set(v, p)
			if n := before[fmt.Sprint(v.Name, p)]; len(s.Replicas) < min(n, v.Copies()) {
				t.Fatalf("%s/%d was on %d members, is to be on %v", v.Name, p, n, s.Replicas)
			}
			for range rapid.IntRange(0, 3).Draw(t, "steps") {
				w.step(v, p)
			}
		}
	}
}

// check is what holds once nothing moves any more.
func (w *world) check(t *rapid.T) {
	receivers, stuck, uniform := 0, false, true
	for i := range w.hosts {
		receivers += one(w.hosts[i].receives())
	}
	for _, v := range w.topics {
		uniform = uniform && (v.Copies() >= receivers || v.Copies() == 1) && v.Copies() == w.topics[0].Copies()
		for p, owner := range v.Owners {
			s := w.set(v, p)
			if w.host(owner).condition != healthy { // it waits for its leader
				stuck = true
				continue
			}
			kept := 0
			for i, id := range s.Replicas {
				kept += one(w.host(id).receives())
				stuck = stuck || w.host(id).condition != healthy // nobody can take its place
				if slices.Contains(s.Replicas[:i], id) {
					t.Fatalf("%s/%d: %v", v.Name, p, s.Replicas)
				}
			}
			if kept != min(v.Copies(), receivers) || len(s.Replicas) > v.Copies() {
				t.Fatalf("%s/%d wants %d copies, %d members receive: %v", v.Name, p, v.Copies(), receivers, s.Replicas)
			}
		}
	}
	held, led := w.shares()
	if !stuck && (apart(held) > 1 || uniform && apart(led) > 1) {
		t.Fatalf("copies %v, leaders %v", held, led)
	}
}

func BenchmarkPlanOfWhatIsEven(b *testing.B) {
	w := &world{hosts: hostsOf("a", "b", "c", "d", "e")}
	for i := range 10_000 {
		n := func(k int) string { return w.hosts[(i+k)%5].id }
		w.topic(1, n(0), n(1), n(2))
	}
	b.ReportAllocs()
	for b.Loop() {
		if wishes := plan(w.hosts, w.topics, nil, movesMax); len(wishes) != 0 {
			b.Fatal(len(wishes))
		}
	}
}
