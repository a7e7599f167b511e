package replica

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
)

// A node with a failing disk still responds to the Raft leader, so no failover starts. The node must give up its
// partitions itself (RS-7b).

const (
	// hungAfter is how long a call to the local disk, or opening a partition, may take.
	hungAfter = 10 * time.Second
	// openDoublingsMax is how often the open timeout doubles for a partition that was given up unopened. If every
	// replica is slow to open, one of them must eventually keep the partition.
	openDoublingsMax = 6
	// openCooldownFactor is how long this node declines such a partition, as a multiple of the open timeout. From the
	// second time on, the node counts as stuck during that cooldown (RS-13a).
	openCooldownFactor = 4
	// commitFailureCooldown gives the successor time to commit something, which removes a replica that cannot store it
	// from InSync.
	commitFailureCooldown = 10 * time.Second
)

// diskMonitor tracks disk failures of the partitions that this node leads.
type diskMonitor struct {
	mu           sync.Mutex                       // guards what follows; taken after a leader's
	leaders      map[*Leader]struct{}             // leaders that have not ended
	watching     bool                             // watchDisk is running
	declineUntil map[model.PartitionKey]time.Time // until when this node declines to lead each partition
}

// commitFailure records that the leader's disk failed the last commit.
type commitFailure struct {
	at     time.Time
	offers int // leadership transfers tried since the last successful commit
}

// abandon ends a commit that Ready started and that failed locally. If the disk caused the failure, the leader tries a
// leadership transfer, which unlike a failover keeps the leases.
func (l *Leader) abandon(err error) {
	if errors.Is(err, model.ErrInvalid) || errors.Is(err, model.ErrLogClosed) {
		return
	}
	l.n.decline(l.key, commitFailureCooldown)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.commitFailure.at = l.now()
	l.retractEarly()
	l.reconcile()
}

// offerLeadership starts a leadership transfer while the disk fails commits. It tries the followers in rotation,
// starting after this node in the target replica set, because their disks may be full too. Caller holds mu.
func (l *Leader) offerLeadership() {
	if l.commitFailure.at.IsZero() || l.transferring || l.now().Sub(l.commitFailure.at) >= commitFailureCooldown {
		return
	}
	set := l.lead.Set
	able := slices.DeleteFunc(Successors(set, slices.Index(set.Replicas, set.Leader)+1), func(id string) bool {
		v, _ := model.VolumeOf(set.InSync, id)
		return l.timedOut(v)
	})
	if len(able) == 0 {
		return
	}
	to := able[l.commitFailure.offers%len(able)]
	l.commitFailure.offers++
	l.n.warn.Warn(l.n.opts.Logger, "refused "+l.key.String(), "commits are failing on this disk; transferring leadership to another replica",
		"topic", l.key.Topic, "partition", l.key.Partition, "to", to)
	l.transferring = l.n.workers.Go(func() { l.handOver(l, to) })
}

// DiskFailing reports whether the local disk recently failed to commit to a partition or to open it. The node declines
// leadership meanwhile. A disk may manage a transfer but no commit, and leadership would then bounce back and forth.
func (n *Node) DiskFailing(key model.PartitionKey) bool {
	n.monitor.mu.Lock()
	defer n.monitor.mu.Unlock()
	return n.opts.Clock.Now().Before(n.monitor.declineUntil[key])
}

func (n *Node) decline(key model.PartitionKey, d time.Duration) {
	n.monitor.mu.Lock()
	defer n.monitor.mu.Unlock()
	n.monitor.declineUntil[key] = n.opts.Clock.Now().Add(d)
}

// watch monitors a leader for a hung disk until unwatch. One goroutine monitors all leaders, and exits when there are
// none.
func (n *Node) watch(l *Leader) {
	a := &n.monitor
	a.mu.Lock()
	defer a.mu.Unlock()
	a.leaders[l] = struct{}{}
	if !a.watching {
		a.watching = n.workers.Go(n.watchDisk)
	}
}

func (n *Node) unwatch(l *Leader) {
	n.monitor.mu.Lock()
	defer n.monitor.mu.Unlock()
	delete(n.monitor.leaders, l)
}

