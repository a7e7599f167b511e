package ingress

import (
	"container/list"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// admission is the node's back-pressure: it slows producers down to the rate at which their
// messages are committed.
//
// A topic's load is what its producers are storing right now plus what the WAL holds for it.
// The topics with any load share one window equally, and a produce waits while its topic is over
// its share. So a busy topic does not delay a quiet one.
//
// Records that wait for an unavailable partition are exempt: the WAL exists to ride out such
// outages. Afterwards each two committed records make room for one new record, so producers go
// on at half speed while the backlog shrinks.
type admission struct {
	clock     clock.Clock
	window    int64     // in cost units
	perRecord int64     // a record costs this plus its bytes
	tickets   sync.Pool // of *ticket

	mu         sync.Mutex // guards the fields below, every account and every ticket
	accounts   map[identity]*account
	spare      *account  // the last account that emptied, kept for reuse
	total      int64     // sum of the accounts' loads
	active     int64     // accounts with a load
	waiting    list.List // of *ticket, oldest first
	slow       list.List // of *ticket: those admitted that wait for a commit, oldest first
	end        uint64    // first seq of the WAL that is not counted
	recovering bool      // the dispatcher is reading the records of an earlier process, and new ones are exempt
	open       bool      // the dispatcher has stopped, and nobody waits any more
}

// account is the load of one topic. It exists while the topic has any, or producers wait.
type account struct {
	topic    identity
	reserved int64   // cost of the produces that are admitted and have not returned
	awaiting int64   // the part of reserved that waits for commits
	stalled  int64   // the part of awaiting that counts only against the topic's other produces of that kind
	divisor  float64 // of the share for awaiting, while commits are slow; 1 to shareDivisorMax
	pending  int64   // cost of the records that are in the WAL and not committed
	exempt   int64   // the part of pending that slows nobody down
	records  int64   // number of pending records
	tickets  int     // produces that refer to this account
}

func (c *account) load() int64 { return c.reserved - c.stalled + c.pending - c.exempt }

// ticket is one produce's share of the window.
type ticket struct {
	account *account
	cost    int64
	commits bool // the produce waits for partitions, not only for the WAL

	admitted time.Time     // set if commits
	entry    *list.Element // in waiting or slow; nil = in neither
	granted  chan struct{} // closed when a ticket that waited is admitted
}

// amount is a number of records and their encoded size.
type amount struct{ records, bytes int64 }

func (a *amount) add(b amount) { a.records, a.bytes = a.records+b.records, a.bytes+b.bytes }

var errOverloaded = fmt.Errorf("%w: messages arrive faster than their partitions can store them, and these waited %v for their turn",
	model.ErrOverloaded, admitWaitMax)

// newAdmission returns an admission whose window is windowBytes or admitRecords, whichever a
// mix of records reaches first.
func newAdmission(clk clock.Clock, windowBytes int64) *admission {
	return &admission{clock: clk, window: windowBytes, perRecord: max(windowBytes/admitRecords, 1), accounts: map[identity]*account{}}
}

func (a *admission) cost(n amount) int64 { return n.records*a.perRecord + n.bytes }

// admit waits until the topic may store n more. After a nil return the caller must release the
// ticket. It returns model.ErrOverloaded after admitWaitMax, or the context's error.
func (a *admission) admit(ctx context.Context, topic identity, n amount, commits bool) (*ticket, error) {
	t, _ := a.tickets.Get().(*ticket)
	if t == nil {
		t = new(ticket)
	}
	a.mu.Lock()
	*t = ticket{account: a.account(topic), cost: a.cost(n), commits: commits}
	t.account.tickets++
	if a.fits(t) {
		a.reserve(t)
		a.mu.Unlock()
		return t, nil
	}
	t.granted, t.entry = make(chan struct{}), a.waiting.PushBack(t)
	a.mu.Unlock()
	return t, a.await(ctx, t)
}

func (a *admission) await(ctx context.Context, t *ticket) error {
	deadline := a.clock.Now().Add(admitWaitMax)
	timer := a.clock.NewTimer(hungAfter)
	defer timer.Stop()
	for {
		select {
		case <-t.granted:
			return nil
		case <-ctx.Done():
			return a.giveUp(t, ctx.Err())
		case <-timer.C():
		}
		now := a.clock.Now()
		if !now.Before(deadline) {
			return a.giveUp(t, errOverloaded)
		}
		a.expire(now)
		timer.Reset(hungAfter)
	}
}

// giveUp removes a ticket from the queue and returns why, or nil if the ticket was admitted meanwhile.
func (a *admission) giveUp(t *ticket, why error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	select {
	case <-t.granted:
		return nil
	default:
	}
	a.waiting.Remove(t.entry)
	a.update(t.account, func(c *account) { c.tickets-- })
	return why
}

// expire takes produces that have waited long for their commits out of the load. Their partitions may
// be unavailable, and must not hold up other topics or produces that need only the WAL.
func (a *admission) expire(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for e := a.slow.Front(); e != nil && now.Sub(e.Value.(*ticket).admitted) >= admitHoldMax; e = a.slow.Front() {
		t := a.slow.Remove(e).(*ticket)
		t.entry = nil
		a.update(t.account, func(c *account) { c.stalled += t.cost })
	}
	a.grant()
}

// release ends a ticket, which must not be used again.
func (a *admission) release(t *ticket) {
	a.mu.Lock()
	a.update(t.account, func(c *account) {
		c.reserved, c.tickets = c.reserved-t.cost, c.tickets-1
		if !t.commits {
			return
		}
		c.awaiting -= t.cost
		c.adapt(a.clock.Now().Sub(t.admitted))
		if t.entry != nil {
			a.slow.Remove(t.entry)
		} else {
			c.stalled -= t.cost
		}
	})
	a.grant()
	a.mu.Unlock()
	a.tickets.Put(t)
}

// adapt shrinks the topic's share after a slow commit and grows it after a quick one. Waiting here
// is harmless, while a commit that times out leaves its producer with an unknown outcome.
func (c *account) adapt(took time.Duration) {
	switch {
	case took > directMax/2:
		c.divisor = min(c.divisor*1.25, shareDivisorMax)
	case took < directMax/4:
		c.divisor = max(c.divisor/1.05, 1)
	}
}

// fits reports whether a produce's topic is under its share. The size of the produce does not matter, so
// that small ones cannot overtake a large one forever. The total may reach twice the window,
// because a topic keeps what it took while fewer topics shared it.
func (a *admission) fits(t *ticket) bool {
	c, topics := t.account, max(a.active, 1)
	slowed := t.commits && float64(c.awaiting*topics)*c.divisor >= float64(a.window)
	return a.open || a.total < 2*a.window && c.load()*topics < a.window && !slowed
}

func (a *admission) reserve(t *ticket) {
	a.update(t.account, func(c *account) { c.reserved += t.cost })
	if t.commits {
		t.account.awaiting += t.cost
		t.admitted, t.entry = a.clock.Now(), a.slow.PushBack(t)
	}
}

// grant admits the waiting produces that fit, oldest first.
func (a *admission) grant() {
	for e := a.waiting.Front(); e != nil && (a.open || a.total < 2*a.window); {
		t, next := e.Value.(*ticket), e.Next()
		if a.fits(t) {
			a.waiting.Remove(e)
			t.entry = nil
			a.reserve(t)
			close(t.granted)
		}
		e = next
	}
}

func (a *admission) account(topic identity) *account {
	c := a.accounts[topic]
	if c == nil {
		if c, a.spare = a.spare, nil; c == nil {
			c = new(account)
		}
		*c = account{topic: topic, divisor: 1}
		a.accounts[topic] = c
	}
	return c
}

// update applies change to an account and keeps the totals consistent.
func (a *admission) update(c *account, change func(*account)) {
	before := c.load()
	change(c)
	if c.records <= 0 {
		c.records, c.pending = 0, 0
	}
	c.pending = max(c.pending, 0)
	c.exempt = min(max(c.exempt, 0), c.pending)
	after := c.load()
	a.total += after - before
	a.active += min(after, 1) - min(before, 1)
	if c.tickets == 0 && c.records == 0 {
		delete(a.accounts, c.topic)
		a.spare = c
	}
}

// throttled returns the number of produces that wait.
func (a *admission) throttled() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.waiting.Len()
}

// stop admits everything from now on: without a dispatcher, waiting would never end.
func (a *admission) stop() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.open = true
	a.grant()
}
