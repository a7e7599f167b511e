package fanout

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/disktest"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// crashKeys are committed to the parent, a few at a time, in the crash workload.
const crashRounds, crashEach = 4, 3

// The power is cut at every I/O call of a run that commits to a parent and copies to its
// child: commits, positions, anchors. Afterwards the child gets every record that is in
// the parent, each key's copies in order, and no record of a slab that was passed comes
// again; a position never stands past what the child has.
func TestCrashAtEveryCall(t *testing.T) {
	var rep *replica
	newSim := func() *disktest.Sim {
		rep = newReplica()
		return disktest.NewSim(1)
	}
	run := func(s *disktest.Sim) error {
		r := &rig{t: t, fs: s}
		r.prepare(rep)
		if err := r.tryOpen(); err != nil {
			r.close()
			return err
		}
		defer r.close()
		r.topic("p", 1)
		r.topic("c", 2)
		r.link("p", "c", 0, []int64{0})
		for i := range crashRounds {
			if err := r.tryCommit("p", 0, numbered(fmt.Sprintf("r%d-", i), crashEach)...); err != nil {
				return err
			}
			want := int64((i + 1) * crashEach)
			for range 2000 {
				if c := r.e.set.get(cursorKey{"p", 0, "c"}); s.Crashed() || c != nil && c.next.Load() == want {
					break
				}
				<-time.After(pumpPace / 4)
				r.clk.Advance(pumpStep)
			}
		}
		return nil
	}
	testutil.CrashPoints(t, newSim, run, func(crashed *disktest.Sim, k int) {
		r := &rig{t: t, fs: crashed}
		r.prepare(rep)
		if _, ok := rep.Topic("c"); !ok {
			return
		}
		must(t, r.tryOpen())
		defer r.close()
		stood, _ := r.position("p", 0, "c")
		had := len(r.keys("c"))
		parent := r.keys("p")
		if int(stood.next) > len(parent) {
			t.Fatalf("position %d, the parent holds %d records", stood.next, len(parent))
		}
		r.pump(func() bool { return r.caught("p", "c") }, "the child catches up")
		counts := map[string]int{}
		for _, key := range r.keys("c") {
			counts[key]++
		}
		for _, key := range parent {
			if n := counts[key]; n != 1 {
				t.Fatalf("%s is in the child %d times (position %d, %d records there)", key, n, stood.next, had)
			}
		}
		if len(counts) != len(parent) {
			t.Fatalf("the child holds %d keys, the parent %d", len(counts), len(parent))
		}
	})
}

// A failing call of every kind, once: the engine goes on, and nothing is missing or there twice.
func TestFailingCallsAreSurvived(t *testing.T) {
	for _, rule := range []disktest.Rule{
		{Op: disktest.OpSync, Path: "fanout-c.offset"}, {Op: disktest.OpWrite, Path: "fanout-c.offset"},
		{Op: disktest.OpSync, Path: "fanout-c.offset.tmp"}, {Op: disktest.OpRename, Path: "fanout-c.offset"},
		{Op: disktest.OpOpen, Path: "fanout-c.offset"}, {Op: disktest.OpRead, Path: "fanout-c.offset"},
	} {
		for n := 1; n <= 3; n++ {
			t.Run(fmt.Sprintf("%s %s %d", rule.Op, rule.Path, n), func(t *testing.T) {
				r := newRig(t)
				r.topic("p", 1)
				r.topic("c", 2)
				rule.N = n
				r.fs.Fail(rule)
				r.link("p", "c", 0, []int64{0})
				var want []string
				for i := range 4 {
					keys := numbered(fmt.Sprintf("r%d-", i), 3)
					want = append(want, keys...)
					r.commit("p", 0, keys...)
					r.pass(200 * time.Millisecond)
				}
				r.pump(func() bool { return r.caught("p", "c") }, "the child catches up")
				r.reopen()
				r.commit("p", 0, "last")
				want = append(want, "last")
				r.pump(func() bool { return r.caught("p", "c") }, "and again after a restart")
				got := r.sorted("c")
				slices.Sort(want)
				if !slices.Equal(got, want) {
					t.Fatalf("%v, want %v", got, want)
				}
			})
		}
	}
}

// caught reports a complete lag of 0.
func (r *rig) caught(parent, child string) bool {
	v, _ := r.rep.Topic(parent)
	return slices.ContainsFunc(r.e.Children(r.t.Context(), v), func(c Child) bool { return c.Name == child && c.LagComplete && c.LagMessages == 0 })
}
