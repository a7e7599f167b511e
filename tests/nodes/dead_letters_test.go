package nodes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/broker"
	"github.com/narad-mq/narad/internal/queue/deadletter"
	"github.com/narad-mq/narad/internal/queue/partition"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func (n *node) moveDeadLetters(b *broker.Broker) {
	mover := deadletter.New(deadletter.Options{Topics: records{n}, Placement: placement{n}, Clock: clock.Real(), Logger: n.w.log})
	n.mover = mover
	b.WatchDying(func(p *partition.Partition) { mover.Notify(p) })
}

// changeTopic changes a topic, and tells the running nodes.
func (w *world) changeTopic(name string, f func(*model.TopicView)) {
	w.change(func(views map[string]*model.TopicView) {
		next := *views[name]
		f(&next)
		views[name] = &next
	})
	for _, n := range w.nodes {
		n.hear()
	}
}

func (w *world) sendDeadLetters(source, target string, deliveries int) {
	w.changeTopic(source, func(v *model.TopicView) { v.MaxDeliveries, v.DeadLetterTopic = deliveries, target })
}

func (w *world) addPartition(topic, leader string) {
	w.changeTopic(topic, func(v *model.TopicView) {
		v.Partitions, v.Owners = v.Partitions+1, append(slices.Clone(v.Owners), leader)
	})
}

// nackAll nacks what a partition delivers until nothing is left, and returns the number of deliveries.
func (w *world) nackAll(topic string, p int) (n int) {
	w.t.Helper()
	v, _ := w.Topic(topic)
	for b := w.node(v.OwnerOf(p)).running(); ; {
		ds, err := b.Consume(w.t.Context(), model.ConsumeRequest{Topic: topic, Partition: p, Max: model.ScanMessagesMax})
		if must(w.t, err); len(ds) == 0 {
			return n
		}
		for _, d := range ds {
			must(w.t, b.Settle(w.t.Context(), topic, model.Settlement{Handle: d.Handle, Op: model.Nack}))
		}
		n += len(ds)
	}
}

// hasEach checks that a topic has exactly these payloads, each the given number of times.
func (w *world) hasEach(topic string, payloads []string, times int) {
	w.t.Helper()
	counts := w.counts(topic)
	for _, payload := range payloads {
		if counts[payload] != times {
			w.t.Fatalf("%s has %.20s %d times, want %d", topic, payload, counts[payload], times)
		}
	}
	if len(counts) != len(payloads) {
		w.t.Fatalf("%s has %d different messages, want %d", topic, len(counts), len(payloads))
	}
}

// isSettled checks that a partition's leader has no unsettled message.
func (w *world) isSettled(topic string, p int) {
	w.t.Helper()
	v, _ := w.Topic(topic)
	s, err := w.node(v.OwnerOf(p)).running().Describe(v, p)
	if must(w.t, err); s.FirstUnsettled != s.HighWatermark {
		w.t.Fatalf("%s/%d is settled up to %d of %d", topic, p, s.FirstUnsettled, s.HighWatermark)
	}
}

func jobs(prefix string, n int) (payloads []string) {
	for i := range n {
		payloads = append(payloads, fmt.Sprint(prefix, i))
	}
	return payloads
}

// Both sets exceed a batch of the mover: one by its count, one by its bytes.
func TestQ5DeadLettersMoveWithinASecondAndInOrder(t *testing.T) {
	for name, payloads := range map[string][]string{"many": jobs("m", 2049), "large": jobs(strings.Repeat("x", 200<<10), 7)} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 2, func(t *testing.T, w *world) {
				w.create("t", "n0")
				w.create("dead", "n1")
				w.sendDeadLetters("t", "dead", 1)
				w.commit("t", 0, payloads...)
				w.nackAll("t", 0)
				pass(time.Second)
				if got := w.stored("dead", 0); !slices.Equal(got, payloads) {
					t.Fatalf("%d dead letters, want %d in their order", len(got), len(payloads))
				}
				w.isSettled("t", 0)
			})
		})
	}
}

// The target stores the letters, but its responses are lost. It then gains a partition, which changes where keys belong.
func TestQ5LettersWhoseCommitIsUnconfirmedAreStoredOnce(t *testing.T) {
	for name, interrupt := range map[string]func(w *world){
		"retry":    func(*world) {},
		"restart":  func(w *world) { w.nodes[0].restart(func() {}) },
		"kill":     func(w *world) { w.nodes[0].kill(1); w.nodes[0].restart(func() {}) },
		"failover": func(w *world) { w.nodes[0].kill(1); w.nodes[1].succeed() },
		"transfer": func(w *world) { w.wish(0, "n1", "n0", "n2"); pass(5 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				w.copies()
				w.create("dead", "n2", "n2")
				w.sendDeadLetters("t", "dead", 2)
				payloads := jobs("m", 20)
				w.commit("t", 0, payloads...)
				w.loseCommits.Store(true)
				if n := w.nackAll("t", 0); n != 2*len(payloads) {
					t.Fatalf("%d deliveries of %d messages, want 2 each", n, len(payloads))
				}
				pass(time.Second)
				w.hasEach("dead", payloads, 1)
				w.addPartition("dead", "n2")
				interrupt(w)
				pass(2 * time.Second)
				w.loseCommits.Store(false)
				pass(time.Second) // no consumer opens the partition
				w.hasEach("dead", payloads, 1)
				w.isSettled("t", 0)
			})
		})
	}
}

