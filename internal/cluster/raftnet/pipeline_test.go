package raftnet

import (
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/testing/clocktest"
)

// closing is a pipeline that counts its closes.
type closing struct {
	raft.AppendPipeline
	closed int
}

func (c *closing) Close() error { c.closed++; return nil }

// What is open when Raft stops is closed, once, and nothing is opened or dialled after it.
func TestDisconnectClosesEveryPipeline(t *testing.T) {
	w, peer := listen(t, Options{NodeID: "a"}), listen(t, Options{NodeID: "b"})
	open, left := &closing{}, &closing{}
	over := func(inner raft.AppendPipeline) *pipeline {
		return newPipeline(w, "b", "b:1", inner)
	}
	p := over(left)
	w.mu.Lock()
	w.pipelines = map[*pipeline]struct{}{over(open): {}, p: {}}
	w.mu.Unlock()
	must(t, p.Close())
	if _, err := w.AppendEntriesPipeline("b", peer.LocalAddr()); err != nil {
		t.Errorf("before it: %v", err)
	}
	w.Disconnect()
	if open.closed != 1 || left.closed != 1 {
		t.Errorf("closed %d and %d times, want once each", open.closed, left.closed)
	}
	if _, err := w.AppendEntriesPipeline("b", peer.LocalAddr()); err == nil {
		t.Error("opened after it")
	}
	if _, err := w.stream.Dial(peer.LocalAddr(), time.Second); err == nil {
		t.Error("dialled after it")
	}
}

// sent is a pipeline that notes its requests.
type sent struct {
	raft.AppendPipeline
	requests chan raft.AppendEntriesRequest
}

func (s *sent) AppendEntries(req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	s.requests <- *req
	return nil, nil
}

func (s *sent) Close() error { return nil }

// What is announced is what Raft itself would send with nothing to append: it never claims a
// commit past the entries that went this way, and is sent once.
func TestAnnouncementIsRaftsOwnRequest(t *testing.T) {
	w := newTransport(Options{Clock: clock.Real()})
	inner := &sent{requests: make(chan raft.AppendEntriesRequest, 8)}
	p := newPipeline(w, "b", "b:1", inner)
	w.pipelines = map[*pipeline]struct{}{p: {}}
	w.wg.Go(p.announce)
	t.Cleanup(func() { must(t, p.Close()); w.wg.Wait() })
	send := func(req raft.AppendEntriesRequest) raft.AppendEntriesRequest {
		t.Helper()
		_, err := p.AppendEntries(&req, new(raft.AppendEntriesResponse))
		must(t, err)
		return <-inner.requests
	}
	w.AnnounceCommit(9, 3) // nothing went this way yet
	send(raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 5, PrevLogTerm: 2, LeaderCommitIndex: 5, Entries: []*raft.Log{{Index: 6, Term: 3}, {Index: 7, Term: 3}}})
	w.AnnounceCommit(10, 3)
	if len(inner.requests) > 0 {
		t.Error("announced a commit that the request before had told of")
	}
	send(raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 7, PrevLogTerm: 3, LeaderCommitIndex: 7, Entries: []*raft.Log{{Index: 12, Term: 3}}})
	w.AnnounceCommit(12, 3)
	got := <-inner.requests
	if got.Term != 3 || got.PrevLogEntry != 12 || got.PrevLogTerm != 3 || got.LeaderCommitIndex != 12 || len(got.Entries) > 0 {
		t.Errorf("announced %+v", got)
	}
	late := send(raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 12, PrevLogTerm: 3, LeaderCommitIndex: 10})
	if late.LeaderCommitIndex != 12 {
		t.Errorf("a request made before the commit says %d, want 12", late.LeaderCommitIndex)
	}
}

