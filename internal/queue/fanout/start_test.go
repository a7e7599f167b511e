package fanout

import (
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/testing/disktest"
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

// A crash between a commit's sync and the emptying of hwm: the record shows only when the log is opened.
func TestWhatAnOpenRecoversIsCopied(t *testing.T) {
	const hwm = dataDir + "/topics/p/p00000/hwm"
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.topic("p", 1)
		r.topic("c", 1)
		r.commit("p", 0, "old")
		r.reopen()
		stale, err := r.fs.Dump(hwm)
		must(t, err)
		r.commit("p", 0, "unanswered")
		r.close()
		must(t, r.fs.Corrupt(hwm, func([]byte) []byte { return stale }))
		r.link("p", "c", 0, []int64{1})
		r.open()
		r.pass(2 * time.Second)
		r.stored("p", 0)
		r.pass(2 * time.Second)
		if got := r.keys("c"); len(got) != 1 {
			t.Errorf("the child has %v, want what the parent's consumers get", got)
		}
	})
}
