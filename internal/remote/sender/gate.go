package sender

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/remote/remote"
)

// gate is the circuit breaker of one remote, shared by this node's links to it. Until the remote has
// answered, and from when it fails as a whole, it gets one probe at a time and one per backoff, however
// many links and partitions wait.
type gate struct {
	opts    *Options
	client  *remote.Client
	ping    func(context.Context) error // the probe: it names no topic
	lanes   *semaphore.Weighted         // that have records in memory
	retries *semaphore.Weighted         // those of them whose last turn went unanswered
	probe   *semaphore.Weighted         // held by the one who probes

	mu       sync.Mutex // guards the rest
	open     bool
	cause    error     // that closed it
	until    time.Time // no probe before
	backoff  clock.Backoff
	closings atomic.Int64

	// A check has passed after a proxy's 401 to the probe, and no probe since: that proxy goes by the path.
	byPath atomic.Bool
}

func newGate(o *Options, c *remote.Client) *gate {
	slots := c.Remote().Limits.MaxInFlight
	lanes := func(n int) *semaphore.Weighted { return semaphore.NewWeighted(int64(max(n, model.RemoteLanesMax))) }
	return &gate{opts: o, client: c, ping: c.Ping, lanes: lanes(lanesPerSlot * slots), retries: lanes(slots / 2), probe: semaphore.NewWeighted(1)}
}

// try runs a link's check, or returns what closed the gate if no probe is due. One that a person asked for is
// always due.
func (g *gate) try(ctx context.Context, asked bool, check func() error) error {
	if !g.isOpen() {
		if err := g.probe.Acquire(ctx, 1); err != nil {
			return err
		}
		if !g.isOpen() {
			return g.reopen(ctx, asked, check)
		}
		g.probe.Release(1) // the probe before has opened it
	}
	return g.judge(ctx, check())
}

// reopen is try for who holds the probe, and gives that back.
func (g *gate) reopen(ctx context.Context, asked bool, check func() error) error {
	release := func() { g.probe.Release(1) }
	closings := g.closings.Load()
	if left, cause := g.closedFor(); left > 0 && !asked {
		release()
		return cause
	}
	err := g.ask(ctx)
	if isDown(err) && !byProxy(err) {
		g.closeIfDown(ctx, err, err)
		release()
		return err
	}
	if err == nil {
		g.openUnlessClosed(closings)
		release()
		return g.judge(ctx, check())
	}
	// A proxy may have answered or hung up, and let topics through all the same. Only the check can tell, which may hang.
	held := lend(g.opts.Clock, probeTurn, release)
	probe := err
	switch err = check(); {
	case failsAll(err):
		g.close(err)
	case stateOf(err) == State(remote.Unavailable), remote.ClassOf(err) == remote.AuthFailed:
		g.closeIfDown(ctx, probe, err)
	default:
		if err == nil && proxys401(probe) {
			g.byPath.Store(true)
		}
		g.openUnlessClosed(closings)
	}
	if held() {
		release()
	}
	return err
}

// ask makes the probe.
func (g *gate) ask(ctx context.Context) error {
	err := g.ping(ctx)
	if err == nil {
		g.byPath.Store(false)
	}
	return err
}

// judge closes the gate if the failure of a check is the remote's, and returns it. Whether one without an
// answer, or with a proxy's 401, is that or its topic's, a probe tells.
func (g *gate) judge(ctx context.Context, err error) error {
	if failsAll(err) {
		g.close(err)
	} else if isDown(err) && g.probe.TryAcquire(1) { // else another link is finding out
		defer g.probe.Release(1)
		if g.isOpen() {
			g.closeIfDown(ctx, g.ask(ctx), err)
		}
	}
	return err
}

// closeIfDown takes the outcomes of a probe and of a check that failed. What a proxy says to the probe may hold
// for that path alone, so the check then gives the cause, and with it the backoff.
func (g *gate) closeIfDown(ctx context.Context, probe, check error) {
	switch {
	case !isDown(probe) || ctx.Err() != nil:
	case g.byPath.Load() && proxys401(probe) && proxys401(check): // the link backs off by itself
	case byProxy(probe):
		g.close(check)
	default:
		g.close(probe)
	}
}

// isDown reports whether the outcome of a probe says that no request is worth making.
func isDown(err error) bool {
	return stateOf(err).ofRemote() || remote.ClassOf(err) == remote.Unavailable
}

// failsAll reports whether a failure for one topic is one for all. A proxy's 401 may be for that path alone.
func failsAll(err error) bool {
	return stateOf(err).ofRemote() && !proxys401(err)
}

func proxys401(err error) bool { return remote.ClassOf(err) == remote.AuthFailed && byProxy(err) }

func byProxy(err error) bool {
	f, ok := errors.AsType[*remote.Failure](err)
	return ok && f.ByProxy
}

// openUnlessClosed opens the gate, unless a failure is newer than the request that got through.
func (g *gate) openUnlessClosed(closings int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closings.Load() == closings {
		g.open, g.cause, g.until, g.backoff = true, nil, time.Time{}, clock.Backoff{}
	}
}

func (g *gate) isOpen() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.open
}

// closedFor is the time until the next probe and why; a nil cause says that nothing closed the gate.
func (g *gate) closedFor() (left time.Duration, cause error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.until.Sub(g.opts.Clock.Now()), g.cause
}

// close keeps requests from the remote for a while. Those that were under way together fail as one.
func (g *gate) close(cause error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.opts.Clock.Now()
	if now.Before(g.until) {
		return
	}
	g.closings.Add(1)
	wait := clock.Jitter(g.backoff.Next(backoffFirst, gateBackoffMax))
	if f, ok := errors.AsType[*remote.Failure](cause); ok {
		wait = max(wait, f.RetryAfter)
		if f.Class == remote.AuthFailed { // the target's budget of failed logins is one for all our nodes
			wait = stallRetry * time.Duration(max(len(g.opts.Replica.Members()), 1))
		}
	}
	g.open, g.cause, g.until = false, cause, now.Add(wait)
}
