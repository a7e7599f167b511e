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

// errNoVote is the response to a leadership transfer from a node that may not vote yet.
var errNoVote = errors.New("this node started with an empty data directory and has not caught up yet")

// AllowVotes lets this node vote and stand for election. Until then, it denies every vote.
func (t *Transport) AllowVotes() { t.mayVote.Store(true) }

// WithholdVotes makes this node deny votes for d after it starts, except in a leadership transfer.
// The previous process may have just responded to a leader, and Raft would have denied votes for
// that long. Call it before Start.
func (t *Transport) WithholdVotes(d time.Duration) { t.withheld = d }

// MayVote reports whether this node may vote.
func (t *Transport) MayVote() bool { return t.mayVote.Load() }

// Cluster returns this node's cluster id, or zero while the node may not vote. A replica that is
// still being rebuilt holds old state, which may include an id from before a recovery.
func (t *Transport) Cluster() model.ID {
	if !t.mayVote.Load() {
		return model.ID{}
	}
	return t.cluster()
}

// Caller is a cluster member that sent this node a request before this node belonged to a cluster.
type Caller struct {
	ID, Addr string
	Cluster  model.ID
	at       int64 // since contact.start
}

// LastCaller returns the last Caller, or nil if there was none, and the time since that request or
// since the start.
func (t *Transport) LastCaller() (by *Caller, ago time.Duration) {
	if by = t.called.Load(); by != nil {
		return by, time.Duration(t.contact.now() - by.at)
	}
	return nil, time.Duration(t.contact.now())
}

// intercept responds to requests that must not reach Raft, and reports whether it did. These are
// requests for another cluster or server, the identity check of Confirm, and election requests
// while this node may not vote.
func (t *Transport) intercept(rpc raft.RPC) bool {
	if err := t.checkHeader(rpc.Command); err != nil {
		if rpc.Reader == nil {
			rpc.Respond(nil, err)
			return true
		}
		t.wg.Go(func() { // reading a snapshot is slow and must not block other requests
			_, _ = io.Copy(io.Discard, rpc.Reader) // other requests follow it in the stream
			rpc.Respond(nil, err)
		})
		return true
	}
	if r, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && r.Term == 0 {
		rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: r.RPCHeader}, nil) // the caller reached the right server; see Confirm
		return true
	}
	if t.mayVote.Load() && (t.contact.now() >= int64(t.withheld) || isLeadershipTransfer(rpc.Command)) {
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

// isLeadershipTransfer reports whether a request is part of an election that the leader asked for.
func isLeadershipTransfer(command any) bool {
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

// StandForElection starts an election immediately by sending this node a TimeoutNow, as in a
// leadership transfer. The node must be the only server.
func (t *Transport) StandForElection() error {
	defer t.CloseStreams() // nothing else will use the connection to itself
	return t.TimeoutNow(raft.ServerID(t.nodeID), t.stream.loopback(), &raft.TimeoutNowRequest{RPCHeader: t.header()}, &raft.TimeoutNowResponse{})
}

// header returns the header that Raft would put on a request from this node.
func (t *Transport) header() raft.RPCHeader {
	id := raft.ServerID(t.nodeID)
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: t.EncodePeer(id, t.LocalAddr())}
}

// Confirm checks that the server at addr has the given id. It sends an append with term 0, which no
// leader uses.
func (t *Transport) Confirm(id, addr string) error {
	question := &raft.AppendEntriesRequest{RPCHeader: t.header()}
	question.Addr = addressed(question.RPCHeader, raft.ServerID(id))
	target := raft.ServerAddress(verbatim + addr)
	return t.call(target, func() error {
		return t.NetworkTransport.AppendEntries(raft.ServerID(id), target, question, &raft.AppendEntriesResponse{})
	})
}

// headerEnd terminates the sender's address in the header of every Raft request. It is followed by
// the sender's cluster id (zero while unknown) and the id of the target server. Addresses never
// contain this byte.
const headerEnd = 0

// EncodePeer implements raft.Transport.
func (t *Transport) EncodePeer(id raft.ServerID, addr raft.ServerAddress) []byte {
	cluster := t.Cluster()
	return append(append(t.NetworkTransport.EncodePeer(id, addr), headerEnd), cluster[:]...)
}

// addressed returns the header's address field with the target's id appended. It copies the field,
// because Raft sends one request to many servers.
func addressed(h raft.RPCHeader, to raft.ServerID) []byte {
	return append(slices.Clip(h.Addr), to...)
}

// DecodePeer implements raft.Transport.
func (t *Transport) DecodePeer(b []byte) raft.ServerAddress {
	addr, _, _ := bytes.Cut(b, []byte{headerEnd})
	return t.NetworkTransport.DecodePeer(addr)
}

// checkHeader returns an error for a request that is not meant for this node. The request may be
// for the server that had this address before, or it may come from another cluster: one whose
// members got this cluster's former addresses, or one that kept running after this cluster was
// recovered.
func (t *Transport) checkHeader(command any) error {
	r, ok := command.(raft.WithRPCHeader)
	if !ok {
		return nil
	}
	header := r.GetRPCHeader()
	_, rest, _ := bytes.Cut(header.Addr, []byte{headerEnd})
	if len(rest) < len(model.ID{}) {
		return nil // an older release, which sends neither id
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
	t.refused.Warn(t.log, string(header.ID), "metastore: rejected a raft request", "err", err)
	return err
}
