package ingress

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

var errPartitionRange = fmt.Errorf("%w: partition out of range", model.ErrInvalid)

// choosePartition returns the partition that the message names, else the one that its key or idempotency
// key hashes to, else the next one in round-robin order that can commit, whichever node leads it.
func (in *Ingress) choosePartition(view *model.TopicView, m Message) (int, error) {
	switch p := m.Partition; {
	case p < AnyPartition || p >= view.Partitions || view.Partitions < 1:
		return 0, errPartitionRange
	case p != AnyPartition && len(m.Key) > 0 && view.KeepsKeyOrder(in.dir.Topic):
		return 0, errOrderedPartition
	case p != AnyPartition:
		return p, nil
	case len(m.Key) > 0:
		return model.KeyPartition(m.Key, view.Partitions), nil
	case m.IdempotencyKey != "": // a duplicate must reach the same partition
		return model.KeyPartition([]byte(m.IdempotencyKey), view.Partitions), nil
	}
	together := time.Duration(0)
	if view.Copies() > 1 {
		together = min(max(stickyFor, time.Duration(in.accepting.Load())*stickyPerProduce), stickyMax)
	}
	now := in.clock.Now()
	p := in.turns.next(view.Name, view.Partitions, now, together)
	for i := 1; i < view.Partitions && (!inSync(view, view.SetOf(p)) || view.Ordered() && !in.leaderAlive(view, p)); i++ {
		p = in.turns.next(view.Name, view.Partitions, now, 0)
	}
	return p, nil
}

// Keyless messages of a replicated topic go to the same partition for a while (ACC-5). Producers wait for each
// commit, which costs a sync on several nodes however many messages share it. Every change of partition splits
// the waiting producers over more commits, so the time grows with their number. It does not depend on the
// partition, or a slow one would get more than its share.
const (
	stickyFor        = 5 * time.Millisecond // at least
	stickyPerProduce = time.Millisecond     // for each produce in progress on this node
	stickyMax        = 50 * time.Millisecond
)

// rotationsMax limits the topics whose round-robin position is remembered. Recently used topics are kept.
const rotationsMax = 4096

// rotations hands out partitions in turn, per topic, starting at a random one.
type rotations struct {
	mu    sync.Mutex      // guards the maps; held for a map load or two and a store
	young map[string]turn // by topic; when half of rotationsMax are in it, it becomes old
	old   map[string]turn
}

// turn is a topic's current partition, and when it became current.
type turn struct {
	partition uint32
	since     time.Time
}

func newRotations() *rotations { return &rotations{young: map[string]turn{}} }

// next returns the topic's next partition out of count, which is at least 1. It returns the current
// partition again if that became current less than together ago.
func (r *rotations) next(topic string, count int, now time.Time, together time.Duration) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	at, known := r.young[topic]
	if !known {
		if at, known = r.old[topic]; !known {
			at.partition = rand.Uint32N(uint32(count))
		}
		if len(r.young) >= rotationsMax/2 {
			r.old, r.young = r.young, map[string]turn{}
		}
	}
	if !known || now.Sub(at.since) >= together {
		at = turn{at.partition + 1, now}
	}
	at.partition %= uint32(count)
	r.young[topic] = at
	return int(at.partition)
}
