package fanout

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/narad-mq/narad/internal/testing/disktest"
)

const parentLog = dataDir + "/topics/p/p00000/00000000000000000000.log"

// coldParent is a parent with n messages of 1 KiB, none of them in memory, and a topic for a child.
func coldParent(t *testing.T, n int) (r *rig, keys []string) {
	r = newRig(t)
	r.topic("p", 1)
	r.topic("c", 1)
	for i := range n {
		keys = append(keys, fmt.Sprintf("%01000d", i))
		r.commit("p", 0, keys[i])
	}
	r.close()
	return r, keys
}

func (r *rig) dropped() int {
	return int(promtest.ToFloat64(r.e.metrics.dropped.WithLabelValues("p", "c")))
}

// A bad sector under a parent costs its child the messages in it, which are counted, and
// holds up none behind it.
func TestABadSectorCostsTheChildNoMore(t *testing.T) {
	r, keys := coldParent(t, 40)
	must(t, r.fs.Refuse(parentLog, 8192, 8200))
	r.open()
	r.link("p", "c", 0, []int64{0})
	r.pump(func() bool { return slices.Contains(r.keys("c"), keys[39]) }, "the last message arrives")
	got := r.keys("c")
	if len(got) < 35 || len(got) == 40 || len(got)+r.dropped() != 40 {
		t.Errorf("%d of 40 arrived, %d counted as lost; want all but those of one sector", len(got), r.dropped())
	}
}

// A disk that takes no writes either is gone for a while: nothing is given up.
func TestADiskThatIsAwayCostsTheChildNothing(t *testing.T) {
	r, keys := coldParent(t, 10)
	r.open()
	r.commit("p", 0, "last") // opens the log
	r.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log"})
	r.link("p", "c", 0, []int64{0})
	r.pass(time.Second) // begins the cursor, whose file can still be written
	r.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "*"})
	r.pass(5 * time.Minute)
	r.fs.ClearRules()
	r.has("c", append(keys, "last")...)
	if n := r.dropped(); n != 0 {
		t.Errorf("%d counted as lost", n)
	}
}

// A stretch of bad sectors costs the child the messages in it, and none behind it.
func TestBadSectorsCostTheChildNoMore(t *testing.T) {
	const n = 4000
	r, keys := coldParent(t, n)
	must(t, r.fs.Refuse(parentLog, 1<<20, 2<<20)) // about 500 messages
	r.open()
	r.link("p", "c", 0, []int64{0})
	copied := r.e.metrics.committed.WithLabelValues("p", "c")
	r.pump(func() bool { return int(promtest.ToFloat64(copied))+r.dropped() >= n }, "all is copied or given up") // far cheaper than the next
	r.pump(func() bool { return slices.Contains(r.keys("c"), keys[n-1]) }, "the last message arrives")
	if got := len(r.keys("c")); got < n-510 {
		t.Errorf("%d of %d arrived, %d counted as lost; about 500 are in bad sectors", got, n, r.dropped())
	}
}

func TestAFailingCursorKeepsItsLagSeries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, keys := coldParent(t, 3)
		r.open()
		r.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Path: "*fanout-*"})
		r.link("p", "c", 0, []int64{0})
		r.pass(3 * time.Second)
		synctest.Wait()
		if n := promtest.CollectAndCount(r.e.metrics); n != 1 || promtest.ToFloat64(r.e.metrics) != 3 {
			t.Errorf("%d series, want one with a lag of 3", n)
		}
		r.fs.ClearRules()
		r.has("c", keys...)
	})
}
