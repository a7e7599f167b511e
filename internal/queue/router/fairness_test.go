package router

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// worker consumes from the topics of a workload in turn, and acks what it gets.
type worker struct {
	nodes []int         // it asks these in turn
	sizes []int         // the batch sizes it asks for, in turn
	job   time.Duration // what it spends on each response
}

// workload is a way to consume from topics that have the same layout.
type workload struct {
	leaders []int // the node that leads each partition
	empty   []int // partitions without a backlog
	topics  int   // 0 means 1
	workers []worker
	dead    bool // node 2 is marked dead
	hung    bool // node 2 does not respond, and is not marked dead
}

// requestsPerPartition is how many requests a workload makes for each partition with a backlog.
const requestsPerPartition = 70

// backlogged lists the partitions that have messages and a leader that works.
func (w *workload) backlogged() (list []int) {
	for p, node := range w.leaders {
		if !slices.Contains(w.empty, p) && (node != 2 || !w.dead && !w.hung) {
			list = append(list, p)
		}
	}
	return list
}

// fill creates the topics, with more messages than the workers take from a fair cluster.
func (w *workload) fill(c *cluster) (topics []string) {
	var owners []string
	for _, node := range w.leaders {
		owners = append(owners, c.nodes[node].id)
	}
	largest := 1
	for _, k := range w.workers {
		largest = max(largest, slices.Max(k.sizes))
	}
	backlog := slices.Repeat([]string{"x"}, 2*requestsPerPartition*largest)
	for i := range max(w.topics, 1) {
		topics = append(topics, fmt.Sprint("t", i))
		c.create(topics[i], owners...)
		for p, node := range w.leaders {
			if !slices.Contains(w.empty, p) {
				c.commit(node, topics[i], p, backlog...)
			}
		}
	}
	if w.dead {
		c.mark("n2", model.MemberDead)
	}
	if w.hung {
		c.fault("n0>n2", swallows)
		c.fault("n1>n2", swallows)
	}
	return topics
}

// run returns the number of messages that each partition of each topic delivered.
func (w *workload) run(t *testing.T, c *cluster) map[string][]int {
	topics, delivered := w.fill(c), map[string][]int{}
	for _, topic := range topics {
		delivered[topic] = make([]int, len(w.leaders))
	}
	var mu sync.Mutex
	var workers sync.WaitGroup
	for _, k := range w.workers {
		workers.Go(func() {
			for i := range requestsPerPartition * len(w.backlogged()) / len(w.workers) {
				node, size := k.nodes[i%len(k.nodes)], k.sizes[i%len(k.sizes)]
				for _, topic := range topics {
					a := c.consume(t.Context(), node, model.ConsumeRequest{Topic: topic, Partition: -1, Max: size})
					if a.err != nil || len(a.got) == 0 {
						t.Errorf("request %d for %s: %v", i, topic, a)
						return
					}
					pause(k.job)
					for _, d := range a.got {
						mu.Lock()
						delivered[topic][d.Partition]++
						mu.Unlock()
						if err := c.nodes[w.leaders[d.Partition]].router.Settle(t.Context(), topic, model.Settlement{Handle: d.Handle, Op: model.Ack}); err != nil {
							t.Error(err)
						}
					}
				}
			}
		})
	}
	workers.Wait()
	return delivered
}

// checkShares fails unless each partition with a backlog delivers within a quarter of the mean.
func (w *workload) checkShares(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, simulated)
		defer c.close()
		for topic, counts := range w.run(t, c) {
			total := 0
			for _, n := range counts {
				total += n
			}
			mean := total / len(w.backlogged())
			if slices.ContainsFunc(w.backlogged(), func(p int) bool { return counts[p] < mean*3/4 || counts[p] > mean*5/4 }) {
				t.Errorf("partitions of %s delivered %v, want about %d from each of %v\n%+v", topic, counts, mean, w.backlogged(), *w)
			}
		}
	})
}