func (n *Node) watchDisk() {
	a := &n.monitor
	for more := true; more && clock.Sleep(n.ctx, n.opts.Clock, hungAfter); {
		now := n.opts.Clock.Now()
		a.mu.Lock()
		maps.DeleteFunc(a.declineUntil, func(_ model.PartitionKey, until time.Time) bool { return now.After(until) })
		leaders := slices.Collect(maps.Keys(a.leaders))
		more = len(leaders) > 0
		a.watching = more
		a.mu.Unlock()
		for _, l := range leaders {
			l.failOverIfHung()
		}
	}
}

// failOverIfHung proposes a failover if the local disk hangs. As if the node had died, no state is transferred, because
// any local operation could block.
func (l *Leader) failOverIfHung() {
	if !l.log.Hung() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil || l.lead.Undecided {
		return
	}
	able := func(v model.Volume) bool { return l.n.isAlive(v) && !l.lacks(v) }
	if next, ok := replicaset.FailOver(*l.lead.Set, l.lead.MinInSync, able); ok {
		l.n.opts.Logger.Error("disk is unresponsive; failing the partition over to another replica", "topic", l.key.Topic, "partition", l.key.Partition, "to", next.Leader)
		l.proposeFailover(next)
	}
}

// isAlive reports whether a volume belongs to a member that is not known to be dead. If the member is dead after all,
// the Raft leader fails over to the next replica.
func (n *Node) isAlive(v model.Volume) bool {
	m, ok := n.member(v.Node)
	return ok && m.Instance == v.Instance && m.Status != model.MemberDead
}

// proposeFailover proposes another leader without transferring any state to it. Caller holds mu.
func (l *Leader) proposeFailover(next model.ReplicaSet) {
	l.lead.Undecided = true
	l.leadershipCertain.Store(false)
	l.propose(&next)
}

// Opening times out a partition that this node is opening as leader. The zero value is idle.
type Opening struct {
	cancel    atomic.Pointer[context.CancelFunc] // nil = no timeout is running
	failovers atomic.Int32                       // failovers since the partition was last open
	failed    atomic.Bool                        // the disk has failed an attempt since then
}

// Watch fails the partition over to another replica unless End is called in time, because opening may fail or hang. For
// since, see Node.Lead.
func (o *Opening) Watch(n *Node, key model.PartitionKey, id model.Incarnation, since *atomic.Uint64) {
	ctx, cancel := context.WithCancel(n.ctx)
	if !o.cancel.CompareAndSwap(nil, &cancel) {
		cancel()
		return
	}
	n.workers.Go(func() {
		defer cancel()
		defer o.cancel.CompareAndSwap(&cancel, nil)
		patience := hungAfter << min(o.failovers.Load(), openDoublingsMax)
		if clock.Sleep(ctx, n.opts.Clock, patience) && n.failOverUnopened(ctx, key, id, since, openCooldownFactor*patience) {
			o.failovers.Add(1)
		}
	})
}

// Failed records that the disk failed an attempt to open the partition.
func (o *Opening) Failed() { o.failed.Store(true) }

// End stops the timeout, because the partition is open or this node no longer has to open it.
func (o *Opening) End(n *Node, key model.PartitionKey, open bool) {
	if cancel := o.cancel.Swap(nil); cancel != nil {
		(*cancel)()
	}
	if o.failovers.Load() > 0 && (open || !o.failed.Load()) { // otherwise an attempt may have ended before it reached the disk
		n.decline(key, 0)
	}
	if open {
		o.failovers.Store(0)
		o.failed.Store(false)
	}
}

// failOverUnopened fails over a partition that is not open here, as if this node were dead. The node declines to lead
// the partition for the duration rest.
func (n *Node) failOverUnopened(ctx context.Context, key model.PartitionKey, id model.Incarnation, since *atomic.Uint64, rest time.Duration) bool {
	v, ok := n.opts.Metadata.Topic(key.Topic)
	if !ok || v.ID != id {
		return false
	}
	set := v.SetOf(key.Partition)
	if set == nil || !set.LedBy(n.opts.Self) {
		return false
	}
	next, ok := replicaset.FailOver(*set, v.MinCopiesOf(set), n.isAlive)
	if !ok {
		return false
	}
	n.opts.Logger.Error("partition cannot be opened on this node; failing it over to another replica", "topic", key.Topic, "partition", key.Partition, "to", next.Leader)
	n.decline(key, rest)
	since.Store(max(since.Load(), set.Epoch)) // if the partition opens after all, this change may still be applied
	return n.Change(ctx, []catalog.ReplicaChange{{Topic: key.Topic, ID: id, Partition: key.Partition, Epoch: set.Epoch, Set: next}}) == nil
}
