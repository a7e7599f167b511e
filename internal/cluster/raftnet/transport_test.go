package raftnet

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// A new leader's first request to a follower that was away may end where its log ended at the
// election, and name a commit index from after it.
func TestFollowerCommitsNoEntryOfADeposedLeader(t *testing.T) {
	leader := listen(t, Options{NodeID: "leader"})
	follower := listen(t, Options{NodeID: "follower", Shows: func(uint64) bool { return true }})
	conf, store := raft.DefaultConfig(), raft.NewInmemStore()
	conf.LocalID, conf.Logger = "follower", hclog.NewNullLogger()
	r, err := raft.NewRaft(conf, &raft.MockFSM{}, store, store, raft.NewInmemSnapshotStore(), follower)
	must(t, err)
	defer func() { must(t, r.Shutdown().Error()) }()
	follower.Start(r)

	send := func(req raft.AppendEntriesRequest, committed uint64) {
		t.Helper()
		req.RPCHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("leader"), Addr: []byte(leader.LocalAddr())}
		var resp raft.AppendEntriesResponse
		must(t, leader.AppendEntries("follower", follower.LocalAddr(), &req, &resp))
		if got := r.CommitIndex(); !resp.Success || got != committed {
			t.Fatalf("taken: %v; committed up to %d, want %d", resp.Success, got, committed)
		}
	}
	send(raft.AppendEntriesRequest{Term: 1, Entries: []*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}}}, 0)
	next := raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, LeaderCommitIndex: 2}
	send(next, 1)
	if got := follower.LeaderCommit(); got != 2 {
		t.Errorf("the follower takes the cluster to be at %d, want 2", got)
	}
	next.Entries = []*raft.Log{{Index: 2, Term: 2}}
	send(next, 2)
}

// Raft's files are closed after its transport, and a heartbeat may write to them.
func TestCloseWaitsForAHeartbeat(t *testing.T) {
	leader := listen(t, Options{NodeID: "leader"})
	follower := listen(t, Options{NodeID: "follower", Shows: func(uint64) bool { return true }})
	closed, early := make(chan error, 1), make(chan bool, 1)
	follower.SetHeartbeatHandler(func(raft.RPC) {
		go func() { closed <- follower.Close() }()
		select {
		case <-closed:
			early <- true
		case <-time.After(100 * time.Millisecond):
			early <- false
		}
	})
	beat := raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{Addr: []byte(leader.LocalAddr())}, Term: 1}
	_ = leader.AppendEntries("follower", follower.LocalAddr(), &beat, new(raft.AppendEntriesResponse)) // it is not answered
	if <-early {
		t.Error("Close returned while a heartbeat was handled")
	}
}
