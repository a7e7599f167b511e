package raftnet

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/testing/clocktest"
)

// A node that stood still is out of touch until it has caught up, also when the others have
// been heard again meanwhile; one that never heard from any, or is cut off, asks nobody.
func TestOutOfTouchUntilCaughtUp(t *testing.T) {
	clk := clocktest.NewFake(time.Unix(1000, 0))
	w := newTransport(Options{Clock: clk, Shows: func(uint64) bool { return true }})
	s := w.Contact()
	touch := func(want bool, when string) ContactGap {
		t.Helper()
		silence, ok := s.InTouch()
		if ok != want {
			t.Errorf("%s: in touch %v", when, ok)
		}
		return silence
	}
	hear := func() { w.observe(&raft.AppendEntriesRequest{}) }
	clk.Advance(time.Hour)
	touch(true, "alone")
	hear()
	clk.Advance(silenceMax)
	touch(true, "after the longest pause")
	hear()
	clk.Advance(silenceMax + 1)
	touch(false, "after a silence")
	hear()
	silence := touch(false, "heard again, and not caught up")
	clk.Advance(silenceMax + 1)
	hear()
	s.CaughtUp(silence, clk.Now())
	silence = touch(false, "caught up before another silence")
	s.CaughtUp(silence, clk.Now())
	touch(true, "caught up")
	clk.Advance(silenceMax + 1)
	touch(false, "after a silence")
	s.CutOff()
	clk.Advance(time.Hour)
	touch(true, "cut off")
	hear()
	touch(false, "heard after it was cut off")
}

// A follower has heard from its leader what its replica shows, however many requests arrive.
func TestOutOfTouchWhileTheReplicaStandsStill(t *testing.T) {
	clk := clocktest.NewFake(time.Unix(1000, 0))
	shown := uint64(1)
	w := newTransport(Options{Clock: clk, Shows: func(index uint64) bool { return index <= shown }})
	hear := func(commit uint64) { w.observe(&raft.AppendEntriesRequest{LeaderCommitIndex: commit}) }
	check := func(want bool, behind time.Duration, when string) {
		t.Helper()
		if _, ok := w.Contact().InTouch(); ok != want || w.Contact().Behind() != behind {
			t.Errorf("%s: in touch %v, behind for %v; want %v, %v", when, ok, w.Contact().Behind(), want, behind)
		}
	}
	clk.Advance(time.Hour)
	const pause = silenceMax / 2
	hear(1)
	for commit := uint64(2); commit < 20; commit++ {
		clk.Advance(pause)
		hear(commit)
		check(true, pause, "always one change behind, for a moment")
		shown = commit
	}
	for range 4 {
		clk.Advance(pause)
		hear(20)
	}
	check(false, 4*pause, "the replica stands still")
	shown = 20
	hear(20)
	check(false, 0, "it moves again, and has not caught up")
	silence, _ := w.Contact().InTouch()
	w.Contact().CaughtUp(silence, clk.Now())
	check(true, 0, "caught up")

	stands := func(want bool, when string) {
		t.Helper()
		if got := w.Contact().Stalled(); got != want {
			t.Errorf("%s: the replica stands still %v", when, got)
		}
	}
	clk.Advance(time.Hour)
	hear(21)
	stands(false, "told of more after an hour without a leader")
	clk.Advance(silenceMax)
	stands(false, "for as long as it may take")
	clk.Advance(1)
	stands(true, "for longer")
	shown = 21
	stands(false, "it shows what it was told")
	hear(22)
	stands(true, "it is told of more, and has shown nothing newer for long")
}

// A process that stood still reads what came before that when it goes on: as a follower old requests, as
// a leader old answers. Neither says that nobody took over from it.
func TestRS8OldMessagesDoNotCount(t *testing.T) {
	clk := clocktest.NewFake(time.Unix(1000, 0))
	w := newTransport(Options{Clock: clk, Shows: func(uint64) bool { return true }})
	const most = 2 * time.Second
	follows := func(want bool, when string) {
		t.Helper()
		if w.Contact().Follows(most) != want {
			t.Errorf("%s: it follows %v", when, !want)
		}
	}
	clk.Advance(time.Hour)
	follows(true, "alone")
	w.observe(&raft.AppendEntriesRequest{})
	clk.Advance(silenceMax)
	follows(true, "after a pause of any leader's")
	clk.Advance(most)
	follows(false, "nobody spoke")
	w.observe(&raft.AppendEntriesRequest{})
	follows(false, "a request that came who knows when")
	silence, _ := w.Contact().InTouch()
	w.Contact().CaughtUp(silence, clk.Now())
	follows(true, "caught up")
	clk.Advance(silenceMax)
	w.Contact().CaughtUp(silence, clk.Now())
	clk.Advance(most - silenceMax)
	follows(false, "only others than the leader answer")
	w.observe(&raft.AppendEntriesRequest{})
	sent := clk.Now()
	clk.Advance(most)
	w.recordHeartbeat("b", "b:1", sent, nil)
	follows(false, "an answer that waited here")
}

// Heartbeats may be back seconds before the entries that a node has missed.
func TestIsolationEndsWithWordOfWhatWasMissed(t *testing.T) {
	clk := clocktest.NewFake(time.Unix(1000, 0))
	w := newTransport(Options{Clock: clk, Shows: func(index uint64) bool { return index <= 1 }})
	w.observe(&raft.AppendEntriesRequest{LeaderCommitIndex: 1})
	clk.Advance(2 * silenceMax)
	w.contact.CutOff()
	w.observe(&raft.AppendEntriesRequest{LeaderCommitIndex: 2})
	clk.Advance(time.Millisecond)
	if _, ok := w.contact.InTouch(); ok {
		t.Error("it goes by what it knows, and so is ready, although it was told of more")
	}
}
