package ingress

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

var errPartitionRange = fmt.Errorf("%w: partition out of range", model.ErrInvalid)

// choosePartition is the partition that the message names, else that of its key, else the
// topic's next one in turn that takes commits, whoever owns it.
func (in *Ingress) choosePartition(view *model.TopicView, m Message) (int, error) {
	switch p := m.Partition; {
	case p < AnyPartition || p >= view.Partitions || view.Partitions < 1:
		return 0, errPartitionRange
	case p != AnyPartition:
		return p, nil
	case len(m.Key) > 0:
		return model.KeyPartition(m.Key, view.Partitions), nil
	case m.IdempotencyKey != "": // a repeat has to come to the same one
		return model.KeyPartition([]byte(m.IdempotencyKey), view.Partitions), nil
	}
	together := time.Duration(0)
	if view.Copies() > 1 {
		together = togetherFor
	}
	now := in.clock.Now()
	p := in.turns.next(view.Name, view.Partitions, now, together)
	for i := 1; i < view.Partitions && !inSync(view, view.SetOf(p)); i++ {
		p = in.turns.next(view.Name, view.Partitions, now, 0)
	}
	return p, nil
}

// togetherFor is how long messages go to the same partition of a topic with copies: producers wait
// for each commit, which is a sync on several nodes, however many messages share it.
const togetherFor = 5 * time.Millisecond

// rotationsMax is how many topics' round-robin places are remembered at most; those used
// lately are among them.
const rotationsMax = 4096

// rotations hands out partitions in turn, per topic, starting at a random one.
type rotations struct {
	mu    sync.Mutex      // guards the maps; held for a map load or two and a store
	young map[string]turn // by topic; when half of rotationsMax are in it, it becomes old
	old   map[string]turn
}

// turn is a partition, and since when messages go there.
type turn struct {
	partition uint32
	since     time.Time
}

func newRotations() *rotations { return &rotations{young: map[string]turn{}} }

// next returns the topic's next partition of count, which is at least 1, or the same one again if
// its turn was less than together ago.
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
