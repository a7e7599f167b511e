package raftnet

import (
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// failureTTL is how long a failed heartbeat counts, unless a later one succeeds. It is longer than
// the transport's dial timeout.
const failureTTL = 12 * time.Second

// heartbeats holds the results of the heartbeats that this node, as leader, sent to one server. A
// response to an append also counts as a heartbeat: after a network partition, the heartbeat's
// connection may hang for up to ioTimeout while others reconnect. A response with a newer term does
// not count, because that server follows another leader.
type heartbeats struct {
	failure  error     // of the last heartbeat; nil = it got a response
	failedAt time.Time // when failure was noticed

	addr     raft.ServerAddress // the source of the last response
	sent     time.Time          // when the last request that got a response was sent
	answered time.Time          // when that response arrived; zero = never
	stalled  bool               // the last heartbeat response reported a replica stalled for hungAfter
}

// hungAfter is how long a metadata write may take before this node stops leading and standing for
// election. It is also how long the metadata replica may stall before the node's partitions fail
// over. Slow disks take seconds, and the disks of all members may be slow at the same time.
const hungAfter = 10 * time.Second

// ErrHung means that a write to the Raft log or the metadata replica is stuck. The node can commit
// nothing, so it must not keep asserting its leadership.
var ErrHung = errors.New("a write of this node's metadata is hung")

// writeTimer holds the start of a file write, in the units of Contact.now, or 0 if no write is in
// progress.
type writeTimer struct{ since atomic.Int64 }

func (w *writeTimer) begin(now int64) (done func()) {
	w.since.Store(now)
	return func() { w.since.Store(0) }
}

// WritingLog records the start of a write to the Raft log. The returned function records its end.
func (t *Transport) WritingLog() (done func()) { return t.logWrite.begin(t.contact.now()) }

// WritingReplica is like WritingLog, for the metadata replica.
func (t *Transport) WritingReplica() (done func()) { return t.replicaWrite.begin(t.contact.now()) }

// Hung returns ErrHung if a write to the Raft log or the replica has taken longer than hungAfter.
func (t *Transport) Hung() error {
	for _, w := range []*writeTimer{&t.logWrite, &t.replicaWrite} {
		if since := w.since.Load(); since != 0 && t.contact.now()-since > int64(hungAfter) {
			return ErrHung
		}
	}
	return nil
}

var errTermOver = errors.New("the response is to a request from an earlier term")

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	heartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
	if r := t.stream.raft.Load(); heartbeat && r != nil && !t.pacer.await(r, id, req.Term) {
		if r.State() == raft.Leader {
			return errTermOver // leader of a later term, which an empty response would end like a rejection
		}
		return nil // Raft has ended that term, and would only log an error
	}
	if err := t.Hung(); err != nil {
		return err
	}
	sent := t.clock.Now()
	to := *req
	to.Addr = addressed(req.RPCHeader, id)
	if heartbeat {
		*commitField(&to) = binary.BigEndian.AppendUint64(nil, t.committedIndex())
	}
	err := t.call(addr, func() error { return t.NetworkTransport.AppendEntries(id, addr, &to, resp) })
	if heartbeat && err != nil || err == nil && resp.Term <= req.Term {
		t.recordHeartbeat(id, addr, sent, err)
	}
	if heartbeat && err == nil {
		t.recordStalled(id, *stalledField(resp))
	}
	if r := t.stream.raft.Load(); err == nil && r != nil && r.CurrentTerm() > req.Term {
		return errTermOver // Raft would apply a rejection to an old VerifyLeader and end the current term
	}
	return err
}

// commitField returns the field in which a heartbeat carries the commit index, as 8 bytes. With
// LeaderCommitIndex set, Raft would treat the heartbeat as an append. Raft reads this field only if
// the sender's header has no address.
func commitField(heartbeat *raft.AppendEntriesRequest) *[]byte {
	//lint:ignore SA1019 it is free because it is deprecated
	return &heartbeat.Leader
}

