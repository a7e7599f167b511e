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

// A node whose disk fails still answers the Raft leader, so nobody takes its partitions over: it has to
// give them away itself (RS-7b).

const (
	// hungAfter is how long a call to this node's disk may take, and a partition to be opened.
	hungAfter = 10 * time.Second
	// patienceMax is how often that doubles for a partition that was given away unopened: where
	// every copy is slow to open, one has to keep it.
	patienceMax = 6
	// unopenedRest is for how many times that wait such a partition is not taken back. From the second time on
	// this node counts as stuck meanwhile (RS-13a).
	unopenedRest = 4
	// ailsFor is time for a successor to commit something, which takes a copy out that cannot store it.
	ailsFor = 10 * time.Second
)

// ailments is what a node knows of how the disk treats the partitions that it leads.
type ailments struct {
	mu       sync.Mutex                       // guards what follows; taken after a leader's
	leaders  map[*Leader]struct{}             // those that have not ended
	watching bool                             // a goroutine looks after them
	refused  map[model.PartitionKey]time.Time // until when each is not taken back
}

// refusal is a leader's disk that refused the last commit.
type refusal struct {
	at     time.Time
	offers int // how often the lead was offered since a commit succeeded
}

// Abandon ends a commit that Ready began and that failed here. Where the disk refused it, the copies are
// offered the lead by a hand-over, so that no lease is lost.
func (l *Leader) Abandon(err error) {
	if errors.Is(err, model.ErrInvalid) || errors.Is(err, model.ErrLogClosed) {
		return
	}
	l.n.refuse(l.key, ailsFor)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refusal.at = l.now()
	l.decide()
}

// offer begins a hand-over while the disk refuses. The copies take turns, from the one behind this node in
// the wish on: some may be as full. Caller holds mu.
func (l *Leader) offer() {
	if l.refusal.at.IsZero() || l.leaving || l.now().Sub(l.refusal.at) >= ailsFor {
		return
	}
	set := l.lead.Set
	able := slices.DeleteFunc(Successors(set, slices.Index(set.Replicas, set.Leader)+1), func(id string) bool {
		v, _ := model.VolumeOf(set.InSync, id)
		return l.silent(v)
	})
	if len(able) == 0 {
		return
	}
	to := able[l.refusal.offers%len(able)]
	l.refusal.offers++
	l.n.warn.Warn(l.n.opts.Logger, "refused "+l.key.String(), "a disk refuses commits; another copy is offered the partition",
		"topic", l.key.Topic, "partition", l.key.Partition, "to", to)
	l.leaving = l.n.workers.Go(func() { l.handOver(l, to) })
}

// Ails reports whether this node's disk has just refused a commit to a partition, or to open it. It is not handed back then:
// a disk may be good enough for that and for no message, and the lead would go back and forth without a rest.
func (n *Node) Ails(key model.PartitionKey) bool {
	n.ailments.mu.Lock()
	defer n.ailments.mu.Unlock()
	return n.opts.Clock.Now().Before(n.ailments.refused[key])
}

func (n *Node) refuse(key model.PartitionKey, d time.Duration) {
	n.ailments.mu.Lock()
	defer n.ailments.mu.Unlock()
	n.ailments.refused[key] = n.opts.Clock.Now().Add(d)
}

// watch has a leader's disk looked at until unwatch. One goroutine does it for all, while there are any.
func (n *Node) watch(l *Leader) {
	a := &n.ailments
	a.mu.Lock()
	defer a.mu.Unlock()
	a.leaders[l] = struct{}{}
	if !a.watching {
		a.watching = n.workers.Go(n.watchDisk)
	}
}

func (n *Node) unwatch(l *Leader) {
	n.ailments.mu.Lock()
	defer n.ailments.mu.Unlock()
	delete(n.ailments.leaders, l)
}

func (n *Node) watchDisk() {
	a := &n.ailments
	for more := true; more && clock.Sleep(n.ctx, n.opts.Clock, hungAfter); {
		now := n.opts.Clock.Now()
		a.mu.Lock()
		maps.DeleteFunc(a.refused, func(_ model.PartitionKey, until time.Time) bool { return now.After(until) })
		leaders := slices.Collect(maps.Keys(a.leaders))
		more = len(leaders) > 0
		a.watching = more
		a.mu.Unlock()
		for _, l := range leaders {
			l.yieldIfHung()
		}
	}
}

