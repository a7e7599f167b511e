package sender

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/base/workers"
	"github.com/narad-mq/narad/internal/remote/remote"
)

// link is one attachment of a remote child on this node, shared by its streams. Its goroutine checks
// the target and tells them whether they may send (RC-24).
type link struct {
	s       *Sender
	stub    *model.Topic // for the fields that never change; see settings for the rest
	counts  linkCounts
	queue   *queue
	streams int
	backoff clock.Backoff // between failed checks; only the link's goroutine uses it

	edited    chan struct{} // the stub changed
	withdrawn chan struct{} // a stream has withdrawn the route
	stop      context.CancelFunc
	watching  sync.WaitGroup

	mu  sync.Mutex // guards now
	now checkResult
}

// checkResult is the result of a link's last check.
type checkResult struct {
	route    *route // nil = nothing may be sent
	state    State
	verified time.Time     // when a check last passed
	retryNow int           // counts the events after which a stalled stream retries at once
	replaced chan struct{} // closed by the next check
}

// route is a connection to a target that passed its check.
type route struct {
	*gate
	takes   remote.Capabilities
	topicID string
}

func (l *link) checkResult() checkResult {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.now
}

// settings returns the stub's current settings, or false if it is paused or deleted.
func (l *link) settings() (*model.RemoteChild, bool) {
	v, ok := l.s.opts.Replica.Topic(l.stub.Name)
	if !ok || v.AttachEpoch != l.stub.AttachEpoch {
		return nil, false
	}
	return v.Remote, !v.Remote.Paused
}

// usable reports whether a request may use a route. It reads the metadata replica directly, so that no request
// starts once this node has applied a pause or a changed remote. If it returns false, a check follows.
func (l *link) usable(r *route) bool {
	if _, active := l.settings(); !active || r == nil {
		return false
	}
	if client, _ := l.s.opts.Remotes.Client(l.stub.Remote.Name); client != r.client || !r.isOpen() {
		l.withdrawRoute(r)
		return false
	}
	return l.checkResult().route != nil
}

// errWithdrawn means that a batch was not sent because its route is no longer usable.
var errWithdrawn = errors.New("the route is no longer valid")

// produce sends a batch of n records. The wait for a slot may be long, so the route is checked afterwards, and a
// failure of the remote closes the gate before the slot is released (RC-9, RC-25).
func (l *link) produce(ctx context.Context, r *route, body []byte, n int) error {
	slot, err := r.client.Slot(ctx)
	if err != nil {
		return err
	}
	defer slot.Release()
	if !l.usable(r) {
		return errWithdrawn
	}
	err = slot.Produce(ctx, l.stub.Remote.Topic, body, n)
	if failsAll(err) {
		r.close(err)
	}
	return err
}

// withdrawRoute withdraws a route until the target has passed another check.
func (l *link) withdrawRoute(r *route) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.now.route == r {
		l.now.route = nil
		workers.Wake(l.withdrawn)
	}
}

// watch checks the target until ctx ends.
func (l *link) watch(ctx context.Context) {
	timer := l.s.opts.Clock.NewTimer(stallRetry)
	defer timer.Stop()
	for edited, reconfigured := false, false; ; {
		remotes := l.s.opts.Remotes.Changed()
		timer.Stop()
		if to, active := l.settings(); active {
			r, again, err := l.check(ctx, to, edited)
			if ctx.Err() != nil {
				return
			}
			l.logTransition(l.publish(r, stateOf(err), edited || reconfigured), err)
			timer.Reset(again)
		} else {
			l.publish(nil, Paused, false)
		}
		edited, reconfigured = false, false
		select {
		case <-ctx.Done():
			return
		case <-l.edited:
			edited = true
		case <-remotes:
			reconfigured = true
		case <-l.withdrawn:
		case <-timer.C():
		}
	}
}

// check asks the target whether it is still the topic that was attached, and what it supports.
func (l *link) check(ctx context.Context, to *model.RemoteChild, asked bool) (r *route, again time.Duration, err error) {
	g, err := l.s.gateOf(to.Name)
	if err != nil {
		return nil, stallRetry, err
	}
	r = &route{gate: g, topicID: to.TargetID}
	made := false
	err = g.try(ctx, asked, func() error {
		made = true
		err := g.client.Verify(ctx, to.Topic, to.TargetID)
		if err == nil {
			r.takes, err = g.client.Capabilities(ctx, to.Topic)
		}
		return err
	})
	if err == nil {
		l.backoff.Reset()
		return r, jittered(time.Duration(g.client.Remote().Limits.CheckIntervalMS) * time.Millisecond), nil
	}
	l.counts.failedChecks.Inc()
	if !made {
		left, _ := g.closedFor()
		return nil, min(max(left, 0), stallRetry), err // another link may open the gate earlier
	}
	if state := stateOf(err); state.NeedsOperator() && !state.ofRemote() {
		return nil, stallRetry, err
	}
	again = clock.Jitter(l.backoff.Next(backoffFirst, gateBackoffMax))
	if f, ok := errors.AsType[*remote.Failure](err); ok {
		again = max(again, f.RetryAfter)
	}
	return nil, again, err
}

// publish stores a check's result, wakes the streams, and returns the previous state.
func (l *link) publish(r *route, state State, changed bool) (was State) {
	l.mu.Lock()
	defer l.mu.Unlock()
	was = l.now.state
	close(l.now.replaced)
	l.now.route, l.now.state, l.now.replaced = r, state, make(chan struct{})
	if r != nil {
		l.now.verified = l.s.opts.Clock.Now()
	}
	if changed || was.NeedsOperator() {
		l.now.retryNow++
	}
	return was
}

// logTransition logs that the link, or one of its streams, has changed from a state to that of err.
func (l *link) logTransition(was State, err error, more ...any) {
	state, log := stateOf(err), l.s.opts.Logger
	if state == was {
		return
	}
	attrs := l.attrs(append(more, "state", state)...)
	switch {
	case err == nil:
		log.Info("remote child running again", attrs...)
	case state.NeedsOperator():
		log.Error("remote child stalled", append(attrs, "err", err)...)
	default:
		l.s.limiter.Warn(log, l.stub.AttachEpoch, "remote child stalled", append(attrs, "err", err)...)
	}
}

func (l *link) attrs(more ...any) []any {
	return append([]any{"parent", l.stub.Parent, "child", l.stub.Name, "remote", l.stub.Remote.Name}, more...)
}