// stalledField returns the field in which a heartbeat response reports a stalled metadata replica.
// Raft neither sets nor reads it in heartbeats. The log index would not reveal a stall, because the
// log is a separate file.
func stalledField(answer *raft.AppendEntriesResponse) *bool { return &answer.NoRetryBackoff }

// answerHeartbeat passes a heartbeat to Raft, which responds either before it returns or never. It
// sets stalledField in the response if the replica has stalled.
func (t *Transport) answerHeartbeat(rpc raft.RPC, handle func(raft.RPC)) {
	if t.contact.Behind() <= hungAfter {
		handle(rpc)
		return
	}
	answers := make(chan raft.RPCResponse, 1)
	handle(raft.RPC{Command: rpc.Command, RespChan: answers})
	select {
	case a := <-answers:
		if answer, ok := a.Response.(*raft.AppendEntriesResponse); ok {
			*stalledField(answer) = true
		}
		rpc.Respond(a.Response, a.Error)
	default: // Raft is shutting down
	}
}

// observeHeartbeat records the leader and its commit index. Contact starts with the first append,
// because the replica cannot follow before that.
func (t *Transport) observeHeartbeat(command any) {
	request, ok := command.(*raft.AppendEntriesRequest)
	if !ok {
		return
	}
	t.followed.Store(&Leader{string(request.ID), t.clock.Now()})
	if said, known := *commitField(request), t.leaderCommit.Load(); len(said) == 8 && known > 0 {
		t.contact.noteCommit(max(known, binary.BigEndian.Uint64(said)))
	}
}

// Leader is a server that this node followed.
type Leader struct {
	ID    string
	Heard time.Time // the last contact
}

// TakeLastLeader returns the leader that this node followed most recently since the previous call,
// or the zero value if there was none.
func (t *Transport) TakeLastLeader() Leader {
	if l := t.followed.Swap(nil); l != nil {
		return *l
	}
	return Leader{}
}

func (t *Transport) recordHeartbeat(id raft.ServerID, addr raft.ServerAddress, sent time.Time, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.heartbeats[id]
	h.failure = err
	if err != nil {
		h.failedAt = t.clock.Now()
	} else {
		t.contact.noteContact(max(int64(sent.Sub(t.contact.start)), 1)) // the response may have been queued since then
		h.addr, h.sent, h.answered = addr, sent, t.clock.Now()
	}
	t.heartbeats[id] = h
}

func (t *Transport) recordStalled(id raft.ServerID, stands bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.heartbeats[id]
	h.stalled = stands
	t.heartbeats[id] = h
}

func (t *Transport) heartbeatsTo(id string) heartbeats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.heartbeats[raft.ServerID(id)]
}

// HeartbeatFailing returns the error of the last heartbeat to a server, if it failed within
// failureTTL.
func (t *Transport) HeartbeatFailing(id string) error {
	if h := t.heartbeatsTo(id); h.failure != nil && t.clock.Now().Sub(h.failedAt) < failureTTL {
		return h.failure
	}
	return nil
}

// RespondedSince reports whether a server has responded to a heartbeat sent to addr at or after
// since.
func (t *Transport) RespondedSince(id, addr string, since time.Time) bool {
	h := t.heartbeatsTo(id)
	return !h.answered.IsZero() && string(h.addr) == addr && !h.sent.Before(since)
}

// LastResponse returns when a server last responded to a heartbeat, or zero if it never has.
func (t *Transport) LastResponse(id string) time.Time { return t.heartbeatsTo(id).answered }

// ReportsStalled reports whether a server last reported that its metadata replica has stalled for
// hungAfter.
func (t *Transport) ReportsStalled(id string) bool { return t.heartbeatsTo(id).stalled }

// ForgetHeartbeats clears the heartbeat results at the start of a new term as leader.
func (t *Transport) ForgetHeartbeats() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.heartbeats)
}
