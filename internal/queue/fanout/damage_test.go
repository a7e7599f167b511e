package fanout

import (
	"fmt"
	"hash/fnv"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

func keyOfLane(prefix string, lane int) string {
	for i := 0; ; i++ {
		k, h := fmt.Sprint(prefix, i), fnv.New32a()
		h.Write([]byte(k))
		if int(uint64(h.Sum32()*0x9e3779b1)*2>>32) == lane {
			return k
		}
	}
}

// A record is damaged while another lane holds the position before it, and can be read again later.
func TestRC20ARecordThatComesBackIsSent(t *testing.T) {
	held, victim, later := keyOfLane("held", 0), keyOfLane("victim", 1), keyOfLane("later", 1)
	var taken sync.Map
	var mended atomic.Bool
	r := newRig(t, withRemote(target(func(keys []string) bool {
		if slices.Contains(keys, held) && !mended.Load() {
			return false
		}
		for _, k := range keys {
			taken.Store(k, true)
		}
		return true
	})))
	has := func(k string) bool { _, ok := taken.Load(k); return ok }
	r.topic("p", 1)
	for _, k := range []string{held, victim, later} {
		r.commit("p", 0, k)
	}
	r.e.opts.Parents = lending{r.e.opts.Parents.(parents), &mended}
	stub := *r.topic("c", 0)
	stub.Remote = &model.RemoteChild{Name: "west", Topic: "p", Lanes: 2}
	r.rep.change(map[string]*model.TopicView{"c": &stub})
	r.link("p", "c", 0, []int64{0})
	r.pump(func() bool {
		c := r.e.set.get(cursorKey{"p", 0, "c"})
		return c != nil && c.stream.Report().BlockedAt != nil
	}, "one lane is held")
	mended.Store(true)
	r.pump(func() bool { r.clk.Advance(time.Second); return has(held) }, "the held one is sent")
	r.caughtUp("p", "c")
	if !has(victim) || !has(later) {
		t.Errorf("sent: the damaged one %t, the one behind it %t", has(victim), has(later))
	}
}

func TestFailingCursorKeepsItsLag(t *testing.T) {
	r := newRig(t, func(r *rig) { r.idle = 30 * time.Minute })
	r.topic("p", 1)
	r.topic("c", 1)
	r.attach("p", "c", 1000*time.Hour)
	r.commit("p", 0, "a", "b", "c")
	k := cursorKey{"p", 0, "c"}
	r.pump(func() bool { c := r.e.set.get(k); return c != nil && c.head.Load() != 0 }, "the cursor waits")
	c := r.e.set.get(k)
	r.pass(5 * time.Hour) // the idle log is closed
	before := c.high.Load() - c.next.Load()
	r.fs.Fail(disktest.Rule{Op: disktest.OpList, Path: "p00000", Err: syscall.EACCES})
	r.fs.Fail(disktest.Rule{Op: disktest.OpOpen, Path: "*.log", Err: syscall.EACCES})
	r.clk.Advance(1000 * time.Hour)
	r.pass(time.Hour)
	c = r.e.set.get(k)
	if after := c.high.Load() - c.next.Load(); after != before {
		t.Errorf("narad_fanout_lag_messages: %d before the log failed, %d after (%d failed calls)", before, after, r.fs.Fired())
	}
}

// lending answers as a log whose offset 1 is damaged, until a copy is back that lends it.
type lending struct {
	parents
	back *atomic.Bool
}

func (p lending) Slab(name string, id model.Incarnation, part int, dst []commitlog.Stored, from int64, lim commitlog.SlabLimit) (commitlog.Slab, error) {
	s, err := p.parents.Slab(name, id, part, dst, from, lim)
	if i := slices.IndexFunc(s.Records, func(r commitlog.Stored) bool { return r.Offset == 1 }); i >= 0 && !p.back.Load() {
		s.Records, s.Skipped = slices.Delete(s.Records, i, i+1), s.Skipped+1
	}
	return s, err
}
