package access

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/crypto/bcrypt"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
)

// Bounds of verification (AUTH-7).
const (
	verifySlots = 4    // bcrypt runs at once
	queueMax    = 1024 // checks admitted but not started; past it, 429
)

// waitMax is how long a request waits for a password to be checked, or for its turn to have
// one hashed; then 429. A check keeps its place in the queue, so that a retry joins it.
const waitMax = 5 * time.Second

// checkKey names a check: what is compared, and with which hash.
type checkKey struct {
	mac  mac
	hash string
}

// check is one bcrypt run that any number of requests wait for.
type check struct {
	key      checkKey
	username string
	password []byte      // wiped after the run
	verdict  func()      // called for a correct password, before done closes
	cached   func() bool // whether an equal check has already succeeded
	clean    bool        // the username's bucket was full

	userUntil time.Duration // of the token taken from the username's bucket
	nodeUntil time.Duration // of the one taken from the node's budget; 0 = none

	done chan struct{}
	err  error // set before done closes; nil = correct password
}

// throttle says that a check was not admitted, and by which budget.
type throttle struct {
	wait   time.Duration
	byNode bool
}

// failures are a username's failures against one password hash. They do not count once the password is changed.
type failures struct {
	bucket
	hash    string
	wrong   wrong // as bcrypt found
	repeats int   // failures with one of those since a new guess found a full bucket; see repeatsMax
}

// repeatsMax is how many tokens repeated wrong passwords may take. Otherwise a client with an outdated password
// would take every token as it is regained, and lock its user out (AUTH-17).
const repeatsMax = userBurst

// verifier admits checks and runs them. Its goroutines live while there are checks.
type verifier struct {
	compare func(hash, password []byte) error // bcrypt
	queued  prometheus.Gauge
	now     func() time.Duration // since the Authenticator's start

	mu       sync.Mutex // guards everything below
	buckets  map[string]*failures
	sweepAt  int // buckets above which the full ones are dropped
	node     bucket
	inFlight map[checkKey]*check
	first    []*check // of usernames whose bucket was full
	second   []*check // of those with failures
	running  int
	closed   bool
	wg       sync.WaitGroup
}

func newVerifier(queued prometheus.Gauge, now func() time.Duration) *verifier {
	return &verifier{
		compare: compare, queued: queued, now: now, sweepAt: bucketsIdle,
		buckets: map[string]*failures{}, inFlight: map[checkKey]*check{},
	}
}

// join returns the check in flight for c's credential, or admits c and starts it. If c is not admitted, it returns a
// throttle.
func (v *verifier) join(c *check) (*check, *throttle) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if running, ok := v.inFlight[c.key]; ok {
		return running, nil
	}
	c.done = make(chan struct{})
	if c.cached() { // a check finished since the requester looked
		clear(c.password)
		close(c.done)
		return c, nil
	}
	if b := v.failed(c); b != nil && b.repeats >= repeatsMax && b.wrong.has(c.key.mac) {
		spare := b.bucket
		if _, wait, ok := spare.take(ofUser, v.now()); !ok {
			return nil, &throttle{wait: wait}
		}
		c.err = bcrypt.ErrMismatchedHashAndPassword
	} else if v.closed {
		c.err = model.ErrShuttingDown
	} else if len(v.first)+len(v.second) >= queueMax {
		c.err = model.ErrAuthBusy
	}
	if c.err != nil {
		clear(c.password)
		close(c.done)
		return c, nil
	}
	if t := v.admit(c, v.now()); t != nil {
		return nil, t
	}
	v.inFlight[c.key] = c
	v.queued.Inc()
	v.start(c)
	return c, nil
}

// failed returns the failures that apply to c, or nil. Caller holds mu.
func (v *verifier) failed(c *check) *failures {
	if b := v.buckets[c.username]; b != nil && b.hash == c.key.hash {
		return b
	}
	return nil
}

