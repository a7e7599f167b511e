package raftnet

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/clock"
)

// leading is a Raft that leads, and whose loop takes no prompt after the first until it is let go.
type leading struct {
	term, prompts atomic.Uint64
	loop          chan struct{}
}

func (l *leading) State() raft.RaftState { return raft.Leader }
func (l *leading) CurrentTerm() uint64   { return l.term.Load() }
func (l *leading) ReloadableConfig() raft.ReloadableConfig {
	return raft.ReloadableConfig{HeartbeatTimeout: time.Second}
}

func (l *leading) VerifyLeader() raft.Future {
	l.prompts.Add(1)
	<-l.loop
	return nil
}

// Heartbeats go on the beat, late ones at once, whether or not Raft's loop moves; and none for a term that
// ended while it waited.
func TestHeartbeatsKeepTheBeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, r, began := newPacer(clock.Real()), &leading{loop: make(chan struct{})}, time.Now()
		go p.run(r)
		defer p.stop()
		defer close(r.loop)
		for _, step := range []struct {
			to        raft.ServerID
			comes, at time.Duration // in ms
		}{{"a", 30, 30}, {"b", 70, 70}, {"a", 70, 250}, {"b", 250, 250}, {"b", 250, 500}, {"a", 550, 550}, {"a", 550, 750}} {
			clock.SleepUntil(t.Context(), clock.Real(), began.Add(step.comes*time.Millisecond))
			if !p.await(r, step.to, 0) || time.Since(began) != step.at*time.Millisecond {
				t.Fatalf("to %s: went at %v, want %d ms", step.to, time.Since(began), step.at)
			}
		}
		if r.prompts.Load() == 0 {
			t.Error("Raft is left to its own timer")
		}
		time.AfterFunc(time.Millisecond, func() { r.term.Add(1) })
		if p.await(r, "a", 0) {
			t.Error("a heartbeat goes after its term has ended")
		}
	})
}
