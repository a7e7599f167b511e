package raftnet

import (
	"encoding/binary"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// failureCounts is how long a failed heartbeat counts, unless a later one succeeds: longer than
// the transport takes to give up dialling.
const failureCounts = 12 * time.Second

// heartbeats is how those went that this node, as the leader, sent to one server. Whatever else is
// answered counts as one: after a cut their connection may hang for as long as ioTimeout, while
// others are made anew. An answer of a newer term does not: its server follows another.
type heartbeats struct {
	failure  error     // of the last one; nil = it was answered
	failedAt time.Time // when failure was noticed

	addr     raft.ServerAddress // that the last answer came from
	sent     time.Time          // when the last request that was answered was sent
	answered time.Time          // when its answer came; zero = never
	stands   bool               // the last answer to a heartbeat said that its replica has stood still for hungAfter
}

// hungAfter is how long a write of metadata may take until this node neither leads nor stands for
// election, and its replica may stand still until others lead its partitions. Slow disks take seconds,
// and those of all members may be slow together.
const hungAfter = 10 * time.Second

// ErrHung: the disk does not end a write of Raft's log or of the replica. The node decides nothing,
// and would go on telling the others that it leads.
var ErrHung = errors.New("a write of this node's metadata hangs")

// writeTimer is when the write of a file began, as Contact.now; 0 = none is under way.
type writeTimer struct{ since atomic.Int64 }

func (w *writeTimer) begin(now int64) (done func()) {
	w.since.Store(now)
	return func() { w.since.Store(0) }
}

// WritingLog notes that a write of Raft's log begins; the returned function notes its end.
func (t *Transport) WritingLog() (done func()) { return t.logWrite.begin(t.contact.now()) }

// WritingReplica is the same for the replica.
func (t *Transport) WritingReplica() (done func()) { return t.replicaWrite.begin(t.contact.now()) }

// Hung is nil unless one of them hangs.
func (t *Transport) Hung() error {
	for _, w := range []*writeTimer{&t.logWrite, &t.replicaWrite} {
		if since := w.since.Load(); since != 0 && t.contact.now()-since > int64(hungAfter) {
			return ErrHung
		}
	}
	return nil
}

var errTermOver = errors.New("the answer is to a request of an earlier term")

// AppendEntries implements raft.Transport.
func (t *Transport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	heartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
	if r := t.stream.raft.Load(); heartbeat && r != nil && !t.pace.await(r, id, req.Term) {
		if r.State() == raft.Leader {
			return errTermOver // of a later term, which an empty answer would end as a refusal does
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
		t.recordStanding(id, *standsField(resp))
	}
	if r := t.stream.raft.Load(); err == nil && r != nil && r.CurrentTerm() > req.Term {
		return errTermOver // Raft would take a refusal for the answer to a prompt of then, and end the term of now
	}
	return err
}

// commitField is where a heartbeat says what is committed, in 8 bytes. With a LeaderCommitIndex Raft
// would take it for an append; this field it reads only of senders whose header has no address.
func commitField(heartbeat *raft.AppendEntriesRequest) *[]byte {
	//lint:ignore SA1019 it is free because it is deprecated
	return &heartbeat.Leader
}

// standsField is where the answer to a heartbeat says that the replica stands still. Raft neither sets nor reads it
// there. How far the log has come would not tell: that is another file.
func standsField(answer *raft.AppendEntriesResponse) *bool { return &answer.NoRetryBackoff }

// answerHeartbeat has Raft answer, which it does before it returns or never, and adds whether the replica stands still.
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
			*standsField(answer) = true
		}
		rpc.Respond(a.Response, a.Error)
	default: // it shuts down
	}
}

// observeHeartbeat notes who leads, and what it says is committed. Contact begins with an append: before
// one has come, the replica cannot follow.
func (t *Transport) observeHeartbeat(command any) {
	request, ok := command.(*raft.AppendEntriesRequest)
	if !ok {
		return
	}
	t.followed.Store(&Leader{string(request.ID), t.clock.Now()})
	if said, known := *commitField(request), t.leaderCommit.Load(); len(said) == 8 && known > 0 {
		t.contact.told(max(known, binary.BigEndian.Uint64(said)))
	}
}

// Leader is a server that this node followed.
type Leader struct {
	ID    string
	Heard time.Time // last
}

// TakeLastLeader is whom this node followed last since the call before; zero = nobody.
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
		t.contact.heard(max(int64(sent.Sub(t.contact.start)), 1)) // the answer may have waited here since
		h.addr, h.sent, h.answered = addr, sent, t.clock.Now()
	}
	t.heartbeats[id] = h
}

func (t *Transport) recordStanding(id raft.ServerID, stands bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.heartbeats[id]
	h.stands = stands
	t.heartbeats[id] = h
}

func (t *Transport) heartbeatsTo(id string) heartbeats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.heartbeats[raft.ServerID(id)]
}

// HeartbeatFailing is the error of the last heartbeat to a server while it counts.
func (t *Transport) HeartbeatFailing(id string) error {
	if h := t.heartbeatsTo(id); h.failure != nil && t.clock.Now().Sub(h.failedAt) < failureCounts {
		return h.failure
	}
	return nil
}

// AnsweredSince reports whether a server has answered a heartbeat that was sent to this address at
// that time or later.
func (t *Transport) AnsweredSince(id, addr string, since time.Time) bool {
	h := t.heartbeatsTo(id)
	return !h.answered.IsZero() && string(h.addr) == addr && !h.sent.Before(since)
}

// LastAnswer is when a server last answered a heartbeat, zero when it never has.
func (t *Transport) LastAnswer(id string) time.Time { return t.heartbeatsTo(id).answered }

// Stands reports whether a server said last that its replica has stood still for long.
func (t *Transport) Stands(id string) bool { return t.heartbeatsTo(id).stands }

// ForgetHeartbeats drops what heartbeats told, for a new term as the leader.
func (t *Transport) ForgetHeartbeats() {
	t.mu.Lock()
	defer t.mu.Unlock()
	clear(t.heartbeats)
}
