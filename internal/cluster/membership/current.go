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

// errAlone: too few others answer to know what the cluster shows.
var errAlone = errors.New("no majority answers")

// Current returns nil once this node may act on what it knows: at once while it is in touch
// with the others, and shows what its leader told it. After a silence, as of a process or a disk that stood still, it first catches up with
// a majority. That costs a round trip. Where somebody answers and this node stays behind, as
// when only Raft does not reach it, that is model.ErrBehind. Where nobody tells it of anything
// newer, it goes on with what it knows, after a second once.
func (m *Membership) Current(ctx context.Context) error {
	contact := m.store.Contact()
	if _, ok := contact.InTouch(); ok {
		return nil
	}
	wait, cancel := context.WithTimeout(ctx, 2*spreadMax) // longer than whoever holds the turn
	defer cancel()
	select {
	case m.spreading.catching <- struct{}{}:
		defer func() { <-m.spreading.catching }()
	case <-wait.Done():
		if ctx.Err() != nil {
			return ctx.Err()
		}
		return model.ErrBehind
	}
	silence, ok := contact.InTouch()
	if ok {
		return nil // whoever held the turn has caught up
	}
	at := m.clock.Now()
	err := m.catchUp(ctx)
	switch {
	case err == nil:
		contact.CaughtUp(silence, at)
	case errors.Is(err, errAlone) && ctx.Err() == nil:
		m.log.Warn("no majority of the cluster answers: this node goes on with the metadata it has")
		isolation := contact.CutOff()
		m.workers.Go(func() { m.seek(isolation) })
		return nil
	case errors.Is(err, errAlone):
		return ctx.Err()
	}
	return err
}

// catchUpAfterSilences has this node be current again before anybody needs it.
func (m *Membership) catchUpAfterSilences() {
	for {
		select {
		case <-m.store.Contact().Silences():
		case <-m.ctx.Done():
			return
		}
		for m.Current(m.ctx) != nil && clock.Sleep(m.ctx, m.clock, catchUpPause) {
		}
	}
}

// CatchUpSoon has this node catch up in the background, until it has heard from the others less than most
// ago, and calls done then.
func (m *Membership) CatchUpSoon(most time.Duration, done func()) {
	if !m.spreading.soon.CompareAndSwap(false, true) {
		return
	}
	m.workers.Go(func() {
		defer m.spreading.soon.Store(false)
		for m.Current(m.ctx) != nil || !m.store.Contact().Follows(most) {
			if !clock.Sleep(m.ctx, m.clock, catchUpPause) {
				return
			}
		}
		done()
	})
}

// catchUpPause is between two tries to catch up that nobody waits for.
const catchUpPause = 100 * time.Millisecond

// catchUp asks the other voters at the same time. It returns nil once this node shows what a majority does:
// one of them took part in whatever was decided. Whoever does not show what its leader told it, this node
// included, is none of them.
func (m *Membership) catchUp(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel() // ends the questions whose answers are not needed
	servers := m.store.Servers()
	answers := make(chan error, len(servers))
	asked, voters, agree := 0, 0, 0
	addrs := map[string]bool{m.self.APIAddr: true} // one that is gone may have left its address to another
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if s.ID == m.self.ID {
			asked++
			all.Go(func() { answers <- m.store.ReachTold(ctx) })
		} else if addr := m.apiAddr(s.ID); addr != "" && !addrs[addr] {
			asked++
			addrs[addr] = true
			all.Go(func() { answers <- m.nodes.CatchUp(ctx, addr) })
		}
	}
	result := errAlone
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

// seek asks on while nobody answers: Raft may stay away when others are back.
func (m *Membership) seek(isolation raftnet.Isolation) {
	timer := m.clock.NewTimer(spreadMax)
	defer timer.Stop()
	for isolation.Lasts() {
		select {
		case <-timer.C():
		case <-m.ctx.Done():
			return
		}
		if err := m.catchUp(m.ctx); !errors.Is(err, errAlone) {
			isolation.End()
		}
		timer.Reset(spreadMax)
	}
}
