package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
	"github.com/narad-mq/narad/internal/storage/commitlog"
)

// Leader is the leader's side of one partition. It tracks the followers, has records sent to them, and advances the
// high watermark. It lives from when this node opens the partition as leader until End.
type Leader struct {
	n     *Node
	key   model.PartitionKey
	id    model.Incarnation
	since *atomic.Uint64 // see Node.Lead
	dir   string         // directory of the sidecar files
	log   *commitlog.Log
	// handOver is called on its own goroutine to transfer leadership to another node.
	handOver func(l *Leader, to string)

	leadershipCertain atomic.Bool // no change in flight can name another leader; set under mu
	updateScheduled   atomic.Bool // SidecarChanged has scheduled an update of the followers

	// locating is a semaphore, held while a follower's log is compared with this log, and taken before mu. It is not a
	// mutex because its holder may wait for another node.
	locating chan struct{}

	marking        sync.Mutex    // held while the directory is marked as recovered
	marked         atomic.Uint64 // the epoch of that mark
	markNotDurable bool          // an existing mark may not be durable; guarded by marking

	mu                  sync.Mutex // guards what follows; never held while waiting for a disk or a node
	stateChanged        sync.Cond  // signals a change of the high watermark, the replica set or ended
	lead                replicaset.Lead
	minInSync           int       // the configured minimum; see requiredInSync
	termStart           time.Time // start of the leader term
	endState            logEndState
	early               earlyFrame
	followers           []*follower
	proposed            *model.ReplicaSet // proposed and not yet decided
	transferring        bool              // a leadership transfer is starting
	triedDamageTransfer bool              // a transfer was already tried because the local log is damaged
	lostEnd             bool              // the log may have lost its last records, and a follower may have them
	maybeRestored       bool              // the log may be from an older snapshot, and no follower has ruled that out
	commitFailure       commitFailure
	ended               error
	sidecarVersion      int  // incremented when sidecar files change or the log is trimmed
	flushedVersion      int  // the sidecarVersion that a follower needs to join InSync
	needsSegment        bool // this term has no segment yet, so the next commit starts one
}

// Lead starts leading a partition that has a replica set. The log must have been opened for this purpose, and must not
// yet expose records that a follower may lack.
//
// since is the newest epoch at which a change unknown to this leader may have been proposed, either by the previous
// process or by an earlier Leader of the partition, which raises since when it ends. older means that the log may have
// been restored from an older snapshot (RS-3c).
func (n *Node) Lead(key model.PartitionKey, id model.Incarnation, since *atomic.Uint64, dir string, log *commitlog.Log, older bool,
	handOver func(l *Leader, to string),
) (*Leader, error) {
	l := &Leader{n: n, key: key, id: id, since: since, dir: dir, log: log, maybeRestored: older, handOver: handOver, locating: make(chan struct{}, 1)}
	l.stateChanged.L = &l.mu
	l.lead = replicaset.Lead{Self: n.opts.Self, Confirmed: l.confirmed, TimedOut: l.timedOut}
	n.watch(l)
	l.Update()
	log.SetReplicaReader(l.ReadFromFollowers)
	l.mu.Lock()
	defer l.mu.Unlock()
	return l, l.ended
}

// End ends the leader term. Nothing more is sent or committed, and waiting callers get err.
func (l *Leader) End(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end(err)
}

func (l *Leader) end(err error) {
	if l.ended == nil {
		if l.proposed != nil || l.lead.Undecided {
			l.since.Store(max(l.since.Load(), l.lead.Set.Epoch))
		}
		l.ended = err
		l.n.unwatch(l)
		l.leadershipCertain.Store(false)
		l.stateChanged.Broadcast()
	}
}

// Update applies the current replica set from the metadata. The term continues if no other node can have led in
// between. Otherwise Update starts a new term.
func (l *Leader) Update() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return
	}
	v, ok := l.n.opts.Metadata.Topic(l.key.Topic) // under mu, so that an older set never follows a newer one
	if !ok || v.ID != l.id {
		l.end(fmt.Errorf("%w: %s", model.ErrLogClosed, l.key))
		return
	}
	set := v.SetOf(l.key.Partition)
	if set == nil || !set.LedBy(l.lead.Self) {
		l.end(fmt.Errorf("%w: %s is led by %q", model.ErrNotOwner, l.key, v.OwnerOf(l.key.Partition)))
		return
	}
	l.minInSync = v.MinCopiesOf(set)
	if l.lead.Set == nil || set.Epoch > l.lead.Set.Epoch+1 {
		l.beginTerm(set)
	} else if set.Epoch == l.lead.Set.Epoch+1 {
		l.forgetUnverified(set)
		l.lead.Set, l.lead.Pending, l.lead.Undecided, l.proposed = set, nil, false, nil
	}
	l.updateFollowers()
	l.reconcile()
	l.stateChanged.Broadcast()
}

