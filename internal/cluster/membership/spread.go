package membership

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
)

// spreading is what WaitUntilShown and Current keep.
type spreading struct {
	catching chan struct{} // held by who catches up after a silence
	soon     atomic.Bool   // CatchUpSoon is at it

	shown atomic.Uint64 // up to here, all who were in touch show everything
	turn  chan struct{} // held by who asks the others

	silent sync.Map // ids of members that did not catch up in time, and are asked on
}

// WaitUntilShown returns once every node in touch with this one, as the leader, shows what it has
// decided; at most after a second. So whoever hears of a change can rely on it at any node.
// One that does not answer costs that second once: it is asked on in the background, and
// waited for again once it has answered.
func (m *Membership) WaitUntilShown(ctx context.Context) {
	s := &m.spreading
	index := m.store.Index()
	if s.shown.Load() >= index {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, spreadMax)
	defer cancel()
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return
	}
	if s.shown.Load() >= index {
		return // whoever held the turn asked for this change too
	}
	index = m.store.Index()
	m.askAll(ctx)
	if !errors.Is(ctx.Err(), context.Canceled) {
		s.shown.Store(index)
	}
}

// askAll asks every node in touch, at the same time. The caller holds the turn.
func (m *Membership) askAll(ctx context.Context) {
	var all sync.WaitGroup
	for _, server := range m.store.Servers() {
		id, addr := server.ID, m.apiAddr(server.ID)
		if _, silent := m.spreading.silent.Load(id); silent || id == m.self.ID || addr == "" || !m.inTouch(id) {
			continue
		}
		all.Go(func() {
			err := m.nodes.CatchUp(ctx, addr)
			if err == nil || errors.Is(ctx.Err(), context.Canceled) {
				return
			}
			m.log.Debug("member did not show a change in time", "member", id, "err", err)
			m.spreading.silent.Store(id, true)
			m.workers.Go(func() { m.askOn(id) })
		})
	}
	all.Wait()
}

// inTouch reports whether a server answered a heartbeat of Raft's a moment ago, or may have been in
// touch with the leader before this one: it has had no time to answer yet.
func (m *Membership) inTouch(id string) bool {
	led := m.store.LedFor()
	fresh := led > 0 && led <= answerWait && m.store.HeartbeatFailing(id) == nil
	return fresh || m.clock.Now().Sub(m.store.LastAnswer(id)) <= answerWait
}

// askOn asks a silent member until it answers. One that Raft does not hear either is not
// waited for anyway, and is again from the moment it is heard.
func (m *Membership) askOn(id string) {
	defer m.spreading.silent.Delete(id)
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
