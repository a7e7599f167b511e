package raftnet

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/narad-mq/narad/internal/base/model"
)

// errNoVote is what a node without vote answers to whoever hands it the leadership.
var errNoVote = errors.New("this node started with an empty volume and has not caught up yet")

// AllowVotes lets this node vote, and stand for election. Until then its votes are all refusals.
func (t *Transport) AllowVotes() { t.mayVote.Store(true) }

// WithholdVotes has this node elect nobody in the first d of its life, unless a leader hands over: the process
// before it may have answered a leader just now, and Raft would not have voted for as long. Call it before Start.
func (t *Transport) WithholdVotes(d time.Duration) { t.withheld = d }

// MayVote reports whether this node may vote.
func (t *Transport) MayVote() bool { return t.mayVote.Load() }

// Cluster is the id of the cluster this node is of, zero while the node may not vote: a replica
// that is still being built shows the past, and with it an id from before a recovery.
func (t *Transport) Cluster() model.ID {
	if !t.mayVote.Load() {
		return model.ID{}
	}
	return t.cluster()
}

// Caller is a member of a cluster that sent a node a request before that was of any.
type Caller struct {
	ID, Addr string
	Cluster  model.ID
	at       int64 // since contact.start
}

// Called is who sent the last such request, nil if nobody has, and for how long there was none.
func (t *Transport) Called() (by *Caller, ago time.Duration) {
	if by = t.called.Load(); by != nil {
		return by, time.Duration(t.contact.now() - by.at)
	}
	return nil, time.Duration(t.contact.now())
}

// refuse answers what must not reach this node's Raft: requests that are meant for another cluster
// or server, the question who answers here, and whatever asks a node without vote to elect somebody.
func (t *Transport) refuse(rpc raft.RPC) bool {
	if err := t.checkHeader(rpc.Command); err != nil {
		if rpc.Reader == nil {
			rpc.Respond(nil, err)
			return true
		}
		t.wg.Go(func() { // a snapshot takes its time; the other requests do not wait for its end
			_, _ = io.Copy(io.Discard, rpc.Reader) // what follows in the stream are other requests
			rpc.Respond(nil, err)
		})
		return true
	}
	if r, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && r.Term == 0 {
		rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: r.RPCHeader}, nil) // it is this server: see Confirm
		return true
	}
	if t.mayVote.Load() && (t.contact.now() >= int64(t.withheld) || handsOver(rpc.Command)) {
		return false
	}
	switch r := rpc.Command.(type) {
	case *raft.RequestVoteRequest:
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: r.RPCHeader, Term: r.Term}, nil)
	case *raft.RequestPreVoteRequest:
		rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: r.RPCHeader, Term: r.Term}, nil)
	case *raft.TimeoutNowRequest:
		rpc.Respond(nil, errNoVote)
	default:
		return false
	}
	return true
}

// handsOver reports whether a request is part of an election that the leader asked for.
func handsOver(command any) bool {
	if vote, ok := command.(*raft.RequestVoteRequest); ok {
		return vote.LeadershipTransfer
	}
	_, ok := command.(*raft.TimeoutNowRequest)
	return ok
}

// mayStand reports whether this node may stand for election.
func (t *Transport) mayStand() bool { return t.mayVote.Load() && t.Hung() == nil }

