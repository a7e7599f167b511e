package replica

import (
	"fmt"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/model"
)

// Each hand-over is several syncs at the successor, which have to end within the time of a request. How many it can
// make at once depends on its disk and on who else hands over to it, so the number follows its answers (RS-9).
const (
	turnsFirst = 8
	turnsMax   = 32
	turnQuick  = 700 * time.Millisecond  // an answer within this allows one more
	turnSlow   = 1200 * time.Millisecond // one after this, or none, half as many
	turnMax    = 3 * time.Second         // how long one counts: it may wait for a commit that stays open
	turnsRest  = 3 * time.Second         // for which a node that answers none is not asked
)

// turns are those of the hand-overs to one node. A partition waits for its own before it stands still.
type turns struct {
	mu       sync.Mutex // guards what follows
	most     int
	running  int
	waiting  []chan bool // each is told whether it has its turn
	answered time.Time   // when the node answered a hand-over last
	rested   time.Time   // it is asked again
}

// AwaitTurn waits until the partition may be stopped and handed over to a node. Unless that fails, the caller
// calls done at the end.
func (l *Leader) AwaitTurn(to string) (done func(), err error) {
	t, clk := &l.n.link(to).turns, l.n.opts.Clock
	if !<-t.enter(clk.Now()) {
		l.resume(nil)
		return nil, fmt.Errorf("%w: %q has not answered other hand-overs", model.ErrUnavailable, to)
	}
	ended := make(chan struct{})
	go func() {
		clock.Within(clk, turnMax, func() { <-ended })
		t.leave()
	}()
	return func() { close(ended) }, nil
}

func (t *turns) enter(now time.Time) <-chan bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	turn := make(chan bool, 1)
	if now.Before(t.rested) {
		turn <- false
		return turn
	}
	t.waiting = append(t.waiting, turn)
	t.admit()
	return turn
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

// note takes what became of the request of a hand-over. Where the node has let it wait in vain, and answered no other
// meanwhile, those in line go elsewhere or try later: each would wait as long.
func (t *turns) note(sent, now time.Time, answered bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	took := now.Sub(sent)
	switch {
	case took > turnSlow:
		t.most = max(t.most/2, 1)
	case took < turnQuick && answered:
		t.most = min(t.most+1, turnsMax)
	}
	if answered {
		t.answered = now
	} else if took > turnSlow && t.answered.Before(sent) {
		for _, turn := range t.waiting {
			turn <- false
		}
		t.waiting, t.rested = nil, now.Add(turnsRest)
	}
}
