//go:build !race

package replica

import (
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

// found is what a search came to.
type found struct {
	states, steps int
	deepest       int
	bad           string
	path          []string
}

func (f found) String() string {
	return fmt.Sprintf("%d states, %d steps, %d deep: %s\n%s", f.states, f.steps, f.deepest, f.bad, strings.Join(f.path, "\n"))
}

// breadth goes through all states, the nearest first, up to so many.
func (m *machine) breadth(most int) (f found) {
	type origin struct {
		from uint32
		step uint16
	}
	seed := maphash.MakeSeed()
	first := m.first()
	seen := map[uint64]struct{}{maphash.Comparable(seed, first): {}}
	origins := []origin{{}}
	now, at := []world{first}, []uint32{0}
	for ; len(now) > 0; f.deepest++ {
		var then []world
		var ids []uint32
		for i := range now {
			for k, s := range m.next(&now[i]) {
				f.steps++
				if s.bad != "" {
					path := []uint16{uint16(k)}
					for o := at[i]; o != 0; o = origins[o].from {
						path = append([]uint16{origins[o].step}, path...)
					}
					f.bad, f.path = s.bad, m.tell(path)
					return f
				}
				h := maphash.Comparable(seed, s.world)
				if _, ok := seen[h]; ok {
					continue
				}
				if f.states = len(origins); f.states == most {
					return f
				}
				seen[h] = struct{}{}
				then, ids = append(then, s.world), append(ids, uint32(len(origins)))
				origins = append(origins, origin{at[i], uint16(k)})
			}
		}
		now, at = then, ids
	}
	return f
}

// rare are deeds that a walk tries less often: else they undo all that the others do.
var rare = [len(tales)]bool{takesUnheard: true, delays: true, stops: true, takesOver: true}

// walk goes at random until it has seen so many steps, and begins again when it is deep. In each
// walk other nodes are slow in other things. Now and then nothing more is to fail.
func (m *machine) walk(steps int) (f found) {
	const deep, most, healEvery = 50, 32, 32
	random := rand.New(rand.NewPCG(1, 1))
	for f.steps < steps {
		var often [len(tales)][nodes]int
		for d := range often {
			for n := range nodes {
				often[d][n] = 1 + random.IntN(most)
				if rare[d] {
					often[d][n] = 1 + often[d][n]/4
				}
			}
		}
		w, path := m.first(), []uint16(nil)
		for next := m.next(&w); len(next) > 0 && len(path) < deep; next = m.next(&w) {
			f.states++
			f.steps += len(next)
			k := slices.IndexFunc(next, func(s step) bool { return s.bad != "" })
			for k < 0 {
				if i := random.IntN(len(next)); random.IntN(most) < often[next[i].deed][next[i].a%nodes] {
					k = i
				}
			}
			path = append(path, uint16(k))
			w, f.bad = next[k].world, next[k].bad
			if f.bad == "" && random.IntN(healEvery) == 0 {
				f.bad = m.healed(w, random)
			}
			if f.deepest = max(f.deepest, len(path)); f.bad != "" {
				f.path = m.tell(path)
				return f
			}
		}
	}
	return f
}

var tales = [...]string{
	appends: "%s appends %d", commits: "%s commits up to %d", takes: "%s takes what %s sends", takesUnheard: "%s takes what %s sends, its answer is lost",
	delays: "what %s sends to %s is late", takesLate: "%s takes late request %d", proposes: "%s proposes", handsOver: "%s stops and proposes the leader wished",
	stops: "%s stops and proposes %s", applies: "what %s proposed is applied", takesOver: "%s takes over", rewishes: "copies are wished elsewhere", givesUp: "%s gives record %d up",
	syncs: "%s syncs %d", failsSync: "%s fails to sync %d", looksUp: "%s reports records %d as not stored",
	adopts: "%s fetches a record of %s", sees: "%s sees a record %d newer", restarts: "%s starts again", goesBlank: "%s starts again, blank",
}

// tell is a path in words, with the record and the logs after each step.
func (m *machine) tell(path []uint16) (lines []string) {
	w := m.first()
	for _, k := range path {
		s := m.next(&w)[k]
		tale := strings.Replace(tales[s.deed], "%s", names[s.a%nodes], 1)
		tale = strings.Replace(strings.Replace(tale, "%s", names[s.b%nodes], 1), "%d", fmt.Sprint(s.b), 1)
		set := m.sets[s.sets[s.newest]]
		line := fmt.Sprintf("%-42s %s leads of %06b, eligible %06b, wish %v;", tale, set.Leader, set.inSync, set.eligible, set.Replicas)
		for _, n := range s.members {
			line += fmt.Sprintf(" %x/%d", n.log[:n.log.end()], n.committed)
			if n.stint.leads {
				line += "*"
			}
		}
		lines = append(lines, line)
		w = s.world
	}
	return lines
}

// setups are where the rules are searched from.
var setups = map[string]setup{
	"three copies":           {inSync: "abc", wish: "abc", mins: []int{2}, records: 5, crashes: 3, late: 2},
	"two of three copies":    {inSync: "ab", wish: "abc", mins: []int{2}, records: 4, crashes: 2, late: 2},
	"a blank volume":         {inSync: "abc", wish: "abc", mins: []int{2}, records: 4, crashes: 1, wipes: 1, late: 1},
	"old records given up":   {inSync: "abc", wish: "abc", mins: []int{2}, records: 5, consumed: 3, crashes: 1, wipes: 1, late: 1},
	"two copies, one counts": {inSync: "ab", wish: "ab", mins: []int{1}, records: 4, consumed: 2, crashes: 2, late: 1},
	"fsyncs fail":            {inSync: "abc", wish: "abc", mins: []int{2}, records: 5, crashes: 2, late: 2, failedSyncs: 2},
	"fsyncs fail in a move":  {inSync: "ab", wish: "abc", wishes: []string{"bc", "a"}, mins: []int{1, 2}, records: 4, crashes: 1, late: 1, changes: 2, failedSyncs: 2},
	"a move":                 {inSync: "a", wish: "b", wishes: []string{"a", "b", "c"}, mins: []int{1}, records: 4, crashes: 2, late: 1, changes: 3},
	"moves of three copies":  {inSync: "abc", wish: "abc", wishes: []string{"bca", "ab", "cb"}, mins: []int{2}, records: 4, crashes: 1, wipes: 1, late: 1, changes: 3},
	"more and fewer copies":  {inSync: "a", wish: "abc", wishes: []string{"a", "bc", "abc"}, mins: []int{1, 2}, records: 4, crashes: 2, late: 1, changes: 4},
}

// near are setups with little in them: a search goes through all that may happen in some steps.
var near = []setup{
	{inSync: "ab", wish: "ab", mins: []int{1}, records: 2, crashes: 1, late: 1, failedSyncs: 1},
	{inSync: "abc", wish: "abc", mins: []int{2}, records: 1, crashes: 1},
	{inSync: "ab", wish: "abc", mins: []int{2}, records: 1},
	{inSync: "ab", wish: "ab", mins: []int{1}, records: 2, crashes: 1},
	{inSync: "a", wish: "b", mins: []int{1}, records: 2, crashes: 1, late: 1},
}

func TestRS1ToRS9HoldWhateverFails(t *testing.T) {
	steps, states := 400_000, 30_000
	if testutil.LongRun() {
		steps, states = testutil.Rounds(5e6), testutil.Rounds(5e5)
	}
	check := func(t *testing.T, f found) {
		t.Logf("%d states, %d steps, %d deep", f.states, f.steps, f.deepest)
		if f.bad != "" || f.states < 2e4 {
			t.Error(f)
		}
	}
	for name, s := range setups {
		t.Run(name, func(t *testing.T) { check(t, newMachine(s).walk(steps)) })
	}
	for _, s := range near {
		t.Run("all that is near", func(t *testing.T) { check(t, newMachine(s).breadth(states)) })
	}
}
