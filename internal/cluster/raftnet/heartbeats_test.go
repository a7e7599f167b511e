package raftnet

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/testing/clocktest"
)

// A heartbeat that failed counts for 12 s, unless a later one succeeds.
func TestHeartbeatFailureCountsFor12Seconds(t *testing.T) {
	clk := clocktest.NewFake(time.Unix(1000, 0))
	tr := newTransport(Options{Clock: clk})
	record := func(err error) { tr.recordHeartbeat("b", "b:1", clk.Now(), err) }
	refused := errors.New("refused")
	record(refused)
	clk.Advance(failureTTL - 1)
	if tr.HeartbeatFailing("b") == nil || tr.HeartbeatFailing("c") != nil {
		t.Error("within 12 s it counts, and for nobody else")
	}
	clk.Advance(1)
	if err := tr.HeartbeatFailing("b"); err != nil {
		t.Errorf("after 12 s: %v", err)
	}
	record(refused)
	record(nil)
	if err := tr.HeartbeatFailing("b"); err != nil {
		t.Errorf("after a success: %v", err)
	}
	record(refused)
	tr.ForgetHeartbeats()
	if err := tr.HeartbeatFailing("b"); err != nil {
		t.Errorf("from an earlier term: %v", err)
	}
}

// An answer counts from when its heartbeat was sent, for its server at its address, and
// in the term it came in.
func TestAnsweredSince(t *testing.T) {
	clk := clocktest.NewFake(time.Unix(1_000, 0))
	tr := newTransport(Options{Clock: clk})
	t0 := clk.Now()
	if tr.RespondedSince("n", "a:1", t0) {
		t.Error("answered before any heartbeat")
	}
	tr.recordHeartbeat("n", "a:1", t0, nil)
	if !tr.RespondedSince("n", "a:1", t0) || tr.RespondedSince("n", "a:1", t0.Add(1)) {
		t.Error("want it to count until it was sent, and not after")
	}
	if tr.RespondedSince("n", "b:1", t0) || tr.RespondedSince("m", "a:1", t0) {
		t.Error("it counts for another address or server")
	}
	tr.recordHeartbeat("n", "a:1", t0.Add(1), errors.New("refused"))
	if !tr.RespondedSince("n", "a:1", t0) || tr.RespondedSince("n", "a:1", t0.Add(1)) {
		t.Error("a failure counts as an answer, or undoes one")
	}
	tr.ForgetHeartbeats()
	if tr.RespondedSince("n", "a:1", t0) {
		t.Error("an answer of an earlier term counts")
	}
}

// A follower that only heartbeats reach learns from them that it is behind, and whom it follows.
func TestHeartbeatSaysWhatIsCommitted(t *testing.T) {
	leader := listen(t, Options{NodeID: "a"})
	follower := listen(t, Options{NodeID: "b", Shows: func(index uint64) bool { return index <= 7 }})
	follower.SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil) })
	follower.observe(&raft.AppendEntriesRequest{LeaderCommitIndex: 5})
	for commit := uint64(7); commit <= 8; commit++ {
		leader.AnnounceCommit(commit, 1)
		must(t, leader.AppendEntries("b", follower.LocalAddr(), &raft.AppendEntriesRequest{RPCHeader: leader.header(), Term: 1}, new(raft.AppendEntriesResponse)))
		if behind := follower.Contact().Behind() > 0; behind != (commit > 7) {
			t.Errorf("shows 7 of %d: behind = %v", commit, behind)
		}
	}
	if first, second := follower.TakeLastLeader(), follower.TakeLastLeader(); first.ID != "a" || second.ID != "" {
		t.Errorf("followed %q, and since then %q", first.ID, second.ID)
	}
}

// Who answers with a newer term has elected another: that lets a deposed leader lead nothing for longer (RS-8).
func TestAnswerOfANewerTermIsNoContact(t *testing.T) {
	leader, follower := listen(t, Options{NodeID: "a"}), listen(t, Options{NodeID: "b"})
	follower.SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Term: 2}, nil) })
	for term := uint64(1); term <= 2; term++ {
		must(t, leader.AppendEntries("b", follower.LocalAddr(), &raft.AppendEntriesRequest{RPCHeader: leader.header(), Term: term}, new(raft.AppendEntriesResponse)))
		if heard := leader.contact.lastHeard.Load() != 0; heard != (term == 2) {
			t.Errorf("the leader of term %d was answered in term 2: heard = %v", term, heard)
		}
	}
}

// A follower whose replica has stood still for 10 s says so to its leader, until it moves again.
func TestRS7AnswerSaysThatTheReplicaStandsStill(t *testing.T) {
	clk := clocktest.NewFake(time.Unix(1000, 0))
	var shown atomic.Uint64
	leader := listen(t, Options{NodeID: "a"})
	follower := listen(t, Options{NodeID: "b", Clock: clk, Shows: func(index uint64) bool { return index <= shown.Load() }})
	follower.SetHeartbeatHandler(func(rpc raft.RPC) { rpc.Respond(&raft.AppendEntriesResponse{Success: true}, nil) })
	var answer raft.AppendEntriesResponse // Raft has one for all
	stands := func(want bool, when string) {
		t.Helper()
		must(t, leader.AppendEntries("b", follower.LocalAddr(), &raft.AppendEntriesRequest{RPCHeader: leader.header(), Term: 1}, &answer))
		if got := leader.ReportsStalled("b"); got != want || !answer.Success {
			t.Errorf("%s: stands still %v, %+v", when, got, answer)
		}
	}
	clk.Advance(time.Hour)
	follower.observe(&raft.AppendEntriesRequest{LeaderCommitIndex: 5})
	clk.Advance(hungAfter - 1)
	stands(false, "it is slow")
	clk.Advance(2)
	stands(true, "for longer")
	shown.Store(5)
	stands(false, "it has caught up")
}
