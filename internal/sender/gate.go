package sender

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/narad-mq/narad/internal/model"
	"github.com/narad-mq/narad/internal/remote"
)

// gate is the circuit breaker of one remote, shared by this node's links to it. Until the remote has
// answered, and from when it fails as a whole, it gets one check at a time and one per backoff, however
// many links and partitions wait.
type gate struct {
	opts    *Options
	client  *remote.Client
	lanes   *semaphore.Weighted // that have records in memory
	retries *semaphore.Weighted // those of them whose last turn went unanswered
	probe   *semaphore.Weighted // held by the one check of a gate that is not open

	mu       sync.Mutex // guards the rest
	open     bool
	cause    error     // that closed it
	until    time.Time // no probe before
	failures int       // in a row
}

func newGate(o *Options, c *remote.Client) *gate {
	slots := c.Remote().Limits.MaxInFlight
	lanes := func(n int) *semaphore.Weighted { return semaphore.NewWeighted(int64(max(n, model.RemoteLanesMax))) }
	return &gate{opts: o, client: c, lanes: lanes(lanesPerSlot * slots), retries: lanes(slots / 2), probe: semaphore.NewWeighted(1)}
}

// try runs a check, or returns what closed the gate if no probe is due. One that a person asked for is
// always due.
func (g *gate) try(ctx context.Context, asked bool, check func() error) error {
	probes := !g.isOpen()
	if probes {
		if err := g.probe.Acquire(ctx, 1); err != nil {
			return err
		}
		if probes = !g.isOpen(); probes {
			defer g.probe.Release(1)
		} else { // the probe before has opened it
			g.probe.Release(1)
		}
		if left, cause := g.closedFor(); left > 0 && !asked {
			return cause
		}
	}
	err := check()
	switch {
	case ctx.Err() != nil, ofTopic(err): // says nothing of the remote
	case stateOf(err).ofRemote(), remote.ClassOf(err) == remote.Unavailable:
		g.close(err)
	case probes: // another check is older than what may have closed the gate meanwhile
		g.mu.Lock()
		defer g.mu.Unlock()
		g.open, g.cause, g.until, g.failures = true, nil, time.Time{}, 0
	}
	return err
}

// errOneTopic goes with a check that got no answer while that of another topic got one.
var errOneTopic = errors.New("the remote answers for other topics")

// ofTopic reports whether the failure of a check may be that of its topic alone.
func ofTopic(err error) bool {
	return remote.ClassOf(err) == remote.Edge || errors.Is(err, errOneTopic)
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
	g.failures++
	wait := backoff(g.failures, gateBackoffMax)
	if f, ok := errors.AsType[*remote.Failure](cause); ok {
		wait = max(wait, f.RetryAfter)
		if f.Class == remote.AuthFailed { // the target's budget of failed logins is one for all our nodes
			wait = stallRetry * time.Duration(max(len(g.opts.Replica.Members()), 1))
		}
	}
	g.open, g.cause, g.until = false, cause, now.Add(wait)
}
