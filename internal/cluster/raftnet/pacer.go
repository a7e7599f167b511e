package raftnet

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/workers"
)

// beatsPerTimeout is the number of heartbeats per heartbeat timeout. The leader's lease and
// silenceMax each last three beats.
const beatsPerTimeout = 4

// leader is the part of Raft that pacer uses.
type leader interface {
	State() raft.RaftState
	CurrentTerm() uint64
	ReloadableConfig() raft.ReloadableConfig
	VerifyLeader() raft.Future
}

// pacer makes a leader send its heartbeats to all followers at the same time, and slightly less
// often than Raft would. The cost of an idle node is the number of wakeups, and Raft would wake at
// a random time for each follower.
//
// Each heartbeat waits here for the next beat. The pacer prompts Raft to submit the following
// heartbeat as soon as the current one has its response, so Raft's own timer never fires. If no
// prompt arrives (for a non-voter, or while Raft's loop waits for the disk), the timer does fire,
// and a heartbeat that has missed its beat is sent immediately.
type pacer struct {
	clock  clock.Clock
	prompt chan struct{}   // signalled when Raft should be prompted
	ctx    context.Context // ends with the connections
	stop   context.CancelFunc

	mu       sync.Mutex                  // guards the rest
	due      map[raft.ServerID]time.Time // the beat after the last heartbeat to each server
	prompted time.Time                   // the last beat that Raft was prompted for
}

func newPacer(c clock.Clock) *pacer {
	life, end := context.WithCancel(context.Background())
	return &pacer{clock: c, prompt: make(chan struct{}, 1), ctx: life, stop: end, due: map[raft.ServerID]time.Time{}}
}

// run prompts Raft until the pacer is stopped. It has its own goroutine because a prompt may block
// on Raft's loop, which a heartbeat must never do.
func (p *pacer) run(r leader) {
	for {
		select {
		case <-p.prompt:
			r.VerifyLeader() // called for the heartbeats it triggers, not for its result
		case <-p.ctx.Done():
			return
		}
	}
}

// await blocks until a heartbeat to a server is due, and reports whether this node still leads in
// term.
func (p *pacer) await(r leader, to raft.ServerID, term uint64) bool {
	p.mu.Lock()
	due := p.due[to]
	p.mu.Unlock()
	clock.Sleep(p.ctx, p.clock, due.Sub(p.clock.Now()))
	if r.State() != raft.Leader || r.CurrentTerm() != term {
		return false
	}
	every := r.ReloadableConfig().HeartbeatTimeout / beatsPerTimeout
	next := clock.NextBeat(p.clock, every)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.due[to] = next
	if next.Sub(p.prompted) > every/2 {
		p.prompted = next
		workers.Wake(p.prompt)
	}
	return true
}
