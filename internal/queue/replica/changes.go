package replica

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
)

// changeTimeout bounds one attempt to change replica sets.
const changeTimeout = 5 * time.Second

// changes queues the replica set changes that this node's leaders propose. They go to the Raft leader in batches, one
// request at a time. Each is retried until its set has a new epoch, because only that tells whether the change was
// applied.
type changes struct {
	mu      sync.Mutex // guards what follows; taken after a leader's
	waiting []*Leader
	running bool
}

// add queues a leader's proposal. Caller holds the leader's lock.
func (c *changes) add(n *Node, l *Leader) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = append(c.waiting, l)
	if !c.running {
		c.running = n.workers.Go(func() { c.run(n) })
	}
}

func (c *changes) take() []*Leader {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := min(len(c.waiting), catalog.ReplicaChangesMax)
	batch := append([]*Leader(nil), c.waiting[:k]...)
	c.waiting = append([]*Leader(nil), c.waiting[k:]...)
	c.running = k > 0
	return batch
}

func (c *changes) run(n *Node) {
	var backoff clock.Backoff
	for batch := c.take(); len(batch) > 0; batch = c.take() {
		left, err := n.change(batch)
		if len(left) == 0 {
			backoff.Reset()
			continue
		}
		c.mu.Lock()
		c.waiting = append(c.waiting, left...)
		c.mu.Unlock()
		pause := backoff.Next(retryMin, retryMax)
		n.warn.Warn(n.opts.Logger, "change", "failed to update replica sets; retrying", "partitions", len(left), "again_in", pause, "err", err)
		if !clock.Sleep(n.ctx, n.opts.Clock, pause) {
			return
		}
	}
}

// change submits the leaders' proposals, and returns the leaders whose epoch has not changed.
func (n *Node) change(batch []*Leader) (left []*Leader, err error) {
	var (
		list  []catalog.ReplicaChange
		whose []*Leader
	)
	for _, l := range batch {
		if c, ok := l.pendingChange(); ok {
			list, whose = append(list, c), append(whose, l)
		}
	}
	if len(list) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(n.ctx, changeTimeout)
	defer cancel()
	if err = n.opts.Metadata.ChangeReplicas(ctx, list); errors.Is(err, model.ErrConflict) {
		err = nil // the metadata shows the current replica sets
	}
	for i, l := range whose {
		l.Update() // also queues the next change, if there is one
		if c, ok := l.pendingChange(); ok && c.Epoch == list[i].Epoch {
			left = append(left, l)
		}
	}
	return left, err
}

// pendingChange returns the change that is proposed and not yet decided.
func (l *Leader) pendingChange() (c catalog.ReplicaChange, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.proposed == nil || l.ended != nil {
		return c, false
	}
	return catalog.ReplicaChange{
		Topic: l.key.Topic, ID: l.id, Partition: l.key.Partition, Epoch: l.lead.Set.Epoch, Set: *l.proposed,
	}, true
}

// recheck checks whether a follower has timed out, or its node has returned with a different data directory. Neither
// event changes the replica set, so Update does not see them.
func (l *Leader) recheck() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.updateFollowers()
	}
	l.reconcile()
}
