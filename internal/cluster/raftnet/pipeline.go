package raftnet

import (
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/narad-mq/narad/internal/base/workers"
)

// repeatUnanswered is how long a follower may go without responding before a redundant request is
// sent anyway. It equals the heartbeat interval.
const repeatUnanswered = 250 * time.Millisecond

// repeatMax is the interval at which a redundant request is sent even though heartbeats succeed.
// Only a request can detect a broken pipeline, for example after the follower restarted between two
// heartbeats.
const repeatMax = 5 * time.Second

// pipeline wraps a Raft pipeline, through which a leader sends its log to an up-to-date follower.
// It adds three things.
//
// First, the follower learns of commits immediately. Raft sends the commit index with the next
// entries or, if there are none, after its commit timeout of 375 to 750 ms. announce sends the same
// request that Raft would send then: no entries, following the last entry sent on this pipeline.
// The request stays in stream order, so the follower already has that entry, and the response goes
// to Raft like any other.
//
// The announcement is correct even if the leader has changed. Only the leader of a term creates
// entries of that term, so once any leader commits one of them, this leader's log is committed up
// to that entry. A follower that accepts a request has this leader's log up to the end of the
// request. A committed entry of another term says nothing about this log and is not announced.
//
// Second, redundant requests are dropped while heartbeats succeed. Raft repeats its last commit
// index after every commit timeout, which would wake every follower.
//
// Third, sending never blocks on unread responses. Raft stops reading responses after the first
// unsuccessful one, but may be sending on the same pipeline at that moment. The sender would then
// wait forever for room, and the follower for entries. The sender gets no error either, because
// Raft would log it with the peer's address, which it reads without the lock that guards it.
type pipeline struct {
	raft.AppendPipeline
	t       *Transport
	to      raft.ServerID
	addr    raft.ServerAddress
	answers chan raft.AppendFuture // for Raft
	wake    chan struct{}          // signalled when there may be a commit to announce
	done    chan struct{}
	once    sync.Once

	mu   sync.Mutex                // one request at a time; guards the rest
	sent time.Time                 // when Raft's newest request was sent
	last raft.AppendEntriesRequest // the newest request, rewritten as an empty one that follows its entries
}

// AppendEntriesPipeline implements raft.Transport.
func (t *Transport) AppendEntriesPipeline(id raft.ServerID, addr raft.ServerAddress) (raft.AppendPipeline, error) {
	inner, err := t.NetworkTransport.AppendEntriesPipeline(id, addr)
	if err != nil {
		return nil, err
	}
	p := newPipeline(t, id, addr, inner)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		_ = inner.Close() // nothing was sent
		return nil, net.ErrClosed
	}
	t.pipelines[p] = struct{}{}
	t.wg.Go(p.announce)
	t.wg.Go(p.forward)
	return p, nil
}

func newPipeline(t *Transport, to raft.ServerID, addr raft.ServerAddress, inner raft.AppendPipeline) *pipeline {
	return &pipeline{
		AppendPipeline: inner, t: t, to: to, addr: addr,
		answers: make(chan raft.AppendFuture), wake: make(chan struct{}, 1), done: make(chan struct{}),
	}
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.answers }

// forward passes responses to Raft up to and including the first unsuccessful one, after which Raft
// stops reading. It drops the rest.
func (p *pipeline) forward() {
	for reads := true; ; {
		select {
		case answer := <-p.AppendPipeline.Consumer():
			if answer.Error() == nil && answer.Response().Term <= answer.Request().Term {
				p.t.recordHeartbeat(p.to, p.addr, answer.Start(), nil)
			}
			if !reads {
				continue
			}
			reads = answer.Response().Success
			select {
			case p.answers <- answer:
			case <-p.done:
				return
			}
		case <-p.done:
			return
		}
	}
}

// AppendEntries implements raft.AppendPipeline. It adds any commits made since Raft built the
// request.
func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	if err := p.t.Hung(); err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	req.Addr = addressed(req.RPCHeader, p.to) // Raft makes each request for one pipeline
	next := *req
	if n := len(req.Entries); n > 0 {
		next.PrevLogEntry, next.PrevLogTerm, next.Entries = req.Entries[n-1].Index, req.Entries[n-1].Term, nil
	}
	next.LeaderCommitIndex = max(req.LeaderCommitIndex, p.t.committedIn(&next))
	req.LeaderCommitIndex = next.LeaderCommitIndex
	now := p.t.clock.Now()
	if p.redundant(req, now) {
		return nil, nil // Raft reads responses only from Consumer
	}
	future, err := p.AppendPipeline.AppendEntries(req, resp)
	if err == nil {
		p.last, p.sent = next, now
	}
	return future, err
}

// redundant reports whether a request repeats the previous one to a follower that has responded
// recently.
func (p *pipeline) redundant(req *raft.AppendEntriesRequest, now time.Time) bool {
	if len(req.Entries) > 0 || req.LeaderCommitIndex != p.last.LeaderCommitIndex || now.Sub(p.sent) >= repeatMax {
		return false
	}
	h := p.t.heartbeatsTo(string(p.to))
	return h.failedAt.Before(p.sent) && now.Sub(h.answered) < repeatUnanswered
}

// announce sends the follower every commit index that Raft's own requests have not carried.
func (p *pipeline) announce() {
	for {
		select {
		case <-p.wake:
		case <-p.done:
			return
		}
		p.mu.Lock()
		if commit := p.t.committedIn(&p.last); commit > p.last.LeaderCommitIndex {
			next := p.last
			next.LeaderCommitIndex = commit
			if _, err := p.AppendPipeline.AppendEntries(&next, new(raft.AppendEntriesResponse)); err == nil {
				p.last.LeaderCommitIndex = commit
			} // on error, Raft's next request fails too
		}
		p.mu.Unlock()
	}
}

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.t.mu.Lock()
	delete(p.t.pipelines, p)
	p.t.mu.Unlock()
	return p.end()
}

func (p *pipeline) end() error {
	p.once.Do(func() { close(p.done) })
	return p.AppendPipeline.Close() // closing twice is harmless
}

// entryID identifies an entry uniquely across all logs.
type entryID struct{ index, term uint64 }

// committedIn returns the highest index that r, a request without entries, can announce as
// committed.
func (t *Transport) committedIn(r *raft.AppendEntriesRequest) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.committed.term != r.Term {
		return 0
	}
	return min(t.committed.index, r.PrevLogEntry)
}

// committedIndex returns the index of the newest entry that this node may have acknowledged to a
// client.
func (t *Transport) committedIndex() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.committed.index
}

// AnnounceCommit tells every follower that an entry is committed. It does not block.
func (t *Transport) AnnounceCommit(index, term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.committed = entryID{index, term}
	for p := range t.pipelines {
		workers.Wake(p.wake)
	}
}

// closePipelines closes all pipelines and prevents new ones.
func (t *Transport) closePipelines() {
	t.mu.Lock()
	open := t.pipelines
	t.pipelines, t.closed = map[*pipeline]struct{}{}, true
	t.mu.Unlock()
	for p := range open {
		_ = p.end()
	}
}
