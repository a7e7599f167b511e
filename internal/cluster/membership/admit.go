package membership

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/metastore"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// The admission values of a 200 response to a join. A leader of release 3.0 responds with "joined" and has added the
// joiner as a voter.
const (
	admissionStaged   = "staged"   // added as a non-voter, or made one
	admissionDeferred = "deferred" // not promoted yet; the response gives the reason
	admissionPromoted = "promoted" // promoted to voter by this request
	admissionVoter    = "voter"    // already a voter
)

// Join handles a node's request to join the cluster. The response status is one of:
//
//	200  admitted; Admission says how
//	400  the request is malformed, or its Raft address belongs to another server
//	409  the id was decommissioned and its volume is not empty, the release is older than the cluster's,
//	     the data directory belongs to another cluster, or another process already runs under the id
//	412  this node has no cluster state
//	421  this node is not the leader
//	503  the change could not be committed, or this node has lost its metadata
func (m *Membership) Join(ctx context.Context, r peer.JoinRequest) peer.JoinAnswer {
	// This check comes first: a removed volume must learn of its removal, whichever process now runs under its id.
	// The leader tells it, or the node that has taken over the id.
	if same, _ := m.store.SameCluster(r.Cluster); same && (r.ID == m.self.ID || m.store.Writable() == nil) {
		if a, refused := refuseVolume(r.ID, m.checkVolume(r.ID, r.Instance)); refused {
			return a
		}
	}
	if err := m.checkNotSelf(r.ID, r.APIAddr, r.Identity); err != nil {
		return peer.JoinAnswer{Status: http.StatusConflict, Code: codeMemberRuns, Reason: err.Error()}
	}
	if why := m.malformed(r); why != "" {
		return peer.JoinAnswer{Status: http.StatusBadRequest, Reason: why}
	}
	switch same, err := m.store.SameCluster(r.Cluster); {
	case err != nil || m.self.Topics && m.store.NotBootstrapped():
		return peer.JoinAnswer{Status: http.StatusServiceUnavailable, Reason: model.ErrUnavailable.Error()}
	case m.store.NotBootstrapped():
		return peer.JoinAnswer{Status: http.StatusPreconditionFailed, Reason: "this node has no cluster state"}
	case !same:
		return peer.JoinAnswer{Status: http.StatusConflict, Code: codeOtherCluster, Reason: fmt.Sprintf(
			"%v: the data directory of node %q belongs to cluster %s, but this is cluster %s; start the node with the peers of its own cluster, or with another data directory",
			model.ErrOtherCluster, r.ID, r.Cluster, m.store.Cluster())}
	case m.store.Writable() != nil:
		return m.redirect()
	}
	if err := m.checkSingleProcess(ctx, r.ID, r.APIAddr, r.Identity); err != nil {
		return peer.JoinAnswer{Status: http.StatusConflict, Code: codeMemberRuns, Reason: err.Error()}
	}
	var a peer.JoinAnswer
	err := m.withConfigLock(ctx, func() (err error) {
		a, err = m.admit(ctx, r)
		return err
	})
	switch {
	case errors.Is(err, model.ErrOlderRelease): // the store has logged it
		return peer.JoinAnswer{Status: http.StatusConflict, Code: codeOlderRelease, Reason: err.Error()}
	case errors.Is(err, metastore.ErrNotLeader):
		return m.redirect()
	case err != nil:
		m.log.Error("join cluster: admission failed", "id", r.ID, "raft_addr", r.RaftAddr, "err", err)
		return peer.JoinAnswer{Status: http.StatusServiceUnavailable, Reason: model.ErrUnavailable.Error()}
	case a.Admission == admissionDeferred:
		m.log.Debug("join cluster: promotion deferred", "id", r.ID, "reason", a.Reason)
	}
	return a
}

// malformed returns what is wrong with the request itself, or "" if nothing is.
func (m *Membership) malformed(r peer.JoinRequest) string {
	switch {
	case r.ID == "" || len(r.ID) > idBytesMax:
		return fmt.Sprintf("node id of %d bytes, want 1 to %d", len(r.ID), idBytesMax)
	case !peer.Dialable(r.RaftAddr):
		return fmt.Sprintf("raft address %q of node %q cannot be dialled", r.RaftAddr, r.ID)
	case r.ID == m.self.ID:
		return fmt.Sprintf("%q is the id of the node that was asked", r.ID)
	}
	return ""
}

// redirect returns the 421 response of a cluster member that is not the leader.
func (m *Membership) redirect() peer.JoinAnswer {
	id, addr := m.Hint()
	return peer.JoinAnswer{Status: http.StatusMisdirectedRequest, LeaderID: id, LeaderAddr: addr}
}

// refuseVolume converts an error of checkVolume into the response to the joiner, if the error is a rejection.
func refuseVolume(id string, err error) (a peer.JoinAnswer, refused bool) {
	if errors.Is(err, model.ErrVolumeReplaced) {
		return peer.JoinAnswer{Status: http.StatusConflict, Code: codeReplaced, Reason: err.Error()}, true
	}
	return refuseRemoved(id), errors.Is(err, model.ErrMemberRemoved)
}

func refuseRemoved(id string) peer.JoinAnswer {
	return peer.JoinAnswer{Status: http.StatusConflict, Code: codeRemoved, Reason: fmt.Sprintf(
		"node %q was decommissioned and removed; it can rejoin with an empty data directory", id)}
}

func admitted(admission, reason string) peer.JoinAnswer {
	return peer.JoinAnswer{Status: http.StatusOK, Admission: admission, Reason: reason}
}

