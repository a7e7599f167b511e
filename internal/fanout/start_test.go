package fanout

import (
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/disktest"
)

func TestFO16ALogThatBeginsAnewIsCopied(t *testing.T) {
	for name, meanwhile := range map[string]func(*rig){
		"its cursor waits at the attach point": func(r *rig) {
			r.caughtUp("p", "c")
			r.commit("p", 0, "a", "b", "c")
		},
		"it is past the attach point before its cursor begins": func(r *rig) {
			r.e.Close()
			r.e = nil
			r.commit("p", 0, "a")
			r.reopen()
			r.commit("p", 0, "b", "c")
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.topic("p", 1)
			r.topic("c", 1)
			r.commit("p", 0, "old", "older")
			r.attach("p", "c", 0)
			r.close()
			r.fs = disktest.NewSim(1)
			r.open()
			meanwhile(r)
			r.has("c", "a", "b", "c")
		})
	}
}

// An old copy of the log cannot be opened at first, and then a commit opens it while the leader is asked.
func TestFO16NoAnchorBeforeTheLogIsOpened(t *testing.T) {
	r := newRig(t)
	r.topic("p", 1)
	r.topic("c", 1)
	r.commit("p", 0, "old")
	old := r.fs.Crash(1)
	r.close()
	r.fs = old
	r.fs.Fail(disktest.Rule{Op: disktest.OpSync, Path: "*.log", Err: syscall.ENOSPC})
	r.open()
	mend := sync.OnceValue(func() error {
		r.fs.ClearRules()
		return r.tryCommit("p", 0, "a", "b", "c")
	})
	r.rep.set(func() {
		r.rep.leader = func(child string) (parent, epoch string) {
			r.rep.mu.Unlock()
			_ = mend()
			r.rep.mu.Lock()
			return "p", r.rep.views[child].AttachEpoch
		}
	})
	r.link("p", "c", 0, []int64{3})
	r.pass(3 * time.Second)
	must(t, mend())
	r.pump(func() bool { at, _ := r.position("p", 0, "c"); return at.next == 4 }, "the cursor is at the end")
	if got := r.keys("c"); len(got) != 3 {
		t.Errorf("the child has %v, want a, b and c", got)
	}
}
