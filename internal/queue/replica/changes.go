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

// changeTimeout bounds one try to change records.
const changeTimeout = 5 * time.Second

// changes are the changes of records that leaders of this node want. They go to the Raft
// leader together, one request at a time, and again until each record has another epoch:
// only that decides whether a change was made.
type changes struct {
	mu      sync.Mutex // guards what follows; taken after a leader's
	waiting []*Leader
	running bool
}

// add queues the change that a leader has asked for. Caller holds the leader's lock.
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
	pause := time.Duration(0)
	for batch := c.take(); len(batch) > 0; batch = c.take() {
		left, err := n.change(batch)
		if len(left) == 0 {
			pause = 0
			continue
		}
		c.mu.Lock()
		c.waiting = append(c.waiting, left...)
		c.mu.Unlock()
		pause = min(max(2*pause, retryMin), retryMax)
		n.warn.Warn(n.opts.Logger, "change", "replica sets are not changed yet", "partitions", len(left), "again_in", pause, "err", err)
		if !clock.Sleep(n.ctx, n.opts.Clock, pause) {
			return
		}
	}
}

// change proposes what leaders asked for, and answers those whose record is as it was.
func (n *Node) change(batch []*Leader) (left []*Leader, err error) {
	var (
		list  []catalog.ReplicaChange
		whose []*Leader
	)
	for _, l := range batch {
		if c, ok := l.wanted(); ok {
			list, whose = append(list, c), append(whose, l)
		}
	}
	if len(list) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(n.ctx, changeTimeout)
	defer cancel()
	if err = n.opts.Metadata.ChangeReplicas(ctx, list); errors.Is(err, model.ErrConflict) {
		err = nil // the records say what they are now
	}
	for i, l := range whose {
		l.Update() // which queues the next change, if there is one
		if c, ok := l.wanted(); ok && c.Epoch == list[i].Epoch {
			left = append(left, l)
		}
	}
	return left, err
}

// wanted is the change that is asked for and not decided.
func (l *Leader) wanted() (c catalog.ReplicaChange, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.asked == nil || l.ended != nil {
		return c, false
	}
	return catalog.ReplicaChange{
		Topic: l.key.Topic, ID: l.id, Partition: l.key.Partition, Epoch: l.lead.Set.Epoch, Set: *l.asked,
	}, true
}

// look has the leader see whether a copy has been silent for too long, and whether its node came
// back with another volume: that changes no record.
func (l *Leader) look() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.enlist()
	}
	l.decide()
}
