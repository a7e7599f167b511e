package replica

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/narad-mq/narad/internal/catalog"
	"github.com/narad-mq/narad/internal/clock"
	"github.com/narad-mq/narad/internal/model"
)

// A node whose disk fails still answers the Raft leader, so nobody takes its partitions over: it has to
// give them away itself (RS-7b).

const (
	// hungAfter is how long a commit may take to get to this node's disk, and a partition to be opened.
	hungAfter = 10 * time.Second
	// patienceMax is how often that doubles for a partition that was given away unopened: where
	// every copy is slow to open, one has to keep it.
	patienceMax = 6
	// ailsFor is time for a successor to commit something, which takes a copy out that cannot store it.
	ailsFor = 10 * time.Second
)

// Abandon ends a commit that Ready began and that failed here. Where the disk refused it, a copy is
// offered the lead by a hand-over, so that no lease is lost.
func (l *Leader) Abandon(err error) {
	l.appends.Store(0)
	if errors.Is(err, model.ErrInvalid) || errors.Is(err, model.ErrLogClosed) {
		return
	}
	l.n.refused.Store(l.now().UnixMilli())
	l.mu.Lock()
	defer l.mu.Unlock()
	to, ok := Successor(l.lead.Set, l.answers)
	if !ok || l.leaving || l.ended != nil {
		return
	}
	l.n.warn.Warn(l.n.opts.Logger, "refused "+l.key.String(), "a disk refuses a commit; another copy is offered the partition",
		"topic", l.key.Topic, "partition", l.key.Partition, "to", to, "err", err)
	l.leaving = l.n.spawn(func() { l.handOver(l, to) })
}

// Ails reports whether this node's disk has just refused a commit. It takes no hand-over then: a disk
// may have room for that and for no message, and the lead would go back and forth without a rest.
func (n *Node) Ails() bool {
	return n.opts.Clock.Now().UnixMilli()-n.refused.Load() < ailsFor.Milliseconds()
}

// answers reports whether the copy in sync on a node owes no answer for too long. Caller holds mu.
func (l *Leader) answers(node string) bool {
	v, _ := model.VolumeOf(l.lead.Set.InSync, node)
	return !l.silent(v)
}

// YieldIfHung gives the lead to another copy where this node's disk does not answer. It is as if
// the node had died: nothing is handed over, for nothing here can be waited for.
func (l *Leader) YieldIfHung() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.decide() // copies that wait for a read which hangs are taken out, and one of them takes over
	since := l.appends.Load()
	if since == 0 || l.now().UnixMilli()-since < hungAfter.Milliseconds() || l.ended != nil || l.lead.Undecided {
		return
	}
	if next, ok := TakeOver(*l.lead.Set, l.lead.MinInSync, func(v model.Volume) bool { return !l.silent(v) }); ok {
		l.n.opts.Logger.Error("a disk does not answer; another copy takes the partition over", "topic", l.key.Topic, "partition", l.key.Partition, "to", next.Leader)
		l.yield(next)
	}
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
}

// Watch gives the partition to another copy unless End comes in time: its opening may fail or hang. since
// is that of Lead.
func (o *Opening) Watch(n *Node, key model.PartitionKey, id model.Incarnation, since *atomic.Uint64) {
	ctx, cancel := context.WithCancel(n.ctx)
	if !o.cancel.CompareAndSwap(nil, &cancel) {
		cancel()
		return
	}
	n.spawn(func() {
		defer cancel()
		defer o.cancel.CompareAndSwap(&cancel, nil)
		if clock.Sleep(ctx, n.opts.Clock, hungAfter<<min(o.givenUp.Load(), patienceMax)) && n.giveUp(ctx, key, id, since) {
			o.givenUp.Add(1)
		}
	})
}

// End says that the partition is open, or else no longer this node's to open.
func (o *Opening) End(open bool) {
	if cancel := o.cancel.Swap(nil); cancel != nil {
		(*cancel)()
	}
	if open {
		o.givenUp.Store(0)
	}
}

// giveUp has another copy take a partition over that is not open here, as from a dead node.
func (n *Node) giveUp(ctx context.Context, key model.PartitionKey, id model.Incarnation, since *atomic.Uint64) bool {
	v, ok := n.opts.Metadata.Topic(key.Topic)
	if !ok || v.ID != id {
		return false
	}
	set := v.SetOf(key.Partition)
	if set == nil || !set.LedBy(n.opts.Self) {
		return false
	}
	members := n.opts.Metadata.Members()
	next, ok := TakeOver(*set, v.MinCopiesOf(set), func(c model.Volume) bool {
		return slices.ContainsFunc(members, func(m model.Member) bool {
			return m.ID == c.Node && m.Instance == c.Instance && m.Status != model.MemberDead
		})
	})
	if !ok {
		return false
	}
	n.opts.Logger.Error("a partition cannot be opened here; another copy takes it over", "topic", key.Topic, "partition", key.Partition, "to", next.Leader)
	since.Store(max(since.Load(), set.Epoch)) // should it open after all, this change may be applied yet
	return n.Change(ctx, []catalog.ReplicaChange{{Topic: key.Topic, ID: id, Partition: key.Partition, Epoch: set.Epoch, Set: next}}) == nil
}