// admit takes the tokens for a check. Caller holds mu.
func (v *verifier) admit(c *check, now time.Duration) *throttle {
	b := v.failed(c)
	if b == nil {
		b = &failures{hash: c.key.hash}
	}
	c.clean = b.isFull(now)
	until, wait, ok := b.take(ofUser, now)
	if !ok {
		return &throttle{wait: wait}
	}
	c.userUntil = until
	if !c.clean {
		if c.nodeUntil, wait, ok = v.node.take(ofNode, now); !ok {
			b.giveBack(ofUser, until, now)
			return &throttle{wait: wait, byNode: true}
		}
	}
	v.sweep(now)
	v.buckets[c.username] = b
	return nil
}

// sweep drops full buckets once there are many. The remaining ones had a check within the last minute, so the
// throughput of the slots bounds their number. Caller holds mu.
func (v *verifier) sweep(now time.Duration) {
	if len(v.buckets) < v.sweepAt {
		return
	}
	maps.DeleteFunc(v.buckets, func(_ string, b *failures) bool { return b.isFull(now) })
	v.sweepAt = max(bucketsIdle, 2*len(v.buckets))
}

// start runs the check, or queues it. Caller holds mu.
func (v *verifier) start(c *check) {
	switch {
	case v.running < verifySlots:
		v.running++
		v.wg.Go(func() { v.work(c) })
	case c.clean:
		v.first = append(v.first, c)
	default:
		v.second = append(v.second, c)
	}
}

// work runs checks until none is queued.
func (v *verifier) work(c *check) {
	for c != nil {
		err := v.compare([]byte(c.key.hash), c.password)
		clear(c.password)
		if err == nil {
			c.verdict()
		}
		c = v.finish(c, err)
	}
}

// finish settles a check's tokens, wakes its waiters, and returns the next check to run.
func (v *verifier) finish(c *check, err error) *check {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.settle(c, err)
	next := pop(&v.first)
	if next == nil {
		next = pop(&v.second)
	}
	if next == nil {
		v.running--
	}
	return next
}

// settle ends a check. Only a wrong password costs anything. Caller holds mu.
func (v *verifier) settle(c *check, err error) {
	now := v.now()
	switch {
	case !isMismatch(err):
		v.refund(c, now)
	case c.clean:
		v.node.take(ofNode, now) // if any is left
	}
	if b := v.failed(c); b != nil && isMismatch(err) {
		if b.wrong.has(c.key.mac) {
			b.repeats++
		} else {
			b.wrong.add(c.key.mac)
			if c.clean { // otherwise each stale client would reset the repeats of all
				b.repeats = 0
			}
		}
	}
	delete(v.inFlight, c.key)
	v.queued.Dec()
	c.err = err
	close(c.done)
}

// refund gives back what admit took. Caller holds mu.
func (v *verifier) refund(c *check, now time.Duration) {
	if b := v.failed(c); b != nil {
		b.giveBack(ofUser, c.userUntil, now)
		if b.isFull(now) {
			delete(v.buckets, c.username)
		}
	}
	if c.nodeUntil > 0 {
		v.node.giveBack(ofNode, c.nodeUntil, now)
	}
}

func pop(queue *[]*check) *check {
	q := *queue
	if len(q) == 0 {
		return nil
	}
	c := q[0]
	q[0] = nil
	if *queue = q[1:]; len(q) == 1 {
		*queue = nil
	}
	return c
}

// wait returns the check's result, or gives up when ctx ends or after waitMax. The check continues either way.
func (c *check) wait(ctx context.Context, clk clock.Clock) error {
	t := clk.NewTimer(waitMax)
	defer t.Stop()
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C():
		return model.ErrAuthBusy
	}
}

// close rejects the queued checks and waits for the running ones.
func (v *verifier) close() {
	v.mu.Lock()
	v.closed = true
	for _, queue := range []*[]*check{&v.first, &v.second} {
		for c := pop(queue); c != nil; c = pop(queue) {
			clear(c.password)
			v.settle(c, model.ErrShuttingDown)
		}
	}
	v.mu.Unlock()
	v.wg.Wait()
}
