package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/noderpc"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// Peers sends requests to other nodes.
type Peers interface {
	Joiner
	StatusClient
	// Register sends a heartbeat to the leader at an API address.
	Register(ctx context.Context, addr string, r peer.MemberReport) error
	// Change forwards a metadata change to the leader at an API address.
	Change(ctx context.Context, addr string, op noderpc.Op, ch peer.Change) (peer.Answer, error)
	// CatchUp returns nil once the node at an API address and this node have caught up with each other's metadata.
	CatchUp(ctx context.Context, addr string) error
}

// StatusClient asks the node at an API address for its identity.
type StatusClient interface {
	NodeStatus(ctx context.Context, addr string) (peer.NodeStatus, error)
}

// CheckVacant returns an error if another process with the node id responds at an address. A copy of a data directory
// has the id and instance of the original, and a node that was given another's id has a different instance, so
// processes are told apart by the random id that each generates at startup. The address may be the one that the
// calling process is configured with. No response counts as no process, because a node that has moved leaves nothing
// at its old address.
func CheckVacant(ctx context.Context, nodes StatusClient, id, addr, own string, who peer.Identity) error {
	s, err := nodes.NodeStatus(ctx, addr)
	if err != nil || s.Node != id {
		return nil
	}
	return checkProcess(id, addr, own, peer.Identity{Instance: s.Instance, Process: s.Process}, who)
}

// checkCluster returns an error if the data directory belongs to a different cluster than the peers do: either a
// peer's cluster was recovered without this node, or most peers belong to another cluster.
//
// A single foreign peer, such as a former member or a node that was given a peer's address, does not prevent the
// start; it gets nothing from this node either. Neither do any number of members of this cluster as it was before a
// recovery, because they have the older history. A peer that is unreachable, is starting or has no metadata gives no
// evidence.
func checkCluster(ctx context.Context, o ProbeOptions) error {
	self, own := o.Self, o.Self.Identity.Cluster
	if own.IsZero() {
		return nil
	}
	answers := make([]peer.NodeStatus, len(o.Peers))
	others, differ := 0, 0
	var asked sync.WaitGroup
	for i, p := range o.Peers {
		if p.ID != self.ID {
			others++
			asked.Go(func() { answers[i], _ = o.Client.NodeStatus(ctx, p.APIAddr) })
		}
	}
	asked.Wait()
	if !slices.ContainsFunc(answers, func(s peer.NodeStatus) bool { return s.Cluster.Differs(own) }) {
		return nil
	}
	former, err := o.Former()
	if err != nil {
		return err
	}
	for i, p := range o.Peers {
		theirs := answers[i].Cluster
		if !theirs.Differs(own) || slices.Contains(former, theirs) {
			continue
		}
		differ++
		if slices.Contains(answers[i].FormerClusters, own) || 2*differ > others {
			return fmt.Errorf("%w: the data directory of node %q belongs to cluster %s, but its peer %q at %s belongs to cluster %s: "+
				"start the node with the peers of its own cluster, or with another data directory",
				model.ErrOtherCluster, self.ID, own, p.ID, p.APIAddr, theirs)
		}
	}
	return nil
}

// checkProcess returns an error if the process running at addr differs from the one that is asking from own.
func checkProcess(id, addr, own string, runs, asks peer.Identity) error {
	if !runs.Process.Differs(asks.Process) {
		return nil
	}
	how := "with a data directory of its own"
	if runs.Instance == asks.Instance {
		how = "with a copy of the same data directory"
	}
	if addr == own {
		how += " and the same advertised address"
	}
	return fmt.Errorf("%w: %q is running at %s (instance %s), and a second process is at %s (instance %s), %s: "+
		"stop one of them, or give the second another node id and an empty data directory",
		model.ErrMemberRuns, id, addr, runs.Instance, own, asks.Instance, how)
}

// checkNotSelf returns an error for another process that uses this node's id.
func (m *Membership) checkNotSelf(id, addr string, who peer.Identity) error {
	if id != m.self.ID {
		return nil
	}
	return checkProcess(id, m.self.APIAddr, addr, m.self.Identity, who)
}

// checkSingleProcess is CheckVacant for the known address of a member, or of a Raft server that has no record yet.
// The last process that passed is remembered, so a node is checked once after each start and once by each new leader.
func (m *Membership) checkSingleProcess(ctx context.Context, id, addr string, who peer.Identity) error {
	if m.record(id) == nil && find(m.store.Servers(), id) == nil {
		return nil
	}
	known := m.apiAddr(id)
	if last, ok := m.verifiedProcess.Load(id); known == "" || who.Process.IsZero() || ok && last == who.Process && known == addr {
		return nil
	}
	s, err := m.nodes.NodeStatus(ctx, known)
	if err == nil && s.Node == id && !errors.Is(m.checkVolume(id, s.Instance), model.ErrVolumeReplaced) { // otherwise its removed predecessor responded
		if err := checkProcess(id, known, addr, peer.Identity{Instance: s.Instance, Process: s.Process}, who); err != nil {
			return err
		}
	}
	m.verifiedProcess.Store(id, who.Process)
	return nil
}

// checkVolume rejects a data directory that was removed, even after its id has rejoined with another one (MEM-5). It
// returns model.ErrMemberRemoved, or model.ErrVolumeReplaced if the replacement is in the Raft configuration.
func (m *Membership) checkVolume(id string, instance model.ID) error {
	if r := m.record(id); r != nil && r.Instance == instance {
		return nil // includes a cluster that was recovered from this volume
	}
	if removed, err := m.store.VolumeRemoved(instance); err != nil || !removed {
		return err
	}
	tombstone, err := m.store.Removed(id)
	switch {
	case err != nil:
		return err
	case !tombstone && find(m.store.Servers(), id) != nil:
		return fmt.Errorf("%w (node %q, instance %s): it exits once it has forwarded the messages it accepted; do not start it again", model.ErrVolumeReplaced, id, instance)
	}
	return fmt.Errorf("%w: %q cannot register with the data directory that was removed", model.ErrMemberRemoved, id)
}

// refusalOf converts a 409 response to a join into an error.
func refusalOf(a peer.JoinAnswer) error {
	return &peer.StatusError{Status: a.Status, Code: a.Code, Text: a.Reason}
}

// fatal reports whether the leader's response means that this process must exit, because continuing would harm the
// other process that has the same id.
func fatal(err error) bool { return errors.Is(err, model.ErrMemberRuns) }
