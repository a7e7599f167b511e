package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/queue/lease"
	"github.com/narad-mq/narad/internal/storage/deliveries"
)

// Successor returns the node to which a leader transfers leadership at shutdown: the first in-sync follower for which
// able returns true. It returns false if there is none.
func Successor(set *model.ReplicaSet, able func(node string) bool) (node string, ok bool) {
	for _, id := range Successors(set, 0) {
		if able(id) {
			return id, true
		}
	}
	return "", false
}

// Successors returns the in-sync followers: first those in the target replica set, in order from index from and
// wrapping around, then those that are leaving the set.
func Successors(set *model.ReplicaSet, from int) []string {
	ids := slices.Concat(set.Replicas[from:], set.Replicas[:from])
	for _, v := range set.InSync {
		if !slices.Contains(ids, v.Node) {
			ids = append(ids, v.Node)
		}
	}
	return slices.DeleteFunc(ids, func(id string) bool {
		_, in := model.VolumeOf(set.InSync, id)
		return !in || id == set.Leader
	})
}

// TransferLeadership transfers leadership to the in-sync follower on node to. The caller has paused the partition, and resumes it
// only if moved is false; the outcome of the proposal is known by then. leave also removes this node from InSync,
// because it is about to stop.
func (l *Leader) TransferLeadership(to string, queue *lease.State, leave bool) (moved bool, err error) {
	f, set, err := l.awaitSuccessor(to)
	if err == nil {
		if err = l.sendState(f, set, queue); err != nil && !errors.Is(err, errNoRaftContact) {
			l.invalidateTransfer()
		}
	}
	if err != nil {
		l.resume(f)
		return errors.Is(err, model.ErrNotOwner), err // another change may already have moved leadership
	}
	next := *set
	next.Leader = to
	l.mu.Lock()
	if leave {
		next = without(next, l.lead.Self, l.lead.MinInSync)
	}
	if l.lead.Set.Epoch == set.Epoch { // otherwise the set changed while the successor stored the queue state
		l.propose(&next)
	}
	for l.ended == nil && l.proposed != nil {
		l.stateChanged.Wait()
	}
	ended := l.ended
	l.mu.Unlock()
	switch {
	case errors.Is(ended, model.ErrNotOwner):
		return true, nil
	case ended == nil:
		l.resume(f)
		ended = fmt.Errorf("%w: the replica set of %s was changed concurrently", model.ErrConflict, l.key)
	}
	return false, ended
}

// Succeeded reports whether the metadata now names another leader.
func (l *Leader) Succeeded() bool {
	v, ok := l.n.opts.Metadata.Topic(l.key.Topic)
	return ok && v.ID == l.id && v.OwnerOf(l.key.Partition) != l.lead.Self.Node
}

var errLeaderDamaged = errors.New("the leader's log is damaged; transferring leadership to another replica, which then repairs this one")

// transferForDamage passes leadership on when the local log has a gap that f would inherit while still counting as in
// sync. It reports whether f should wait. Leadership only moves forward through the target replica set, so the search
// ends if all replicas have the same gap. A transfer is tried once per term, because the successor may be unable to
// lead.
func (l *Leader) transferForDamage(f *follower) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.transferring || l.lead.Undecided || l.ended != nil {
		return true
	}
	if l.triedDamageTransfer {
		return false
	}
	set := l.lead.Set
	for _, id := range set.Replicas[slices.Index(set.Replicas, set.Leader)+1:] {
		if v, ok := model.VolumeOf(set.InSync, id); ok && v != f.volume && id != set.Leader && !l.lacks(v) {
			if !l.lead.Enough() && l.lead.Committed < l.log.End() {
				next := *set
				next.Leader = id
				l.proposeFailover(next) // a transfer would wait for the open commit, which waits for f
				return true
			}
			l.triedDamageTransfer = true
			l.transferring = l.n.workers.Go(func() { l.handOver(l, id) })
			return l.transferring
		}
	}
	return false
}

// Resign returns the change by which a node gives up a partition that it leads but has not opened. The node stays in
// InSync until the new leader finds it unreachable, so leadership can return if the new leader is dead.
func Resign(v *model.TopicView, p int, to string) catalog.ReplicaChange {
	set := *v.SetOf(p)
	set.Leader = to
	return catalog.ReplicaChange{Topic: v.Name, ID: v.ID, Partition: p, Epoch: set.Epoch, Set: set}
}

// RequestRecheck returns a change that only increments the epoch, which makes the leader probe every follower again. An
// unverified replica proposes this instead of leaving InSync, because the other replicas may have lost more.
func RequestRecheck(v *model.TopicView, p int) catalog.ReplicaChange {
	return Resign(v, p, v.SetOf(p).Leader)
}

func without(s model.ReplicaSet, gone model.Volume, minInSync int) model.ReplicaSet {
	return s.WithInSync(slices.DeleteFunc(slices.Clone(s.InSync), func(v model.Volume) bool { return v == gone }), minInSync)
}

// Change submits replica set changes that no local Leader waits for. It retries until a Raft leader accepts them or ctx
// ends. A set that has changed in the meantime is left as it is.
func (n *Node) Change(ctx context.Context, list []catalog.ReplicaChange) error {
	for part := range slices.Chunk(list, catalog.ReplicaChangesMax) {
		err := n.opts.Metadata.ChangeReplicas(ctx, part)
		for err != nil && !errors.Is(err, model.ErrConflict) {
			if !clock.Sleep(ctx, n.opts.Clock, retryMin) {
				return err
			}
			err = n.opts.Metadata.ChangeReplicas(ctx, part)
		}
	}
	return nil
}