// forgetUnverified discards confirmations that a change made by another node calls into question: those of the
// followers that the change removes from InSync, or of all in-sync followers if the change is a no-op (see RequestRecheck).
// Caller holds mu.
func (l *Leader) forgetUnverified(next *model.ReplicaSet) {
	now := l.lead.Set
	all := l.proposed == nil && slices.Equal(next.InSync, now.InSync) && slices.Equal(next.Replicas, now.Replicas)
	l.followers = slices.DeleteFunc(l.followers, func(f *follower) bool {
		byLeader := l.proposed != nil && !slices.Contains(l.proposed.InSync, f.volume)
		f.removed = f.inSync() && (all || !slices.Contains(next.InSync, f.volume) && !byLeader)
		return f.removed
	})
}

// Deposed reports whether the leader ended because it saw another node lead. The result stays true even if this node
// leads again.
func (l *Leader) Deposed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Is(l.ended, model.ErrNotOwner)
}

// beginTerm starts a leader term, in which earlier confirmations do not count. Caller holds mu.
func (l *Leader) beginTerm(set *model.ReplicaSet) {
	l.lead.Set, l.lead.Pending, l.lead.Undecided, l.proposed, l.needsSegment = set, nil, set.Epoch <= l.since.Load(), nil, true
	l.lead.Began, l.lead.End, l.lead.Committed = l.log.End(), l.log.End(), l.log.HighWatermark()
	l.termStart = l.now()
	l.maybeRestored = l.maybeRestored && set.Used
	l.lostEnd = l.log.Held() < l.lead.Committed || set.Used && (l.lead.End == 0 || l.maybeRestored)
	for _, f := range l.followers {
		f.removed = true
	}
	l.followers = nil
}

// updateFollowers keeps one follower for each replica that is in sync, in the target set, or eligible. An eligible
// replica may be the only one with records that this log lacks. Caller holds mu.
func (l *Leader) updateFollowers() {
	var want []model.Volume
	for _, v := range l.lead.Set.InSync {
		if v != l.lead.Self {
			want = append(want, v)
		}
	}
	for _, id := range l.lead.Set.Replicas {
		if _, ok := model.VolumeOf(l.lead.Set.InSync, id); ok {
			continue
		}
		if m, ok := l.n.member(id); ok && !m.Instance.IsZero() {
			want = append(want, model.Volume{Node: id, Instance: m.Instance})
		}
	}
	for _, v := range l.lead.Set.Eligible {
		if !slices.Contains(want, v) {
			want = append(want, v)
		}
	}
	var have []*follower
	for _, v := range want {
		f := l.follower(v)
		if f == nil {
			f = &follower{l: l, volume: v, link: l.n.link(v.Node), confirmed: -1, sidecarVersion: -1}
		}
		have = append(have, f)
	}
	for _, f := range l.followers {
		f.removed = l.find(have, f.volume) == nil
	}
	l.followers = have
	for _, f := range l.followers {
		f.schedule()
	}
}

func (l *Leader) follower(v model.Volume) *follower { return l.find(l.followers, v) }

func (l *Leader) find(in []*follower, v model.Volume) *follower {
	for _, f := range in {
		if f.volume == v {
			return f
		}
	}
	return nil
}

// confirmed implements Lead.Confirmed. Caller holds mu.
func (l *Leader) confirmed(v model.Volume) int64 {
	f := l.follower(v)
	if f == nil || f.sidecarVersion < 0 || f.sidecarVersion < l.flushedVersion && !f.inSync() || 0 < f.skippedUpdates && f.skippedUpdates < sidecarReadTries && !f.inSyncOrPending() {
		return -1 // the follower lacks sidecar files
	}
	return f.confirmed
}

// lacks is the current value of follower.lacks. lead.Lacking is not updated while a change is in flight. Caller holds
// mu.
func (l *Leader) lacks(v model.Volume) bool {
	f := l.follower(v)
	return f != nil && f.lacks()
}

// timedOut implements Lead.TimedOut. Only time without progress counts, not how far the follower is behind (RS-5).
// Caller holds mu.
func (l *Leader) timedOut(v model.Volume) bool {
	f := l.follower(v)
	if f == nil || f.waitingSince.IsZero() || f.owesOnlyUnsynced() {
		return false
	}
	return l.now().Sub(f.waitingSince) >= followerTimeout || !f.hasAll(l.log.End()) && f.link.down()
}

