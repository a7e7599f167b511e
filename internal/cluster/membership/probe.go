package membership

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/config"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// ProbeOptions describes a node that is about to open its metastore.
type ProbeOptions struct {
	Self       Self
	Peers      []config.Peer // as configured; empty for a standalone node
	Initial    []string      // ids that may bootstrap the cluster; empty means every peer
	EntryTypes int           // newest Raft entry type this node applies

	Former func() ([]model.ID, error) // the cluster's ids before recoveries; called if a peer has a different id

	Client interface {
		Joiner
		StatusClient
	}
	Clock  clock.Clock
	Logger *slog.Logger
}

// Probe decides whether a node opens its metastore in join-only mode. A node that may not bootstrap a cluster always
// does. An initial member with an empty volume does if any peer responds as a member of an existing cluster. Peers
// that are unreachable now are asked again by the running node, which takes part in no election until every initial
// member has responded.
//
// A node that has metadata is rejected if its peers belong to another cluster; see checkCluster.
//
// Probe takes up to 2 s. The error is the context's, or the reason why this node must not start.
func Probe(ctx context.Context, o ProbeOptions) (join bool, err error) {
	if !o.Self.Empty {
		if err := checkCluster(ctx, o); err != nil {
			return false, err
		}
	}
	cluster := config.Cluster{NodeID: o.Self.ID, Peers: o.Peers, InitialMembers: o.Initial}
	if !cluster.MayBootstrap() {
		return true, nil
	}
	if !o.Self.Empty || len(o.Peers) == 0 {
		return false, nil
	}
	w := newJoinClient(o.Client, o.Self, o.Logger, o.Clock)
	c := w.askPeers(ctx, o.Self.request(true, o.EntryTypes), o.Peers)
	switch {
	case c.refusal != nil:
		return false, c.refusal
	case c.configured != "":
		o.Logger.Info("cluster join: a peer belongs to an existing cluster; joining it", "via", c.configured)
	}
	return c.configured != "", ctx.Err()
}

// request builds this node's join request.
func (s *Self) request(empty bool, entryTypes int) peer.JoinRequest {
	return peer.JoinRequest{
		ID: s.ID, RaftAddr: s.RaftAddr, Empty: empty, EntryTypes: entryTypes, APIAddr: s.APIAddr, Identity: s.Identity,
	}
}

// survey summarizes the peers' responses to one round of join requests.
type survey struct {
	configured string          // address of a peer that belongs to a cluster; "" if none does
	holds      map[string]bool // ids of the peers that have this cluster's metadata
	empty      map[string]bool // ids of the peers that have no cluster state
	refusal    error           // another process runs under this node's id, or a peer is of another cluster
}

// askPeers sends a join request to every peer concurrently.
func (w *joinClient) askPeers(ctx context.Context, req peer.JoinRequest, peers []config.Peer) survey {
	answers := make([]peer.JoinAnswer, len(peers)) // status 0 means no response
	var asked sync.WaitGroup
	for i, p := range peers {
		if p.ID != w.self.ID {
			asked.Go(func() { answers[i], _ = w.ask(ctx, p.APIAddr, req) })
		}
	}
	asked.Wait()
	c := survey{holds: map[string]bool{}, empty: map[string]bool{}}
	for i, a := range answers {
		switch a.Status {
		case http.StatusPreconditionFailed:
			c.empty[peers[i].ID] = true
		case http.StatusOK, http.StatusMisdirectedRequest:
			c.configured, c.holds[peers[i].ID] = peers[i].APIAddr, true
		case http.StatusConflict:
			err := refusalOf(a)
			if c.refusal == nil && (fatal(err) || errors.Is(err, model.ErrOtherCluster)) {
				c.refusal = err
			}
			if !errors.Is(err, model.ErrOtherCluster) {
				c.configured, c.holds[peers[i].ID] = peers[i].APIAddr, true
			}
		}
	}
	return c
}
