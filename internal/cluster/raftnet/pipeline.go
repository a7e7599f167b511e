package raftnet

import (
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// repeatUnanswered is after how long without any answer a request that says nothing new is sent all the same:
// the pause between two heartbeats.
const repeatUnanswered = 250 * time.Millisecond

// repeatMax is after how long such a request is sent even though heartbeats are answered. Only a request finds
// out that a pipeline is broken, as it is when its follower restarted between two heartbeats.
const repeatMax = 5 * time.Second

// pipeline is one of Raft's pipelines: how a leader sends the log to a follower that is up
// to date. Three things are added to it.
//
// The follower learns at once what is committed. Raft tells it with the next entries, or,
// when there are none, after its commit timeout of 375 to 750 ms. announce has the very
// request sent that Raft would send then: no entries, after the last one that went this way.
// It keeps its place in the stream, so the follower has that entry when it reads it, and its
// answer goes to Raft like every other.
//
// What it says is true whoever leads by now. Entries of a term are made by its leader alone, so
// once one of them is committed, by whomever, this leader's log is committed up to it; and a
// follower that takes a request has this log up to where the request ends. A committed entry of
// any other term says nothing about this log, and is not announced.
//
// What says nothing new is not sent while heartbeats are answered. Raft repeats its last word after
// every commit timeout, which would wake every follower.
//
// There is always room for another request. Raft reads no more answers after the first that is no
// success, and may be sending into the same pipeline then: the sender would wait for room that
// nobody makes, and the follower for entries. It gets no error either, for Raft would log it with the
// peer's address, which it reads without the lock that guards it.
type pipeline struct {
	raft.AppendPipeline
	t       *Transport
	to      raft.ServerID
	addr    raft.ServerAddress
	answers chan raft.AppendFuture // for Raft
	wake    chan struct{}          // holds one while there may be something to announce
	done    chan struct{}
	once    sync.Once

	mu   sync.Mutex                // one request at a time; guards the rest
	sent time.Time                 // when Raft's newest request was
	last raft.AppendEntriesRequest // the newest request, as one that comes after its entries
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

// forward hands the answers to Raft up to the last one that it reads, and drops the rest.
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

// AppendEntries implements raft.AppendPipeline. What was committed since Raft made the
// request goes with it.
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
	if p.needless(req, now) {
		return nil, nil // Raft reads answers from Consumer alone
	}
	future, err := p.AppendPipeline.AppendEntries(req, resp)
	if err == nil {
		p.last, p.sent = next, now
	}
	return future, err
}

// needless reports whether a request repeats the last one to a follower that has been in touch since.
func (p *pipeline) needless(req *raft.AppendEntriesRequest, now time.Time) bool {
	if len(req.Entries) > 0 || req.LeaderCommitIndex != p.last.LeaderCommitIndex || now.Sub(p.sent) >= repeatMax {
		return false
	}
	h := p.t.heartbeatsTo(string(p.to))
	return h.failedAt.Before(p.sent) && now.Sub(h.answered) < repeatUnanswered
}

// announce tells the follower of every commit that no request of Raft's has told it of.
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
			} // else Raft's next request meets it too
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
	return p.AppendPipeline.Close() // a second close is none
}

// entryID tells an entry from every other that any log ever had.
type entryID struct{ index, term uint64 }

// committedIn is the highest index that a request without entries can call committed.
func (t *Transport) committedIn(r *raft.AppendEntriesRequest) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.committed.term != r.Term {
		return 0
	}
	return min(t.committed.index, r.PrevLogEntry)
}

// committedIndex is that of the newest entry that this node can have answered for.
func (t *Transport) committedIndex() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.committed.index
}

// AnnounceCommit has every follower told that an entry is committed. It does not wait.
func (t *Transport) AnnounceCommit(index, term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.committed = entryID{index, term}
	for p := range t.pipelines {
		select {
		case p.wake <- struct{}{}:
		default: // it has yet to look
		}
	}
}

// closePipelines closes all there are, and all there will be.
func (t *Transport) closePipelines() {
	t.mu.Lock()
	open := t.pipelines
	t.pipelines, t.closed = map[*pipeline]struct{}{}, true
	t.mu.Unlock()
	for p := range open {
		_ = p.end()
	}
}