// yieldIfHung gives the lead to another copy where this node's disk does not answer. It is as if
// the node had died: nothing is handed over, for nothing here can be waited for.
func (l *Leader) yieldIfHung() {
	if !l.log.Hung() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil || l.lead.Undecided {
		return
	}
	able := func(v model.Volume) bool { return l.n.lives(v) && !l.lacks(v) }
	if next, ok := replicaset.TakeOver(*l.lead.Set, l.lead.MinInSync, able); ok {
		l.n.opts.Logger.Error("a disk does not answer; another copy takes the partition over", "topic", l.key.Topic, "partition", l.key.Partition, "to", next.Leader)
		l.yield(next)
	}
}

// lives reports whether a volume is that of a member which is not known to be dead. If it is all the same, the Raft
// leader has the next one take over.
func (n *Node) lives(v model.Volume) bool {
	m, ok := n.member(v.Node)
	return ok && m.Instance == v.Instance && m.Status != model.MemberDead
}

// yield proposes another leader, and hands it nothing. Caller holds mu.
func (l *Leader) yield(next model.ReplicaSet) {
	l.lead.Undecided = true
	l.certain.Store(false)
	l.propose(&next)
}

// Opening watches a partition that is being opened for this node to lead. The zero value watches nothing.
type Opening struct {
	cancel  atomic.Pointer[context.CancelFunc] // nil = nobody has asked for it in vain
	givenUp atomic.Int32                       // how often it was given away since it was open last
	failed  atomic.Bool                        // the disk has refused it since then
}

// Watch gives the partition to another copy unless End comes in time: its opening may fail or hang. since
// is that of Lead.
func (o *Opening) Watch(n *Node, key model.PartitionKey, id model.Incarnation, since *atomic.Uint64) {
	ctx, cancel := context.WithCancel(n.ctx)
	if !o.cancel.CompareAndSwap(nil, &cancel) {
		cancel()
		return
	}
	n.workers.Go(func() {
		defer cancel()
		defer o.cancel.CompareAndSwap(&cancel, nil)
		patience := hungAfter << min(o.givenUp.Load(), patienceMax)
		if clock.Sleep(ctx, n.opts.Clock, patience) && n.giveUp(ctx, key, id, since, unopenedRest*patience) {
			o.givenUp.Add(1)
		}
	})
}

// Failed says that the disk has refused a try.
func (o *Opening) Failed() { o.failed.Store(true) }

// End says that the partition is open, or else no longer this node's to open: the disk has not refused it.
func (o *Opening) End(n *Node, key model.PartitionKey, open bool) {
	if cancel := o.cancel.Swap(nil); cancel != nil {
		(*cancel)()
	}
	if o.givenUp.Load() > 0 && (open || !o.failed.Load()) { // else a try may have ended before it came to the disk
		n.refuse(key, 0)
	}
	if open {
		o.givenUp.Store(0)
		o.failed.Store(false)
	}
}

// giveUp has another copy take a partition over that is not open here, as from a dead node. It is not
// taken back during rest.
func (n *Node) giveUp(ctx context.Context, key model.PartitionKey, id model.Incarnation, since *atomic.Uint64, rest time.Duration) bool {
	v, ok := n.opts.Metadata.Topic(key.Topic)
	if !ok || v.ID != id {
		return false
	}
	set := v.SetOf(key.Partition)
	if set == nil || !set.LedBy(n.opts.Self) {
		return false
	}
	next, ok := replicaset.TakeOver(*set, v.MinCopiesOf(set), n.lives)
	if !ok {
		return false
	}
	n.opts.Logger.Error("a partition cannot be opened here; another copy takes it over", "topic", key.Topic, "partition", key.Partition, "to", next.Leader)
	n.refuse(key, rest)
	since.Store(max(since.Load(), set.Epoch)) // should it open after all, this change may be applied yet
	return n.Change(ctx, []catalog.ReplicaChange{{Topic: key.Topic, ID: id, Partition: key.Partition, Epoch: set.Epoch, Set: next}}) == nil
}
