package membership

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
)

// propagation is the state of WaitUntilShown and Current.
type propagation struct {
	catchUpLock chan struct{} // held while catching up after a gap in contact
	soon        atomic.Bool   // CatchUpSoon is running

	shown    atomic.Uint64 // every node that was in contact has applied the log up to this index
	waitLock chan struct{} // held while asking the other nodes to catch up

	lagging sync.Map // ids of the members that did not catch up in time and are being retried
}

// WaitUntilShown, on the leader, waits until every node in contact has applied what the leader has committed, for at
// most a second. A client that is told of a change can therefore rely on it at any such node. An unresponsive node
// costs that second only once: it is retried in the background, and is waited for again after it has responded.
func (m *Membership) WaitUntilShown(ctx context.Context) {
	s := &m.propagation
	index := m.store.Index()
	if s.shown.Load() >= index {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, propagationTimeout)
	defer cancel()
	select {
	case s.waitLock <- struct{}{}:
		defer func() { <-s.waitLock }()
	case <-ctx.Done():
		return
	}
	if s.shown.Load() >= index {
		return // the previous holder of the lock covered this change too
	}
	index = m.store.Index()
	m.askAll(ctx)
	if !errors.Is(ctx.Err(), context.Canceled) {
		s.shown.Store(index)
	}
}

// askAll asks every node in contact to catch up, concurrently. The caller holds waitLock.
func (m *Membership) askAll(ctx context.Context) {
	var all sync.WaitGroup
	for _, server := range m.store.Servers() {
		id, addr := server.ID, m.apiAddr(server.ID)
		if _, silent := m.propagation.lagging.Load(id); silent || id == m.self.ID || addr == "" || !m.inTouch(id) {
			continue
		}
		all.Go(func() {
			err := m.nodes.CatchUp(ctx, addr)
			if err == nil || errors.Is(ctx.Err(), context.Canceled) {
				return
			}
			m.log.Debug("member did not apply a metadata change in time", "member", id, "err", err)
			m.propagation.lagging.Store(id, true)
			m.workers.Go(func() { m.retryLagging(id) })
		})
	}
	all.Wait()
}

// inTouch reports whether a server responded to a Raft heartbeat a moment ago. It is also true just after an
// election, when the server may have been in contact with the previous leader and has had no time to respond.
func (m *Membership) inTouch(id string) bool {
	led := m.store.LedFor()
	fresh := led > 0 && led <= answerWait && m.store.HeartbeatFailing(id) == nil
	return fresh || m.clock.Now().Sub(m.store.LastResponse(id)) <= answerWait
}

// retryLagging asks a lagging member to catch up until it does. It stops if Raft loses contact with the member too:
// such a member is not waited for anyway, until Raft hears from it again.
func (m *Membership) retryLagging(id string) {
	defer m.propagation.lagging.Delete(id)
	timer := m.clock.NewTimer(0)
	defer timer.Stop()
	for m.inTouch(id) {
		select {
		case <-timer.C():
		case <-m.ctx.Done():
			return
		}
		if m.nodes.CatchUp(m.ctx, m.apiAddr(id)) == nil {
			return
		}
		timer.Reset(askEvery)
	}
}
