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

// ProbeOptions is a node that is about to open its metastore.
type ProbeOptions struct {
	Self       Self
	Peers      []config.Peer // as configured; none = a node of its own
	Initial    []string      // ids that may start the cluster; none = every peer
	EntryTypes int           // newest Raft entry type this node applies

	Former func() ([]model.ID, error) // what this node's cluster was before it was recovered; asked where peers are of another

	Client interface {
		Joiner
		Introducer
	}
	Clock  clock.Clock
	Logger *slog.Logger
}

// Probe decides whether a node opens its metastore join-only. One that may not start a
// cluster does, always. An initial member with an empty volume does when any peer answers
// for a configured cluster. A peer that is silent now is asked again by the running node,
// which takes part in no election before every initial member has answered.
//
// A node that has metadata is refused where its peers are of another cluster: checkCluster.
//
// It takes up to 2 s. The error is the context's, or why this node must not start.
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
		o.Logger.Info("cluster join: a peer answers for a cluster; this node joins it", "via", c.configured)
	}
	return c.configured != "", ctx.Err()
}

// request is the join of this node.
func (s *Self) request(empty bool, entryTypes int) peer.JoinRequest {
	return peer.JoinRequest{
		ID: s.ID, RaftAddr: s.RaftAddr, Empty: empty, EntryTypes: entryTypes, APIAddr: s.APIAddr, Identity: s.Identity,
	}
}

// survey is what the peers of a list say at one time.
type survey struct {
	configured string          // address of one that answers for a cluster; "" = none does
	holds      map[string]bool // ids of those that have metadata of this cluster
	empty      map[string]bool // ids of those that hold nothing: there is no cluster they know of
	refusal    error           // another process runs under the node's id, or a peer is of another cluster
}

// askPeers asks every peer at once.
func (w *joinClient) askPeers(ctx context.Context, req peer.JoinRequest, peers []config.Peer) survey {
	answers := make([]peer.JoinAnswer, len(peers)) // no answer has status 0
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