// admit is the leader's part of Join. It runs under withConfigLock.
func (m *Membership) admit(ctx context.Context, r peer.JoinRequest) (peer.JoinAnswer, error) {
	if err := m.checkVolume(r.ID, r.Instance); err != nil { // the volume may have been removed since Join checked it
		if a, refused := refuseVolume(r.ID, err); refused {
			return a, nil
		}
		return peer.JoinAnswer{}, err
	}
	removed, err := m.store.Removed(r.ID)
	if err != nil {
		return peer.JoinAnswer{}, err
	}
	servers := m.store.Servers()
	server := find(servers, r.ID)
	record := m.record(r.ID)
	switch {
	case removed && (!r.Empty || !r.Cluster.IsZero()): // a directory that knows its cluster has only lost its metadata
		return refuseRemoved(r.ID), nil
	case server == nil && !removed && record != nil && record.Draining:
		// The member is out of the Raft configuration and its tombstone is about to be written. Admitting it now
		// would undo the decommission. Raft no longer sends it anything, so this response tells it of its removal.
		return peer.JoinAnswer{Status: http.StatusConflict, Code: codeRemoved, Reason: fmt.Sprintf("node %q is being decommissioned", r.ID)}, nil
	}
	for _, s := range servers {
		if s.Addr != r.RaftAddr || s.ID == r.ID {
			continue
		}
		if m.inTouch(s.ID) || m.store.RespondsAt(r.ID, r.RaftAddr) != nil {
			return peer.JoinAnswer{Status: http.StatusBadRequest, Reason: fmt.Sprintf(
				"raft address %q of node %q is already used by node %q", r.RaftAddr, r.ID, s.ID)}, nil
		}
		m.log.Warn("join cluster: another node now uses a raft server's address; that server has no address until it rejoins", "id", s.ID, "addr", s.Addr, "now_of", r.ID)
		if err := m.store.Displace(ctx, s); err != nil {
			return peer.JoinAnswer{}, err
		}
	}
	if removed {
		if err := m.readmit(ctx, r); err != nil {
			return peer.JoinAnswer{}, err
		}
	}
	switch {
	case server == nil:
		return admitted(admissionStaged, ""), m.store.AddNonvoter(ctx, r.ID, r.RaftAddr, r.EntryTypes)
	case server.Voter:
		return admitted(admissionVoter, ""), m.updateAddress(ctx, r, *server)
	}
	return m.promote(ctx, r, *server, record)
}

// readmit lifts a tombstone, because an empty data directory means a deliberate re-add. The tombstone stays if the
// joiner's release would be rejected anyway.
func (m *Membership) readmit(ctx context.Context, r peer.JoinRequest) error {
	if err := m.store.CheckJoiner(r.ID, r.EntryTypes); err != nil {
		return err
	}
	err := m.store.Propose(ctx, catalog.ReadmitMember{ID: r.ID})
	if err != nil {
		m.log.Error("join cluster: readmit member", "id", r.ID, "err", err)
		return err
	}
	m.log.Info("join cluster: a decommissioned id is rejoining with an empty data directory", "id", r.ID)
	return nil
}

// updateAddress changes the address of a server in the configuration, and nothing else about it.
func (m *Membership) updateAddress(ctx context.Context, r peer.JoinRequest, s metastore.Server) error {
	if s.Addr == r.RaftAddr {
		return nil
	}
	m.log.Info("join cluster: raft server address changed", "id", r.ID, "from", s.Addr, "to", r.RaftAddr)
	return m.store.AddNonvoter(ctx, r.ID, r.RaftAddr, r.EntryTypes) // a voter keeps its vote
}

// promote makes a non-voter a voter, or responds with the reason for deferring that.
func (m *Membership) promote(ctx context.Context, r peer.JoinRequest, s metastore.Server, record *model.Member) (peer.JoinAnswer, error) {
	switch {
	case s.Addr != r.RaftAddr:
		return admitted(admissionDeferred, "its raft address has just changed"), m.updateAddress(ctx, r, s)
	case r.Empty:
		return admitted(admissionDeferred, "its data directory is empty"), nil
	}
	c := candidate{led: m.store.LedFor(), ledMin: m.pace.led, failing: m.store.HeartbeatFailing(r.ID), record: record}
	if why := c.deferral(); why != "" {
		return admitted(admissionDeferred, why), nil
	}
	if _, ok := m.awaitAnswers(ctx, func(answered answeredFunc) bool { return answered(s) }); !ok {
		// The server was just staged, moved or lost, so its heartbeats have not failed yet.
		return admitted(admissionDeferred, "it does not respond to the leader's heartbeats"), nil
	}
	if err := m.store.AddVoter(ctx, r.ID, r.RaftAddr); err != nil {
		return peer.JoinAnswer{}, err
	}
	m.log.Info("join cluster: raft non-voter promoted", "id", r.ID)
	return admitted(admissionPromoted, ""), nil
}

// answeredFunc reports whether a server has responded to a heartbeat.
type answeredFunc func(metastore.Server) bool

// awaitAnswers waits briefly for responses to heartbeats sent from now on, and returns which servers responded.
// Earlier responses do not count. A change of voters takes effect at once, committed or not, so a change that relies
// on a voter that has just gone leaves the cluster without a leader until that voter returns.
func (m *Membership) awaitAnswers(ctx context.Context, enough func(answered answeredFunc) bool) (answered answeredFunc, ok bool) {
	since := m.clock.Now()
	answered = func(s metastore.Server) bool { return m.store.Responded(s, since) }
	timer := m.clock.NewTimer(answerPoll)
	defer timer.Stop()
	for !enough(answered) {
		if m.clock.Now().Sub(since) >= answerWait {
			return answered, false
		}
		timer.Reset(answerPoll)
		select {
		case <-timer.C():
		case <-ctx.Done():
			return answered, false
		}
	}
	return answered, true
}
