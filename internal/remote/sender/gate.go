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

// gate is the circuit breaker of one remote, shared by this node's links to it. Before the remote's first response,
// and after the whole remote fails, it allows one probe at a time and one per backoff period, however many links and
// partitions are waiting.
type gate struct {
	opts    *Options
	client  *remote.Client
	ping    func(context.Context) error // the probe: it names no topic
	lanes   *semaphore.Weighted         // that have records in memory
	retries *semaphore.Weighted         // those lanes whose last turn got no response
	probe   *semaphore.Weighted         // held while probing

	mu       sync.Mutex // guards the rest
	open     bool
	cause    error     // that closed it
	until    time.Time // no probe before
	backoff  clock.Backoff
	closings atomic.Int64

	// byPath is set if a check has passed after a proxy's 401 to the probe, and no probe has since: that proxy
	// decides by path.
	byPath atomic.Bool
}

func newGate(o *Options, c *remote.Client) *gate {
	slots := c.Remote().Limits.MaxInFlight
	lanes := func(n int) *semaphore.Weighted { return semaphore.NewWeighted(int64(max(n, model.RemoteLanesMax))) }
	return &gate{opts: o, client: c, ping: c.Ping, lanes: lanes(lanesPerSlot * slots), retries: lanes(slots / 2), probe: semaphore.NewWeighted(1)}
}

// try runs a link's check, or returns the error that closed the gate if no probe is due. A check that an operator
// requested is always due.
func (g *gate) try(ctx context.Context, asked bool, check func() error) error {
	if !g.isOpen() {
		if err := g.probe.Acquire(ctx, 1); err != nil {
			return err
		}
		if !g.isOpen() {
			return g.reopen(ctx, asked, check)
		}
		g.probe.Release(1) // the previous probe has opened the gate
	}
	return g.evaluateCheck(ctx, check())
}

// reopen is try for a caller that holds the probe. It releases the probe.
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
		return g.evaluateCheck(ctx, check())
	}
	// A proxy may have responded or disconnected and still let topic requests through. Only the check can tell, and
	// it may hang.
	held := holdAtMost(g.opts.Clock, probeTurn, release)
	probe := err
	switch err = check(); {
	case failsAll(err):
		g.close(err)
	case stateOf(err) == State(remote.Unavailable), remote.ClassOf(err) == remote.AuthFailed:
		g.closeIfDown(ctx, probe, err)
	default:
		if err == nil && isProxy401(probe) {
			g.byPath.Store(true)
		}
		g.openUnlessClosed(closings)
	}
	if held() {
		release()
	}
	return err
}

// ask sends the probe.
func (g *gate) ask(ctx context.Context) error {
	err := g.ping(ctx)
	if err == nil {
		g.byPath.Store(false)
	}
	return err
}

// evaluateCheck closes the gate if a check failed because of the remote, and returns the failure. After no response, or a
// proxy's 401, a probe decides whether the remote or only the topic is at fault.
func (g *gate) evaluateCheck(ctx context.Context, err error) error {
	if failsAll(err) {
		g.close(err)
	} else if isDown(err) && g.probe.TryAcquire(1) { // otherwise another link is probing
		defer g.probe.Release(1)
		if g.isOpen() {
			g.closeIfDown(ctx, g.ask(ctx), err)
		}
	}
	return err
}

// closeIfDown evaluates a probe and a failed check. A proxy's response to the probe may apply to that path only, so
// the check then determines the cause and the backoff.
func (g *gate) closeIfDown(ctx context.Context, probe, check error) {
	switch {
	case !isDown(probe) || ctx.Err() != nil:
	case g.byPath.Load() && isProxy401(probe) && isProxy401(check): // the link backs off by itself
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

// failsAll reports whether a failure for one topic applies to all topics. A proxy's 401 may apply to that path only.
func failsAll(err error) bool {
	return stateOf(err).ofRemote() && !isProxy401(err)
}

func isProxy401(err error) bool { return remote.ClassOf(err) == remote.AuthFailed && byProxy(err) }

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

// closedFor returns the time until the next probe and the cause. A nil cause means that nothing closed the gate.
func (g *gate) closedFor() (left time.Duration, cause error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.until.Sub(g.opts.Clock.Now()), g.cause
}

// close blocks requests to the remote for a backoff period. Concurrent failures count as one.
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
		if f.Class == remote.AuthFailed { // all our nodes share the target's budget of failed logins
			wait = stallRetry * time.Duration(max(len(g.opts.Replica.Members()), 1))
		}
	}
	g.open, g.cause, g.until = false, cause, now.Add(wait)
}