// reconcile advances the high watermark as far as allowed, and proposes the next change of the replica set if one is
// due. Caller holds mu.
func (l *Leader) reconcile() {
	if l.ended != nil {
		return
	}
	if l.lostEnd && !l.anyUnprobed(l.lead.Set.InSync) && !l.anyUnprobed(l.lead.Set.Eligible) {
		// No follower has the lost records. A no-op change wakes those who wait for this leader.
		l.lostEnd, l.maybeRestored, l.lead.Undecided = false, false, true
	}
	l.lead.MinInSync = l.requiredInSync()
	l.leadershipCertain.Store(!l.lead.Undecided && !l.lostEnd)
	to := l.lead.CommitTo()
	for _, f := range l.followers {
		if f.awaited() {
			to = min(to, f.confirmed)
		}
	}
	if to > l.lead.Committed {
		l.lead.Committed = to
		l.log.Advance(to)
		l.stateChanged.Broadcast()
		if len(l.followers) > 0 {
			l.SidecarChanged() // followers must also learn of the last commit before an idle period
		}
	}
	if l.proposed != nil {
		return
	}
	l.offerLeadership()
	known := make([]model.Volume, 0, len(l.followers))
	l.lead.Lacking = l.lead.Lacking[:0]
	for _, f := range l.followers {
		if f.lacks() {
			l.lead.Lacking = append(l.lead.Lacking, f.volume)
		}
		if !f.busy || f.awaited() { // otherwise it is queued for catch-up, and commits would wait in that queue
			known = append(known, f.volume)
		}
	}
	if l.awaitsLostRecords() {
		known = nil
	}
	next, ok := l.lead.Next(known)
	if next.Leader != l.lead.Set.Leader && l.inTransferBackoff(next.Leader) {
		next, ok = *l.lead.Set, false
	}
	switch {
	case !ok && !l.needsUsedFlag():
	case next.Leader != l.lead.Set.Leader:
		if !l.transferring {
			l.transferring = l.n.workers.Go(func() { l.handOver(l, next.Leader) })
		}
	default:
		for _, v := range next.InSync {
			if _, in := model.VolumeOf(l.lead.Set.InSync, v.Node); !in {
				l.lead.Pending = append(l.lead.Pending, v)
			}
		}
		l.propose(&next)
	}
}

// propose submits a change of the replica set, which is retried until the epoch changes. Caller holds mu.
func (l *Leader) propose(next *model.ReplicaSet) {
	next.Used = next.Used || l.lead.Committed > 0
	l.proposed = next
	l.n.changes.add(l.n, l)
}

// Lag returns the number of records that the slowest follower lacks.
func (l *Leader) Lag() (n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.followers {
		n = max(n, l.log.End()-max(f.confirmed, l.log.OldestOffset()))
	}
	return n
}

// Behind returns, by node, the bytes that each out-of-sync follower lacks. It returns nil if all are in sync.
func (l *Leader) Behind() (bytes map[string]int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, f := range l.followers {
		if f.inSync() {
			continue
		}
		if bytes == nil {
			bytes = map[string]int64{}
		}
		bytes[f.volume.Node] = l.log.SizeFrom(max(f.confirmed, 0))
	}
	return bytes
}

// Busy reports whether the leader has any work besides waiting for the next commit.
func (l *Leader) Busy() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return false
	}
	busy := slices.ContainsFunc(l.followers, func(f *follower) bool { return f.busy })
	return busy || l.proposed != nil || l.transferring || l.updateScheduled.Load() || !l.lead.Set.Settled()
}

// Leads reports whether this node may grant and settle leases. It may not while a change in flight may name another
// leader (RS-3a), or if it has not heard from the Raft leader recently (RS-8). Leads reads the metadata itself, so it
// sees a new leader before Update is called.
func (l *Leader) Leads() bool {
	if !l.leadershipCertain.Load() || !l.n.opts.InTouch() {
		return false
	}
	v, ok := l.n.opts.Metadata.Topic(l.key.Topic)
	return ok && v.ID == l.id && v.OwnerOf(l.key.Partition) == l.lead.Self.Node
}

// SidecarChanged tells the leader that a sidecar file (a consumer position or a fan-out cursor) has changed. If an update is
// already scheduled, it costs one atomic load.
func (l *Leader) SidecarChanged() {
	if l.updateScheduled.Load() || !l.updateScheduled.CompareAndSwap(false, true) {
		return
	}
	l.n.workers.Go(func() {
		if clock.Sleep(l.n.ctx, l.n.opts.Clock, sidecarInterval) {
			l.updateScheduled.Store(false) // cleared first, so that any later change schedules another update
			l.mu.Lock()
			defer l.mu.Unlock()
			l.notifyFollowers()
		}
	})
}

// Trimmed tells the leader that retention or a purge removed records, so that the followers remove them too.
func (l *Leader) Trimmed() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.notifyFollowers()
}

// notifyFollowers has the sidecar files and the oldest offset sent to all followers. Caller holds mu.
func (l *Leader) notifyFollowers() {
	l.sidecarVersion++
	for _, f := range l.followers {
		f.schedule()
	}
}

// now returns the time on the node's clock.
func (l *Leader) now() time.Time { return l.n.opts.Clock.Now() }
