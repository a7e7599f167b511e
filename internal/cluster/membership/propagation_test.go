package membership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// What was spread shows on every node, also where many changes share one question.
func TestSpreadChangeShowsEverywhere(t *testing.T) {
	w := formed(t, 3, 3)
	_, lead := w.running(w.leader())
	for round := range 10 {
		var all sync.WaitGroup
		for i := range 8 {
			all.Go(func() {
				name := fmt.Sprintf("t%d-%d", round, i)
				w.mark(name)
				lead.WaitUntilShown(t.Context())
				for n := range w.nodes {
					if !w.marked(n, name) {
						t.Errorf("%s does not show %s", w.nodes[n].id, name)
					}
				}
			})
		}
		all.Wait()
	}
	for i := range w.nodes {
		if _, m := w.running(i); m != lead {
			began := time.Now()
			m.WaitUntilShown(t.Context())
			if took := time.Since(began); took >= propagationTimeout {
				t.Errorf("a node that does not lead waits %v", took)
			}
		}
	}
}

// What a new leader answers holds everywhere from its first change on, before Raft has had the others
// answer it.
func TestSpreadOfANewLeader(t *testing.T) {
	w := formed(t, 3, 3)
	for round := range 10 {
		before := w.leader()
		if err := w.store(before).TransferLeadership(t.Context()); err != nil {
			t.Logf("round %d: %v", round, err)
		}
		w.eventually(func() bool { return !w.store(before).IsLeader() }, "another leader")
		name := fmt.Sprint("t", round)
		w.mark(name)
		_, lead := w.running(w.leader())
		lead.WaitUntilShown(t.Context())
		for n := range w.nodes {
			if !w.marked(n, name) {
				t.Errorf("round %d: %s does not show the change", round, w.nodes[n].id)
			}
		}
	}
}

// A node that is gone costs its second once; one that comes back is waited for again.
func TestSpreadLeavesOutWhoIsSilent(t *testing.T) {
	w := formed(t, 3, 3)
	l := w.leader()
	_, lead := w.running(l)
	gone := (l + 1) % 3
	spread := func(name string) time.Duration {
		w.mark(name)
		began := time.Now()
		lead.WaitUntilShown(context.Background())
		return time.Since(began)
	}
	w.stop(gone)
	if took := spread("first"); took > 3*propagationTimeout {
		t.Errorf("the first change after it went takes %v", took)
	}
	for i := range 5 {
		if took := spread(fmt.Sprint("later", i)); took >= propagationTimeout {
			t.Errorf("change %d after it went takes %v", i, took)
		}
	}
	w.open(gone, false)
	w.settled(3)
	_, lead = w.running(w.leader())
	spread("back")
	if !w.marked(gone, "back") {
		t.Error("it is back, and does not show the change")
	}
}

// A member that only Raft reaches costs one change a second, and no more while that lasts.
func TestSpreadAsksOnWhomOnlyRaftReaches(t *testing.T) {
	w := formed(t, 3, 3)
	l := w.leader()
	_, lead := w.running(l)
	w.cut(l, (l+1)%3, unanswered)
	slow := 0
	for i := range 5 {
		w.mark(fmt.Sprint("c", i))
		began := time.Now()
		lead.WaitUntilShown(t.Context())
		if time.Since(began) >= propagationTimeout {
			slow++
		}
		last := lead.store.LastResponse(w.nodes[(l+1)%3].id)
		w.eventually(func() bool { return lead.store.LastResponse(w.nodes[(l+1)%3].id).After(last) }, "another heartbeat to be answered")
	}
	if slow > 1 {
		t.Errorf("%d of 5 changes waited for a member that does not answer", slow)
	}
	w.heal()
	w.eventually(func() bool { _, silent := lead.propagation.lagging.Load(w.nodes[(l+1)%3].id); return !silent }, "the member to be waited for again")
}

// A node that heard nothing for a while catches up with a majority, and may not act on what it
// knows where it stays behind those who answer. Where nobody does it goes on after a second,
// once, until somebody answers, whether Raft hears them or not.
func TestCurrentAfterASilence(t *testing.T) {
	testutil.Long(t)
	w := formed(t, 3, 3)
	l := w.leader()
	apart := (l + 1) % 3
	store, m := w.running(apart)
	silent := func() bool { _, ok := store.Contact().InTouch(); return !ok }
	current := func(want error, when string) {
		t.Helper()
		if err := m.Current(t.Context()); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", when, err, want)
		}
	}
	for i := range w.nodes {
		w.mute(i, apart)
	}
	testutil.Eventually(t, waitMax, silent, "the node to notice the silence")
	current(nil, "nothing happened meanwhile")
	w.mark("news")
	testutil.Eventually(t, waitMax, silent, "the node to notice the silence")
	current(model.ErrBehind, "others know more")
	current(model.ErrBehind, "and still do")
	for i := range w.nodes {
		w.cut(apart, i, dropped)
	}
	current(nil, "nobody answers")
	began := time.Now()
	current(nil, "nobody answers")
	if took := time.Since(began); took >= propagationTimeout {
		t.Errorf("a node that is cut off waits %v again", took)
	}
	for i := range w.nodes {
		w.mute(i, apart)
	}
	testutil.Eventually(t, waitMax, silent, "the node to find somebody")
	current(model.ErrBehind, "others answer again")
	w.heal()
	testutil.Eventually(t, waitMax, func() bool { return m.Current(t.Context()) == nil }, "the node to catch up")
	if !w.marked(apart, "news") {
		t.Error("it is current, and does not show the change")
	}
}