// A leader that was deposed, and has yet to notice, holds its successor's entries; what is
// committed of them is not what its own followers have at these places.
func TestCommitsOfAnotherTermAreNotAnnounced(t *testing.T) {
	w := newTransport(Options{Clock: clock.Real()})
	inner := &sent{requests: make(chan raft.AppendEntriesRequest, 8)}
	p := newPipeline(w, "b", "b:1", inner)
	w.pipelines = map[*pipeline]struct{}{p: {}}
	w.wg.Go(p.announce)
	t.Cleanup(func() { must(t, p.Close()); w.wg.Wait() })
	said := func(term, prev uint64) uint64 {
		t.Helper()
		_, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: term, PrevLogEntry: prev, PrevLogTerm: term, LeaderCommitIndex: 5}, new(raft.AppendEntriesResponse))
		must(t, err)
		return (<-inner.requests).LeaderCommitIndex
	}
	said(3, 14)
	w.AnnounceCommit(14, 4)
	if got := said(3, 14); got != 5 { // whatever was announced came before it
		t.Fatalf("a request of term 3 says that %d is committed, by an entry of term 4", got)
	}
	w.AnnounceCommit(13, 3)
	if got := <-inner.requests; got.LeaderCommitIndex != 13 {
		t.Errorf("announced %d, want what its own term has committed", got.LeaderCommitIndex)
	}
}

// Raft stops reading answers at the first failure, while it may be sending. It finds room for
// whatever it sends until it has noticed.
func TestSenderFindsRoomWhenNobodyReadsAnswers(t *testing.T) {
	leader, follower := listen(t, Options{NodeID: "a"}), listen(t, Options{NodeID: "b"})
	p, err := leader.AppendEntriesPipeline("b", follower.LocalAddr())
	must(t, err)
	send := func() error {
		_, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 1}, new(raft.AppendEntriesResponse))
		return err
	}
	must(t, send())
	must(t, follower.Close())
	if f := <-p.Consumer(); f.Error() == nil {
		t.Errorf("a follower that is gone answers %+v", f.Response())
	}
	sent := make(chan error)
	go func() {
		var errs error
		for range 1000 {
			errs = errors.Join(errs, send())
		}
		sent <- errs
	}()
	select {
	case err := <-sent:
		must(t, err)
	case <-time.After(testWait / 2):
		t.Fatal("the sender waits for room that nobody makes")
	}
	must(t, p.Close())
}

// Raft's last word is repeated only where heartbeats do not stand in for it.
func TestWhatSaysNothingNewIsNotSentWhileHeartbeatsAreAnswered(t *testing.T) {
	clk := clocktest.NewFake(time.Unix(1000, 0))
	w := newTransport(Options{Clock: clk})
	inner := &sent{requests: make(chan raft.AppendEntriesRequest, 16)}
	p := newPipeline(w, "b", "b:1", inner)
	refused := errors.New("refused")
	for _, step := range []struct {
		name       string
		after      time.Duration
		heartbeats []error
		commit     uint64
		entries    []*raft.Log
		sent       bool
	}{
		{"the first", 0, []error{nil}, 5, nil, true},
		{"a repeat", repeatUnanswered - 1, nil, 5, nil, false},
		{"without a heartbeat", 1, nil, 5, nil, true},
		{"a late repeat", repeatMax - 1, []error{nil}, 5, nil, false},
		{"to a follower that may have restarted unnoticed", 1, []error{nil}, 5, nil, true},
		{"a commit", 1, nil, 6, nil, true},
		{"an entry", 1, nil, 6, []*raft.Log{{Index: 7, Term: 3}}, true},
		{"to a follower that was away", 1, []error{refused, nil}, 6, nil, true},
	} {
		clk.Advance(step.after)
		for _, err := range step.heartbeats {
			w.recordHeartbeat("b", "b:1", clk.Now(), err)
		}
		before := len(inner.requests)
		_, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 6, LeaderCommitIndex: step.commit, Entries: step.entries}, nil)
		must(t, err)
		if got := len(inner.requests) > before; got != step.sent {
			t.Errorf("%s: sent = %v", step.name, got)
		}
	}
}
