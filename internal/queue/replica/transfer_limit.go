package replica

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// A leadership transfer costs the successor several syncs, which must finish within the request timeout. How many
// transfers a node can handle at once depends on its disk and on transfers from other nodes, so the limit adapts to its
// response times (RS-9).
const (
	transfersInitial = 8
	transfersMax     = 32
	transferQuick    = 700 * time.Millisecond  // a transfer accepted within this time raises the limit by one
	transferSlow     = 1200 * time.Millisecond // a transfer that takes longer halves the limit
	turnMax          = 3 * time.Second         // how long a transfer holds its slot; it may be waiting for a blocked commit
	slotWaitMax      = 5 * time.Second         // wait for a slot before the leader reconsiders; the target may have changed
	transferMemory   = 10 * time.Second        // how long the outcomes of transfers are remembered
)

// transferLimiter limits the concurrent leadership transfers to one node. A partition waits for a slot before it
// pauses.
type transferLimiter struct {
	mu       sync.Mutex // guards what follows
	limit    int
	running  int
	waiting  []chan bool // each waiter is told whether it got a slot
	ended    time.Time   // when the last transfer ended
	accepted time.Time   // when the node last accepted a transfer
	jammed   time.Time   // when all waiters were last rejected
}

// AwaitTurn waits until the partition may be paused and its leadership transferred to a node. If it succeeds, the
// caller must call done after the transfer.
func (l *Leader) AwaitTurn(to string) (done func(), err error) {
	t, clk := &l.n.link(to).transfers, l.n.opts.Clock
	turn, has := t.enter(clk.Now()), false
	timer := clk.NewTimer(slotWaitMax)
	defer timer.Stop()
	select {
	case has = <-turn:
	case <-timer.C():
		if t.withdraw(turn) {
			l.resume(nil)
			return nil, fmt.Errorf("%w: %q is busy with other leadership transfers", model.ErrUnavailable, to)
		}
		has = <-turn
	}
	if !has {
		l.noteFailedTransfer(to)
		l.resume(nil)
		return nil, fmt.Errorf("%w: %q did not accept earlier leadership transfers", model.ErrUnavailable, to)
	}
	ended := make(chan struct{})
	go func() {
		clock.Within(clk, turnMax, func() { <-ended })
		t.leave()
	}()
	return func() { close(ended) }, nil
}

// TransferTimedOut reports whether a leadership transfer to a node recently failed after a long wait. A caller that has a choice
// should try another node first.
func (n *Node) TransferTimedOut(node string) bool {
	t := &n.link(node).transfers
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.jammed.After(t.accepted) && n.opts.Clock.Now().Sub(t.jammed) < transferMemory
}

func (t *transferLimiter) enter(now time.Time) chan bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.ended) >= transferMemory {
		t.limit = transfersInitial
	}
	turn := make(chan bool, 1)
	t.waiting = append(t.waiting, turn)
	t.admit()
	return turn
}

// withdraw removes a waiter from the queue, and returns false if the waiter already has its result.
func (t *transferLimiter) withdraw(turn chan bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.Index(t.waiting, turn)
	if i >= 0 {
		t.waiting = slices.Delete(t.waiting, i, i+1)
	}
	return i >= 0
}

func (t *transferLimiter) leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.running--
	t.admit()
}

// admit gives the free slots to waiters. Caller holds mu.
func (t *transferLimiter) admit() {
	for ; len(t.waiting) > 0 && t.running < t.limit; t.waiting = t.waiting[1:] {
		t.running++
		t.waiting[0] <- true
	}
}

// note adapts the limit to the outcome of a transfer request. If the request failed slowly and the node accepted no
// other transfer meanwhile, all waiters fail too, because each would wait just as long. Requests that were in flight
// together cause this only once.
func (t *transferLimiter) note(sent, now time.Time, taken bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	took := now.Sub(sent)
	switch t.ended = now; {
	case took > transferSlow:
		t.limit = max(t.limit/2, 1)
	case took < transferQuick && taken:
		t.limit = min(t.limit+1, transfersMax)
	}
	if taken {
		t.accepted = now
	} else if took > transferSlow && t.accepted.Before(sent) && !t.jammed.After(sent) {
		for _, turn := range t.waiting {
			turn <- false
		}
		t.waiting, t.jammed = nil, now
	}
}