func TestRT2_PartitionsWithABacklogGetEqualShares(t *testing.T) {
	at := func(node int, job time.Duration, sizes ...int) []worker {
		return []worker{{[]int{node}, sizes, job}}
	}
	const job = 20 * time.Millisecond
	even, uneven := []int{0, 1, 2}, []int{0, 1, 1, 1, 1, 2, 2, 0}
	for name, w := range map[string]workload{
		"one worker":                 {leaders: even, workers: at(0, job, 1)},
		"one very slow worker":       {leaders: even, workers: at(0, 3*time.Second, 1)},
		"one fast worker":            {leaders: even, workers: at(0, 0, 1)},
		"many fast workers":          {leaders: uneven, workers: slices.Repeat(at(0, 0, 1), 16)},
		"batches":                    {leaders: uneven, workers: at(0, job, 10)},
		"two batch sizes in turn":    {leaders: []int{0, 0, 1, 1}, workers: at(0, job, 1, 10)},
		"two sizes on one node":      {leaders: []int{0, 0}, workers: at(0, job, 1, 10)},
		"two topics in turn":         {leaders: []int{1, 2}, topics: 2, workers: at(0, job, 1)},
		"three topics in turn":       {leaders: even, topics: 3, workers: at(0, job, 1)},
		"a worker at each node":      {leaders: uneven, workers: slices.Concat(at(0, job, 1), at(1, job, 1), at(2, job, 1))},
		"fast and slow workers":      {leaders: uneven, workers: slices.Concat(at(0, 0, 1), at(1, time.Second, 1))},
		"behind a balancer":          {leaders: uneven, workers: []worker{{even, []int{1}, job}}},
		"uneven leaders":             {leaders: uneven, workers: at(0, job, 1)},
		"asked node leads nothing":   {leaders: []int{1, 1, 1, 2}, workers: at(0, job, 1)},
		"empty partitions on a node": {leaders: make([]int, 8), empty: []int{0, 1, 2, 3, 4}, workers: at(0, 0, 1)},
		"empty partitions elsewhere": {leaders: uneven, empty: []int{1, 2, 3}, workers: at(0, job, 1)},
		"an empty node":              {leaders: uneven, empty: []int{5, 6}, workers: at(0, time.Second, 1)},
		"asked node is empty":        {leaders: uneven, empty: []int{0, 7}, workers: at(0, job, 1)},
		"a dead node":                {leaders: uneven, dead: true, workers: at(0, job, 1)},
		"a hung node":                {leaders: uneven, hung: true, workers: slices.Repeat(at(0, job, 1), 3)},
	} {
		t.Run(name, w.checkShares)
	}
}

func TestRT2_RandomWorkloadsGetEqualShares(t *testing.T) {
	for seed := range uint64(40) {
		rng := rand.New(rand.NewPCG(seed, 0))
		w := workload{leaders: []int{rng.IntN(2)}, topics: 1 + rng.IntN(2), dead: seed%8 == 1, hung: seed%8 == 2}
		for p := range 2 + rng.IntN(8) {
			w.leaders = append(w.leaders, rng.IntN(3))
			if rng.IntN(4) == 0 {
				w.empty = append(w.empty, p+1)
			}
		}
		for range 1 + rng.IntN(4) {
			w.workers = append(w.workers, worker{
				nodes: rng.Perm(2)[:1+rng.IntN(2)],
				sizes: []int{1 + rng.IntN(5), 1 + rng.IntN(5)},
				job:   time.Duration(rng.IntN(3)*rng.IntN(200)) * time.Millisecond,
			})
		}
		t.Run(fmt.Sprint("seed ", seed), w.checkShares)
	}
}

// A change of the topic, such as a replica that falls out of sync, must not restart the rotation.
func TestRT2_RotationSurvivesTopicChanges(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1", "n2")
		for p := range 3 {
			c.commit(p, "t", p, "a", "b", "c")
		}
		for p := range 3 {
			if a := c.any(0, 0); len(a.got) != 1 || a.got[0].Partition != p {
				t.Errorf("got %+v, want a message of partition %d", a.got, p)
			}
			c.create("t", "n0", "n1", "n2")
		}
	})
}

// Empty leaders cost a busy consumer few requests, and a message that arrives there is not left waiting.
func TestRT2_EmptyLeadersAreSeldomAsked(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1", "n2")
		c.commit(0, "t", 0, slices.Repeat([]string{"here"}, 200)...)
		for range 100 {
			one(t, c.any(0, 0), "here", 4*time.Millisecond)
		}
		if n := c.calls("consume"); n != 2 {
			t.Errorf("%d requests to two empty leaders, want 2", n)
		}
		c.commit(1, "t", 1, "there")
		pause(100 * time.Millisecond)
		if got := slices.Concat(c.any(0, 0).got, c.any(0, 0).got, c.any(0, 0).got); !slices.ContainsFunc(got, func(d model.Delivery) bool { return d.Partition == 1 }) {
			t.Errorf("a whole round delivered nothing from partition 1: %+v", got)
		}
	})
}

// Once a leader is known to hang, one consume at a time finds out whether it is back.
func TestC18_HungLeaderHoldsUpOneConsumeAtATime(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1")
		c.commit(0, "t", 0, slices.Repeat([]string{"here"}, 20)...)
		c.fault("n0>n1", swallows)
		c.any(0, 0)
		c.any(0, 0)
		pause(skipUnreachableFor)
		c.reset()
		var consumers sync.WaitGroup
		for range 10 {
			consumers.Go(func() { c.any(0, 0) })
		}
		consumers.Wait()
		if n := c.calls("consume"); n != 1 {
			t.Errorf("%d of 10 consumes waited for the hung leader, want 1", n)
		}
	})
}
