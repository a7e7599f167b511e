package fanout

import (
	"testing"

	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Its position may be one in a log that was lost since.
func TestRC12ACursorThatHasEndedDoesNotReport(t *testing.T) {
	r := newRig(t, withRemote(target(func([]string) bool { return true })))
	r.topic("p", 1)
	r.commit("p", 0, "a")
	r.attachRemote()
	r.caughtUp("p", "c")
	ended := &cursor{link: r.e.set.get(cursorKey{"p", 0, "c"}).link, done: make(chan struct{})}
	ended.next.Store(1)
	close(ended.done)
	e := &Engine{opts: r.e.opts} // no reconciler takes the cursor away
	e.set.by = map[cursorKey]*cursor{{"p", 0, "c"}: ended}
	p, _ := r.rep.Topic("p")
	if got := e.Reports(t.Context(), p)["c"][0]; got != nil {
		t.Errorf("it reports %+v", *got)
	}
}

func TestRC12ACursorBeyondItsLogIsNotCaughtUp(t *testing.T) {
	for high, want := range map[int64]bool{1: false, 2: true} {
		if lag, complete := peer.TotalLag([]*peer.CursorLag{{Next: 2, HighWatermark: high}}); lag != 0 || complete != want {
			t.Errorf("at 2 of %d: lag %d, complete %t", high, lag, complete)
		}
	}
}

func TestFO16AnIdleLogThatWasLostHasNoLag(t *testing.T) {
	for name, left := range map[string][]string{"all of it": nil, "its end": {"old"}} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, withRemote(target(func([]string) bool { return true })))
			r.topic("p", 1)
			if left != nil {
				r.commit("p", 0, left...)
				r.reopen()
			}
			r.attachRemote(2)
			r.caughtUp("p", "c")
		})
	}
}