// awaitSuccessor waits until the follower on node to has the whole log and no request in flight. It then marks the
// follower busy, so that the link sends it nothing.
func (l *Leader) awaitSuccessor(to string) (*follower, *model.ReplicaSet, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.transferring = true
	for {
		v, ok := model.VolumeOf(l.lead.Set.InSync, to)
		f := l.follower(v)
		switch {
		case l.ended != nil:
			return nil, nil, l.ended
		case !ok || f == nil || f.lacks():
			return nil, nil, fmt.Errorf("%w: %s has no in-sync replica on %q", model.ErrConflict, l.key, to)
		case l.proposed == nil && !f.busy && f.placed && f.place.End == l.log.End() && l.lead.Committed == l.log.End():
			f.busy = true
			return f, l.lead.Set, nil
		case !f.placed || f.place.End < l.log.End():
			f.schedule() // scheduling a follower that has everything would spin
		}
		l.stateChanged.Wait()
	}
}

// How long and how often a transfer is retried while the successor has no contact with the Raft leader. After a short
// stall, a node regains contact within a few requests. The partition is paused meanwhile.
const (
	noRaftContactMax   = 200 * time.Millisecond
	noRaftContactPause = 20 * time.Millisecond
)

// errNoRaftContact means that the successor rejected the transfer and stored nothing.
var errNoRaftContact = errors.New("the successor has no contact with the Raft leader")

// sendState has the successor store the sidecar files and the queue state.
func (l *Leader) sendState(f *follower, set *model.ReplicaSet, queue *lease.State) error {
	l.mu.Lock()
	journal := f.journal
	l.mu.Unlock()
	files, part := l.filesInTime(journal)
	s := peer.AppendRequest{
		Topic: l.key.Topic, Partition: l.key.Partition, Incarnation: l.id, Epoch: set.Epoch, Volume: f.volume.Instance,
		At: f.place, Committed: l.log.End(), Files: append(f.changed(files), part...), Recovered: set.Recovered,
	}
	if queue != nil {
		room := handOverMax
		for _, file := range s.Files {
			room -= len(file.Data)
		}
		b, fits, err := transferState{Epoch: set.Epoch + 1, Queue: queue}.encode(journal == nil, room)
		if err != nil {
			return err
		}
		if fits {
			s.Files = append(s.Files, peer.Sidecar{Name: handOverFile, Data: b})
		} else {
			l.n.opts.Logger.Warn("too many leases to transfer; their messages are redelivered, as after a failover",
				"topic", l.key.Topic, "partition", l.key.Partition, "leases", len(queue.Leases), "bytes", len(b))
		}
	}
	answers, err := f.link.sendTransfer(s)
	for until := l.now().Add(noRaftContactMax); err == nil && answers[0].Status == peer.AppendIsolated && l.now().Before(until) && clock.Sleep(l.n.ctx, l.n.opts.Clock, noRaftContactPause); {
		answers, err = f.link.sendTransfer(s)
	}
	if err != nil || answers[0].Status == peer.AppendUnable {
		l.noteFailedTransfer(f.volume.Node)
	}
	switch {
	case err != nil:
		return err
	case answers[0].Status == peer.AppendIsolated:
		return fmt.Errorf("%w: %s to %q", errNoRaftContact, l.key, f.volume.Node)
	case answers[0].Status != peer.AppendDone:
		return fmt.Errorf("%w: %q did not accept leadership of %s", model.ErrConflict, f.volume.Node, l.key)
	}
	return nil
}

// sendTransfer sends the request of a leadership transfer, and reports its outcome to the transfer limiter.
func (k *link) sendTransfer(s peer.AppendRequest) ([]peer.AppendResponse, error) {
	sent := k.n.opts.Clock.Now()
	answers, err := k.call([]peer.AppendRequest{s})
	k.transfers.note(sent, k.n.opts.Clock.Now(), err == nil && answers[0].Status == peer.AppendDone)
	return answers, err
}

// filesInTime returns the sidecar files and the next part of the delivery state for a follower at journal, or nothing if
// reading takes longer than readMax. The partition is paused meanwhile.
func (l *Leader) filesInTime(journal *deliveries.Mark) (_, _ []peer.Sidecar) {
	var files, part []peer.Sidecar
	read := func() { // a failing disk must not prevent the transfer
		part, _, _ = l.nextPart(journal)
		files, _ = ReadSidecars(l.n.opts.FS, l.dir)
	}
	if !clock.Within(l.n.opts.Clock, readMax, read) {
		return nil, nil
	}
	return files, part
}

// invalidateTransfer increments the epoch, so that the successor never uses queue state that it may have stored; this
// node continues with that queue. It waits for the change, which makes clients wait instead of being rejected.
func (l *Leader) invalidateTransfer() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lead.Undecided = true
	l.reconcile()
	for l.ended == nil && l.lead.Undecided {
		l.stateChanged.Wait()
	}
}

// resume continues leading after a failed transfer, and delays the next attempt.
func (l *Leader) resume(f *follower) {
	if f != nil {
		l.mu.Lock()
		f.busy, f.placed, f.sums = false, false, nil
		f.schedule()
		l.mu.Unlock()
	}
	l.n.workers.Go(func() {
		clock.Sleep(l.n.ctx, l.n.opts.Clock, retryMax)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.transferring = false
		l.reconcile()
	})
}
