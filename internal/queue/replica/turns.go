package replica

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// Each hand-over is several syncs at the successor, which have to end within the time of a request. How many it can
// make at once depends on its disk and on who else hands over to it, so the number follows its answers (RS-9).
const (
	turnsFirst  = 8
	turnsMax    = 32
	turnQuick   = 700 * time.Millisecond  // one that is taken within this allows one more
	turnSlow    = 1200 * time.Millisecond // one that ends after this, half as many
	turnMax     = 3 * time.Second         // how long one counts: it may wait for a commit that stays open
	turnWait    = 5 * time.Second         // in line, until the leader thinks again: the wish may be another by then
	turnsMemory = 10 * time.Second        // for which what became of hand-overs counts
)

// turns are those of the hand-overs to one node. A partition waits for its own before it stands still.
type turns struct {
	mu      sync.Mutex // guards what follows
	most    int
	running int
	waiting []chan bool // each is told whether it has its turn
	ended   time.Time   // when the last hand-over did
	taken   time.Time   // when the node last took one
	jammed  time.Time   // when the line was last sent away
}

// AwaitTurn waits until the partition may be stopped and handed over to a node. Unless that fails, the caller
// calls done at the end.
func (l *Leader) AwaitTurn(to string) (done func(), err error) {
	t, clk := &l.n.link(to).turns, l.n.opts.Clock
	turn, has := t.enter(clk.Now()), false
	timer := clk.NewTimer(turnWait)
	defer timer.Stop()
	select {
	case has = <-turn:
	case <-timer.C():
		if t.withdraw(turn) {
			l.resume(nil)
			return nil, fmt.Errorf("%w: %q is busy with other hand-overs", model.ErrUnavailable, to)
		}
		has = <-turn
	}
	if !has {
		l.refusedBy(to)
		l.resume(nil)
		return nil, fmt.Errorf("%w: %q has not taken other hand-overs", model.ErrUnavailable, to)
	}
	ended := make(chan struct{})
	go func() {
		clock.Within(clk, turnMax, func() { <-ended })
		t.leave()
	}()
	return func() { close(ended) }, nil
}

// Jammed reports whether a node has just let a hand-over wait in vain. Who has the choice tries another first.
func (n *Node) Jammed(node string) bool {
	t := &n.link(node).turns
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.jammed.After(t.taken) && n.opts.Clock.Now().Sub(t.jammed) < turnsMemory
}

func (t *turns) enter(now time.Time) chan bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.ended) >= turnsMemory {
		t.most = turnsFirst
	}
	turn := make(chan bool, 1)
	t.waiting = append(t.waiting, turn)
	t.admit()
	return turn
}

// withdraw takes one out of the line, unless it has been told already.
func (t *turns) withdraw(turn chan bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.Index(t.waiting, turn)
	if i >= 0 {
		t.waiting = slices.Delete(t.waiting, i, i+1)
	}
	return i >= 0
}

func (t *turns) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	t.admit()
}

// admit gives the turns that are free. Caller holds mu.
func (t *turns) admit() {
	for ; len(t.waiting) > 0 && t.running < t.most; t.waiting = t.waiting[1:] {
		t.running++
		t.waiting[0] <- true
	}
}

// note takes what became of the request of a hand-over. Where the node has let it wait in vain, and taken no other
// meanwhile, those in line count as refused too: each would wait as long. Requests that were under way together do that once.
func (t *turns) note(sent, now time.Time, taken bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	took := now.Sub(sent)
	switch t.ended = now; {
	case took > turnSlow:
		t.most = max(t.most/2, 1)
	case took < turnQuick && taken:
		t.most = min(t.most+1, turnsMax)
	}
	if taken {
		t.taken = now
	} else if took > turnSlow && t.taken.Before(sent) && !t.jammed.After(sent) {
		for _, turn := range t.waiting {
			turn <- false
		}
		t.waiting, t.jammed = nil, now
	}
}
