package raftnet

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/clock"
)

// beatsPerTimeout is how many heartbeats go in a heartbeat timeout. The leader's lease and silenceMax
// are three beats.
const beatsPerTimeout = 4

// leader is what pace needs of Raft.
type leader interface {
	State() raft.RaftState
	CurrentTerm() uint64
	ReloadableConfig() raft.ReloadableConfig
	VerifyLeader() raft.Future
}

// pace has a leader send all its heartbeats together, and a little more rarely than Raft would. What an
// idle node costs is how often it wakes, and Raft wakes for each follower at random times of its own.
//
// So a heartbeat waits here for the next beat, and Raft is prompted to hand over the one after it as soon as
// this one is answered: its timer never fires. Where no prompt arrives, as for a server without vote or while
// Raft's loop waits for the disk, the timer does, and a heartbeat that has missed its beat goes at once.
type pace struct {
	clock  clock.Clock
	prompt chan struct{}   // holds one while Raft is to be prompted
	life   context.Context // ends with the connections
	end    context.CancelFunc

	mu       sync.Mutex                  // guards the rest
	due      map[raft.ServerID]time.Time // the beat after the last heartbeat to each server
	prompted time.Time                   // the last beat that Raft was prompted for
}

func newPace(c clock.Clock) *pace {
	life, end := context.WithCancel(context.Background())
	return &pace{clock: c, prompt: make(chan struct{}, 1), life: life, end: end, due: map[raft.ServerID]time.Time{}}
}

// run prompts Raft until the end. That may wait for Raft's loop, which no heartbeat must.
func (p *pace) run(r leader) {
	for {
		select {
		case <-p.prompt:
			r.VerifyLeader() // for the heartbeats that it calls for, not for its result
		case <-p.life.Done():
			return
		}
	}
}

// await returns when a heartbeat to a server is due, and reports whether its sender still leads.
func (p *pace) await(r leader, to raft.ServerID, term uint64) bool {
	p.mu.Lock()
	due := p.due[to]
	p.mu.Unlock()
	clock.Sleep(p.life, p.clock, due.Sub(p.clock.Now()))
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
		select {
		case p.prompt <- struct{}{}:
		default:
		}
	}
	return true
}
