package membership

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/raftnet"
)

// errNoMajority means that too few nodes respond to learn the cluster's current state.
var errNoMajority = errors.New("no majority responds")

// Current returns nil once this node may act on its local metadata. It returns immediately while the node is in
// contact with the others and has applied what the leader sent. After a gap in contact, such as a paused process or a
// stalled disk, the node first catches up with a majority, which costs a round trip.
//
// If other nodes respond but this node stays behind, as when only Raft traffic does not reach it, Current returns
// model.ErrBehind. If no node reports anything newer, this node continues with the metadata it has, after waiting a
// second once.
func (m *Membership) Current(ctx context.Context) error {
	contact := m.store.Contact()
	if _, ok := contact.InTouch(); ok {
		return nil
	}
	wait, cancel := context.WithTimeout(ctx, 2*propagationTimeout) // longer than another caller holds catchUpLock
	defer cancel()
	select {
	case m.propagation.catchUpLock <- struct{}{}:
		defer func() { <-m.propagation.catchUpLock }()
	case <-wait.Done():
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return model.ErrBehind
	}
	silence, ok := contact.InTouch()
	if ok {
		return nil // the previous holder of the lock has caught up
	}
	at := m.clock.Now()
	err := m.catchUp(ctx)
	switch {
	case err == nil:
		contact.CaughtUp(silence, at)
	case errors.Is(err, errNoMajority) && ctx.Err() == nil:
		m.log.Warn("no majority of the cluster responds; continuing with this node's local metadata")
		isolation := contact.CutOff()
		m.workers.Go(func() { m.retryWhileIsolated(isolation) })
		return nil
	case errors.Is(err, errNoMajority):
		return ctx.Err()
	}
	return err
}

// catchUpAfterSilences catches up in the background after each gap in contact, before a request needs it.
func (m *Membership) catchUpAfterSilences() {
	for {
		select {
		case <-m.store.Contact().ContactGaps():
		case <-m.ctx.Done():
			return
		}
		for m.Current(m.ctx) != nil && clock.Sleep(m.ctx, m.clock, catchUpPause) {
		}
	}
}

// CatchUpSoon catches up in the background until this node's last contact with the others is more recent than most,
// and then calls done. It does nothing while an earlier call is still at work.
func (m *Membership) CatchUpSoon(most time.Duration, done func()) {
	if !m.propagation.soon.CompareAndSwap(false, true) {
		return
	}
	m.workers.Go(func() {
		defer m.propagation.soon.Store(false)
		for m.Current(m.ctx) != nil || !m.store.Contact().Follows(most) {
			if !clock.Sleep(m.ctx, m.clock, catchUpPause) {
				return
			}
		}
		done()
	})
}

// catchUpPause is the delay between two background attempts to catch up.
const catchUpPause = 100 * time.Millisecond

// catchUp queries the other voters concurrently. It returns nil once this node has applied everything that a majority
// has; any majority includes a node that took part in each decision. A node that has not applied what its leader
// sent, including this node, does not count toward the majority.
func (m *Membership) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel() // cancels the requests that are no longer needed
	servers := m.store.Servers()
	answers := make(chan error, len(servers))
	asked, voters, agree := 0, 0, 0
	addrs := map[string]bool{m.self.APIAddr: true} // a departed node's address may now belong to another node
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if s.ID == m.self.ID {
			asked++
			all.Go(func() { answers <- m.store.AwaitReportedCommit(ctx) })
		} else if addr := m.apiAddr(s.ID); addr != "" && !addrs[addr] {
			asked++
			addrs[addr] = true
			all.Go(func() { answers <- m.nodes.CatchUp(ctx, addr) })
		}
	}
	result := errNoMajority
	for ; asked > 0 && agree <= voters/2; asked-- {
		switch err := <-answers; {
		case err == nil:
			agree++
		case errors.Is(err, model.ErrBehind):
			result = model.ErrBehind
		}
	}
	if agree > voters/2 {
		return nil
	}
	return result
}

// retryWhileIsolated keeps trying to catch up while no majority responds, because the other nodes may become
// reachable again while Raft traffic still does not arrive.
func (m *Membership) retryWhileIsolated(isolation raftnet.Isolation) {
	timer := m.clock.NewTimer(propagationTimeout)
	defer timer.Stop()
	for isolation.Lasts() {
		select {
		case <-timer.C():
		case <-m.ctx.Done():
			return
		}
		if err := m.catchUp(m.ctx); !errors.Is(err, errNoMajority) {
			isolation.End()
		}
		timer.Reset(propagationTimeout)
	}
}
