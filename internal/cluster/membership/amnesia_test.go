package membership

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// A voter that lost its volume stays a voter, and votes again once it has what the others
// have.
func TestEmptyVoterEarnsItsVote(t *testing.T) {
	t.Parallel()
	w := formed(t, 3, 3)
	w.mark("kept")
	i := (w.leader() + 1) % 3
	w.stop(i)
	w.wipe(i)
	join, err := w.probe(i)
	if err != nil || !join {
		t.Fatalf("probe of a configured cluster: %v, %v", join, err)
	}
	w.open(i, join)
	w.eventually(w.store(i).Votes, "the empty volume to earn its vote")
	if got := w.suffrage(i); got != "voter" || !w.marked(i, "kept") {
		t.Errorf("it is a %s, and has what the others have: %v", got, w.marked(i, "kept"))
	}
	w.settled(3)
}

// Two of three lost their volumes. They are a majority of the initial members, and begin no
// cluster, for the third says that there is one; nor do they elect the third, for all they
// know it is behind. It says what to do; after that what it holds is the cluster's, and all
// three vote again in the end.
func TestTwoOfThreeVolumesLost(t *testing.T) {
	testutil.Long(t)
	t.Parallel()
	w := formed(t, 3, 3)
	w.mark("kept")
	lead := w.leader()
	lost := []int{(lead + 1) % 3, (lead + 2) % 3}
	for _, i := range lost {
		w.stop(i)
		w.wipe(i)
		w.mute(lead, i)
	}
	for _, i := range lost {
		w.start(i)
	}
	w.leaderless(lost...)
	w.heal()
	w.leaderless(0, 1, 2)
	w.eventually(func() bool { return w.logged(lead, "narad cluster recover") > 0 }, "the survivor to say what to do")
	w.stop(lead)
	_, err := metastore.Recover(w.options(lead, false), catalog.Recovery{By: "test"}, func(catalog.Recovery) error { return nil })
	must(t, err)
	w.start(lead)
	w.settled(3)
	for i := range 3 {
		w.eventually(func() bool { return w.marked(i, "kept") }, "what the survivor held")
	}
}

// The survivor of three says what to do, and names the others, also while they are down and
// when they have lost nothing but their metadata.
func TestSurvivorSaysWhatToDo(t *testing.T) {
	t.Parallel()
	for name, back := range map[string]bool{"the others are down": false, "the others lost their metadata alone": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := formed(t, 3, 3)
			lead := w.leader()
			others := []int{(lead + 1) % 3, (lead + 2) % 3}
			slices.Sort(others)
			for _, i := range others {
				w.stop(i)
				w.wipe(i)
				w.nodes[i].topics = true
			}
			w.eventually(func() bool { return !w.store(lead).IsLeader() }, "the survivor to lead no more")
			for _, i := range others {
				if back {
					w.start(i)
				}
			}
			line := fmt.Sprintf(`recover'" without="[%s %s]"`, w.nodes[others[0]].id, w.nodes[others[1]].id)
			w.eventually(func() bool { return w.logged(lead, line) > 0 }, "the survivor to say what to do")
		})
	}
}

// mute cuts the Raft of two nodes off each other, and leaves node RPC.
func (w *world) mute(a, b int) {
	w.cut(a, b, muted)
	w.cut(b, a, muted)
}

// One of three lost its volume, and another is down: the third may lack what those two had
// agreed on, so it does not lead before the other is back.
func TestEmptyVolumeMakesNoQuorum(t *testing.T) {
	t.Parallel()
	w := formed(t, 3, 3)
	lead := w.leader()
	behind, empty := (lead+1)%3, (lead+2)%3
	w.stop(behind)
	w.mark("acked")
	w.stop(empty)
	w.stop(lead)
	w.wipe(empty)
	w.start(behind)
	w.start(empty)
	w.leaderless(behind, empty)
	w.start(lead)
	w.settled(3)
	for i := range 3 {
		w.eventually(func() bool { return w.marked(i, "acked") }, w.nodes[i].id+" to have what was acknowledged")
	}
}

// No order of starts with empty or old volumes makes two clusters: whatever has been
// committed, everybody has in the end, in one configuration. One of four volumes at a time is
// lost: with more of them no quorum is left that could go on by itself.
func TestRivalClustersNeverForm(t *testing.T) {
	t.Parallel()
	for seed := range uint64(rivalSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			rivals(t, rand.New(rand.NewPCG(seed, 1)))
		})
	}
}

const rivalSeeds = 6

func rivals(t *testing.T, r *rand.Rand) {
	const nodes, initial, rounds = 4, 3, 3
	w := newWorld(t, nodes, initial)
	w.startAll(r, r.Perm(nodes)) // a new install
	last := "install"
	w.mark(last)
	for round := range rounds {
		w.settled(nodes)
		for i := range nodes {
			w.eventually(func() bool { return w.marked(i, last) && w.marked(i, "install") }, w.nodes[i].id+" to have everything")
		}
		order := r.Perm(nodes)
		down := order[:1+r.IntN(nodes)]
		for _, i := range down {
			w.stop(i)
		}
		for _, i := range down[:r.IntN(2)] {
			w.wipe(i)
		}
		if r.IntN(2) == 0 { // those that know of the cluster can say so, and no more
			for _, i := range order[len(down):] {
				for _, j := range down {
					w.mute(i, j)
				}
			}
		}
		w.startAll(r, down)
		w.eventually(func() bool {
			return w.logged(down[0], "entering candidate state") > 0 || w.store(down[0]).Ready() == nil || len(w.joins(down[0])) > 3
		}, "the first node to have done something")
		w.heal()
		last = fmt.Sprintf("round-%d", round)
		w.mark(last)
	}
	w.settled(nodes)
	for i := range nodes {
		w.eventually(func() bool { return w.marked(i, last) && w.marked(i, "install") }, w.nodes[i].id+" to have everything")
		w.eventually(func() bool { return len(w.store(i).Servers()) == nodes }, w.nodes[i].id+" to have one configuration of all")
	}
}

// startAll starts nodes in an order, some at once and some after those before.
func (w *world) startAll(r *rand.Rand, order []int) {
	w.t.Helper()
	var wg sync.WaitGroup
	for _, i := range order {
		wg.Go(func() { must(w.t, w.tryStart(i)) })
		if r.IntN(2) == 0 {
			wg.Wait()
		}
	}
	wg.Wait()
}