func TestQ5AMessageThatDiesAgainAfterASeekIsANewLetter(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		v := w.create("t", "n0")
		w.create("dead", "n1")
		w.sendDeadLetters("t", "dead", 1)
		w.commit("t", 0, "m")
		w.nackAll("t", 0)
		pass(0) // the second death is in the same millisecond
		_, err := w.nodes[0].b.Seek(t.Context(), model.PartitionID{Topic: "t", Incarnation: v.ID}, model.TimeOldest)
		must(t, err)
		w.link("n0", "n1", fault{refuse: true}) // so that the letter is searched for
		w.nackAll("t", 0)
		pass(time.Second)
		w.link("n0", "n1", fault{})
		pass(time.Second)
		w.hasEach("dead", []string{"m"}, 2)
	})
}

// More partitions wait for the silent target than it may have batches.
func TestQ7ATargetThatIsDownHoldsUpNothingElse(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		const partitions = 33
		w.create("t", slices.Repeat([]string{"n0"}, partitions)...)
		w.create("dead", "n1")
		w.create("other", "n0")
		w.create("other.dead", "n2")
		w.sendDeadLetters("t", "dead", 1)
		w.sendDeadLetters("other", "other.dead", 1)
		w.changeTopic("t", func(v *model.TopicView) { v.MaxInFlight, v.MaxAckedAhead = 5, 5 })
		w.link("n0", "n1", fault{silent: true})
		var all []string
		for p := range partitions {
			payloads := jobs(fmt.Sprint(p, "-"), 20)
			w.commit("t", p, payloads...)
			if n := w.nackAll("t", p); n != len(payloads) {
				t.Fatalf("%d of %d messages were delivered while the first ones wait", n, len(payloads))
			}
			all = append(all, payloads...)
		}
		w.commit("other", 0, "m")
		w.nackAll("other", 0)
		pass(time.Second)
		w.hasEach("other.dead", []string{"m"}, 1)
		pass(time.Minute)
		w.link("n0", "n1", fault{})
		pass(time.Minute)
		w.hasEach("dead", all, 1)
	})
}

func TestQ7OneTargetPartitionThatIsDownHoldsUpOnlyItsLetters(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.create("t", "n0")
		w.create("dead", "n1", "n2")
		w.sendDeadLetters("t", "dead", 1)
		w.setDead("n1", true)
		var want [2][]string
		for _, payload := range jobs("m", 10) {
			p := model.KeyPartition([]byte(payload), 2)
			want[p] = append(want[p], payload)
			w.commit("t", 0, payload)
			w.nackAll("t", 0)
			if pass(time.Second); !slices.Equal(w.stored("dead", 1), want[1]) {
				t.Fatalf("the healthy partition has %v, want %v", w.stored("dead", 1), want[1])
			}
		}
		w.setDead("n1", false)
		if pass(time.Second); !slices.Equal(w.stored("dead", 0), want[0]) {
			t.Fatalf("the returned partition has %v, want %v", w.stored("dead", 0), want[0])
		}
	})
}

func TestQ7DyingMessagesAreDeliveredAgainWhenTheirTargetIsDeleted(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.create("t", "n0")
		w.create("dead", "n1")
		w.sendDeadLetters("t", "dead", 1)
		w.setDead("n1", true)
		w.commit("t", 0, "m")
		w.nackAll("t", 0)
		pass(time.Second)
		w.change(func(views map[string]*model.TopicView) { delete(views, "dead") })
		w.nodes[0].b.TopicChanged("dead", nil)
		ds, err := w.nodes[0].b.Consume(t.Context(), model.ConsumeRequest{Topic: "t", Max: 1})
		if must(t, err); len(ds) != 1 || ds[0].Count != 2 {
			t.Fatalf("deliveries without a dead-letter topic: %+v", ds)
		}
		w.nodes[0].b.TopicChanged("dead", w.create("dead", "n0"))
		pass(time.Minute) // the lease expires
		w.hasEach("dead", []string{"m"}, 1)
	})
}

// Every message fails always, so each must end up in the target exactly once.
func TestQ5EachMessageIsOneDeadLetterUnderRandomFaults(t *testing.T) {
	for seed := range uint64(testutil.Rounds(4)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) { deadLettersUnderFaults(w, seed) })
		})
	}
}

func deadLettersUnderFaults(w *world, seed uint64) {
	w.late = rand.New(rand.NewPCG(seed, 1))
	r := rand.New(rand.NewPCG(seed, 2))
	w.createCopied("t", 3)
	w.createCopied("dead", 3)
	w.sendDeadLetters("t", "dead", 2)
	var payloads []string
	for p := range 3 {
		payloads = append(payloads, jobs(fmt.Sprint(p, "-"), 100)...)
		w.commit("t", p, payloads[100*p:]...)
	}
	ctx, stop := context.WithCancel(w.t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer stop()
	all.Go(func() { w.watch(ctx, func(n *node) bool { return n.running() == nil || w.isDead(n.id) }) })
	for _, n := range w.nodes {
		all.Go(func() { n.failJobs(ctx) })
	}
	for range 6 {
		pass(time.Duration(r.IntN(4000)) * time.Millisecond)
		w.harm(r)
	}
	w.settled(time.Minute)
	pass(3 * time.Minute)
	w.hasEach("dead", payloads, 1)
	for p := range 3 {
		w.isSettled("t", p)
	}
}

// failJobs nacks the messages of t that the node leads, a few each second.
func (n *node) failJobs(ctx context.Context) {
	for clock.Sleep(ctx, clock.Real(), 300*time.Millisecond) {
		if b := n.running(); b != nil {
			ds, _ := b.Consume(ctx, model.ConsumeRequest{Topic: "t", Partition: model.AnyPartition, Max: 2})
			for _, d := range ds {
				_ = b.Settle(ctx, "t", model.Settlement{Handle: d.Handle, Op: model.Nack}) // else its lease expires
			}
		}
	}
}
