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

// Peers asks other nodes.
type Peers interface {
	Joiner
	Introducer
	// Register is a heartbeat to the leader at an API address.
	Register(ctx context.Context, addr string, r peer.MemberReport) error
	// Change has the leader at an API address make a change of metadata.
	Change(ctx context.Context, addr string, op noderpc.Op, ch peer.Change) (peer.Answer, error)
	// CatchUp returns nil once the node at an API address shows what this one does.
	CatchUp(ctx context.Context, addr string) error
}

// Introducer asks the node at an API address who it is.
type Introducer interface {
	NodeStatus(ctx context.Context, addr string) (peer.NodeStatus, error)
}

// CheckVacant is nil unless another process of the node id answers at an address. A copy of a
// data directory has the id and the instance of the original, and a node that was given
// another's id has neither: what tells two processes apart is what each made up when it
// started. The address may be the asking process's own, as far as its configuration knows.
// Silence is no process, for a node that moved leaves nobody behind.
func CheckVacant(ctx context.Context, nodes Introducer, id, addr, own string, who peer.Identity) error {
	s, err := nodes.NodeStatus(ctx, addr)
	if err != nil || s.Node != id {
		return nil
	}
	return checkProcess(id, addr, own, peer.Identity{Instance: s.Instance, Process: s.Process}, who)
}

// checkCluster is an error where a data directory is not of the cluster that the peers are of: the
// cluster of one was recovered without it, or most are of another. A single stranger, as a former
// member or a node that was given a peer's address, is no reason to stay down: it gets nothing from
// this node either. Nor are members of what this cluster was before its recovery, however many: they
// have the older history. One that is silent, starts, or has no metadata says nothing.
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
			return fmt.Errorf("%w: the data directory of node %q is of cluster %s, and its peer %q at %s is of cluster %s: "+
				"start the node with the peers of its own cluster, or with another data directory",
				model.ErrOtherCluster, self.ID, own, p.ID, p.APIAddr, theirs)
		}
	}
	return nil
}

// checkProcess is nil unless the process that runs at an address is another than the one that
// asks from its own.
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
	return fmt.Errorf("%w: %q answers at %s (instance %s), and the process at %s (instance %s) is a second one, %s: "+
		"stop one of them, or give the second another node id and an empty data directory",
		model.ErrMemberRuns, id, addr, runs.Instance, own, asks.Instance, how)
}

// isSelf is an error for another process that goes by this node's own id.
func (m *Membership) isSelf(id, addr string, who peer.Identity) error {
	if id != m.self.ID {
		return nil
	}
	return checkProcess(id, m.self.APIAddr, addr, m.self.Identity, who)
}

// vacant is CheckVacant of where a member answers, or a Raft server that has no record yet. The process
// that passed it last is not asked about again: a node is, once after each start, and of a new leader.
func (m *Membership) vacant(ctx context.Context, id, addr string, who peer.Identity) error {
	if m.record(id) == nil && find(m.store.Servers(), id) == nil {
		return nil
	}
	known := m.apiAddr(id)
	if last, ok := m.passed.Load(id); known == "" || who.Process.IsZero() || ok && last == who.Process && known == addr {
		return nil
	}
	s, err := m.nodes.NodeStatus(ctx, known)
	if err == nil && s.Node == id && !errors.Is(m.checkVolume(id, s.Instance), model.ErrVolumeReplaced) { // else its removed predecessor answers there
		if err := checkProcess(id, known, addr, peer.Identity{Instance: s.Instance, Process: s.Process}, who); err != nil {
			return err
		}
	}
	m.passed.Store(id, who.Process)
	return nil
}

// checkVolume refuses a data directory that was removed, also once its id has come back with another (MEM-5): with
// model.ErrMemberRemoved, or ErrVolumeReplaced where that other is in Raft.
func (m *Membership) checkVolume(id string, instance model.ID) error {
	if r := m.record(id); r != nil && r.Instance == instance {
		return nil // also where the cluster was recovered from it
	}
	if removed, err := m.store.VolumeRemoved(instance); err != nil || !removed {
		return err
	}
	tombstone, err := m.store.Removed(id)
	switch {
	case err != nil:
		return err
	case !tombstone && find(m.store.Servers(), id) != nil:
		return fmt.Errorf("%w (node %q, instance %s): it ends once it has handed on what it accepted; do not start it again", model.ErrVolumeReplaced, id, instance)
	}
	return fmt.Errorf("%w: %q cannot register with the data directory that was removed", model.ErrMemberRemoved, id)
}

// refusalOf is a 409 to a join as an error.
func refusalOf(a peer.JoinAnswer) error {
	return &peer.StatusError{Status: a.Status, Code: a.Code, Text: a.Reason}
}

// fatal reports whether the leader's word means that this process must end: going on would
// harm the process that it is taken for.
func fatal(err error) bool { return errors.Is(err, model.ErrMemberRuns) }