// RequestVote implements raft.Transport.
func (t *Transport) RequestVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if !t.mayStand() {
		*resp = raft.RequestVoteResponse{RPCHeader: req.RPCHeader, Term: req.Term}
		return nil
	}
	to := *req
	to.Addr = addressed(req.RPCHeader, id)
	return t.call(addr, func() error { return t.NetworkTransport.RequestVote(id, addr, &to, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t *Transport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if !t.mayStand() {
		*resp = raft.RequestPreVoteResponse{RPCHeader: req.RPCHeader, Term: req.Term}
		return nil
	}
	to := *req
	to.Addr = addressed(req.RPCHeader, id)
	return t.call(addr, func() error { return t.NetworkTransport.RequestPreVote(id, addr, &to, resp) })
}

// InstallSnapshot implements raft.Transport.
func (t *Transport) InstallSnapshot(id raft.ServerID, addr raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	to := *req
	to.Addr = addressed(req.RPCHeader, id)
	return t.NetworkTransport.InstallSnapshot(id, addr, &to, resp, data)
}

// TimeoutNow implements raft.Transport.
func (t *Transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	to := *req
	to.Addr = addressed(req.RPCHeader, id)
	return t.call(addr, func() error { return t.NetworkTransport.TimeoutNow(id, addr, &to, resp) })
}

// StandForElection tells this node what a leader that hands over tells its successor: time out
// now. The node must be the only server.
func (t *Transport) StandForElection() error {
	defer t.CloseStreams() // nothing else will use the connection to itself
	return t.TimeoutNow(raft.ServerID(t.nodeID), t.stream.loopback(), &raft.TimeoutNowRequest{RPCHeader: t.header()}, &raft.TimeoutNowResponse{})
}

// header is that of a request of this node's own, as Raft makes it.
func (t *Transport) header() raft.RPCHeader {
	id := raft.ServerID(t.nodeID)
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: t.EncodePeer(id, t.LocalAddr())}
}

// Confirm asks who answers at an address whether it is this server. The question is a request of term 0, which
// no leader has.
func (t *Transport) Confirm(id, addr string) error {
	question := &raft.AppendEntriesRequest{RPCHeader: t.header()}
	question.Addr = addressed(question.RPCHeader, raft.ServerID(id))
	target := raft.ServerAddress(verbatim + addr)
	return t.call(target, func() error {
		return t.NetworkTransport.AppendEntries(raft.ServerID(id), target, question, &raft.AppendEntriesResponse{})
	})
}

// headerEnd ends a sender's address in the header that every Raft request has: the id of its
// cluster follows, zero while it has none to name, and the id of the server that is meant. An
// address holds no such byte.
const headerEnd = 0

// EncodePeer implements raft.Transport.
func (t *Transport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	cluster := t.Cluster()
	return append(append(t.NetworkTransport.EncodePeer(id, addr), headerEnd), cluster[:]...)
}

// addressed is a request's header for one server. Raft sends one request to many.
func addressed(h raft.RPCHeader, to raft.ServerID) []byte {
	return append(slices.Clip(h.Addr), to...)
}

// DecodePeer implements raft.Transport.
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress {
	addr, _, _ := bytes.Cut(b, []byte{headerEnd})
	return t.NetworkTransport.DecodePeer(addr)
}

// checkHeader is an error for a request that is not for this node: of another cluster, whose
// members were given addresses that were this one's or that went on after this one was
// recovered; or for the server that had this address before.
func (t *Transport) checkHeader(command any) error {
	r, ok := command.(raft.WithRPCHeader)
	if !ok {
		return nil
	}
	header := r.GetRPCHeader()
	_, rest, _ := bytes.Cut(header.Addr, []byte{headerEnd})
	if len(rest) < len(model.ID{}) {
		return nil // a release that names neither
	}
	cluster, to := model.ID(rest[:len(model.ID{})]), string(rest[len(model.ID{}):])
	var err error
	own := t.Cluster()
	switch {
	case own.Differs(cluster):
		err = fmt.Errorf("%w: raft server %q at %s"+wrongCluster+"%s, this node of cluster %s",
			model.ErrOtherCluster, header.ID, t.DecodePeer(header.Addr), cluster, own)
	case to != t.nodeID:
		err = fmt.Errorf("raft server %q at %s"+wrongServer+"%q; it is %q", header.ID, t.DecodePeer(header.Addr), to, t.nodeID)
	default:
		if own.IsZero() && !cluster.IsZero() {
			t.called.Store(&Caller{string(header.ID), string(t.DecodePeer(header.Addr)), cluster, t.contact.now()})
		}
		return nil
	}
	t.refused.Warn(t.log, string(header.ID), "metastore: refused a raft request", "err", err)
	return err
}
