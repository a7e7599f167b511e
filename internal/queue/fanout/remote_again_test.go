package fanout

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/sender"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// The cursor sleeps for its delay while the log is closed. Then the disk fails, and is replaced.
func TestRC27ALogThatIsLostAfterItsDiskFailedIsSent(t *testing.T) {
	const dir = dataDir + "/topics/p/p00000"
	var taken sync.Map
	r := newRig(t, func(r *rig) { r.idle = 30 * time.Minute }, withRemote(target(func(keys []string) bool {
		for _, k := range keys {
			taken.Store(k, true)
		}
		return true
	})))
	has := func(k string) bool { _, ok := taken.Load(k); return ok }
	minutes := func(cond func() bool, what string) {
		t.Helper()
		r.pump(func() bool { r.clk.Advance(time.Minute); return cond() }, what)
	}
	evicted := func() float64 {
		all, _ := r.reg.Gather()
		for _, f := range all {
			if f.GetName() == "narad_idle_logs_evicted_total" {
				return f.Metric[0].GetCounter().GetValue()
			}
		}
		return 0
	}
	r.topic("p", 1)
	r.commit("p", 0, "x", "y", "z")
	stub := *r.topic("c", 0)
	stub.Remote = &model.RemoteChild{Name: "west", Topic: "p", Lanes: 1}
	r.rep.change(map[string]*model.TopicView{"c": &stub})
	const delay = 300 * 24 * time.Hour // no wait for something else lasts so long
	r.clk.Advance(delay)
	minutes(func() bool { return evicted() > 0 }, "the idle log is closed")
	r.link("p", "c", delay, []int64{0})
	r.caughtUp("p", "c")
	r.commit("p", 0, "w")
	before := evicted()
	c := r.e.set.get(cursorKey{"p", 0, "c"})
	r.pump(func() bool { return c.head.Load() != 0 }, "the cursor waits for its delay")
	minutes(func() bool { return evicted() > before }, "it is closed again")
	r.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: dir + "/*"})
	r.fs.Fail(disktest.Rule{Op: disktest.OpWrite, Path: dir + "/*"})
	r.clk.Advance(delay)
	minutes(func() bool { return c.next.Load() == 0 }, "the cursor has begun again, without its file")
	must(t, r.fs.Rename(dir, dataDir+"/lost"))
	r.fs.ClearRules()
	r.pump(func() bool { return r.tryCommit("p", 0, "a", "b", "c", "d") == nil }, "a commit to the new log")
	r.clk.Advance(delay)
	minutes(func() bool { return has("d") }, "the new log is sent")
	if !has("a") || !has("b") || !has("c") {
		t.Errorf("sent: a %t, b %t, c %t", has("a"), has("b"), has("c"))
	}
}

// The lane has come further than the position, and the file does not tell that the log is another.
func TestRC27AStreamLeavesOutOnlyWhatItHasSent(t *testing.T) {
	var taken atomic.Int64
	r := newRig(t, withRemote(target(func(keys []string) bool {
		return !slices.Contains(keys, "refused") && taken.Add(int64(len(keys))) > 0
	})))
	stub := *r.topic("c", 0)
	stub.Remote = &model.RemoteChild{Name: "west", Topic: "p", Lanes: 1}
	r.rep.change(map[string]*model.TopicView{"c": &stub})
	st := r.opt.Remote.Sender.Open(&stub.Topic, model.NewIncarnation(), 0)
	defer st.Close()
	send := func(committedAt int64, key string, want int64) {
		t.Helper()
		taken.Store(0)
		for read := false; !read; {
			st.Send(t.Context(), func() []commitlog.Stored {
				read = true
				recs := make([]commitlog.Stored, 1)
				recs[0].Key, recs[0].CommittedAt = []byte(key), committedAt
				return recs
			})
		}
		if n := taken.Load(); n != want {
			t.Errorf("%s: %d sent, want %d", key, n, want)
		}
	}
	send(2, "first", 1)
	send(2, "the same", 0)
	send(3, "of a later log", 1)
	st.Forget()
	send(1, "after the cursor began again", 1)
	send(4, "refused", 0)
	st.Forget()
	if got := st.Report(); got.BlockedAt != nil || got.State != string(sender.Running) {
		t.Errorf("%s at %+v, in a log that may be gone", got.State, got.BlockedAt)
	}
}
