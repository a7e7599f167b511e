package nodes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// insist produces a message with an idempotency key through one node after the other until one says
// where it is, and then once more.
func insist(ctx context.Context, w *world, r *rand.Rand, key string) {
	m := ingress.Message{Content: model.Content{Payload: []byte(key)}, Partition: ingress.AnyPartition, IdempotencyKey: key}
	var at []ingress.Position
	for len(at) < 2 && ctx.Err() == nil {
		n := w.nodes[r.IntN(len(w.nodes))]
		w.mu.Lock()
		in := n.in
		w.mu.Unlock()
		if in != nil {
			if p, err := in.Commit(ctx, "t", m); err == nil {
				at = append(at, p)
				continue
			}
		}
		clock.Sleep(ctx, clock.Real(), 20*time.Millisecond)
	}
	if len(at) == 2 && at[0] != at[1] {
		w.t.Errorf("%s is at %+v and at %+v", key, at[0], at[1])
	}
}

// A message with an idempotency key is stored once, through whatever nodes it comes again, whichever
// answers are lost and nodes killed, with one copy and with three.
func TestP26KeyedMessagesAreStoredOnceUnderFaults(t *testing.T) {
	for seed := range testutil.Rounds(4) {
		for _, copies := range []int{1, 3} {
			t.Run(fmt.Sprint(copies, " copies, ", seed), func(t *testing.T) { keyedUnderFaults(t, uint64(seed), copies) })
		}
	}
}

func keyedUnderFaults(t *testing.T, seed uint64, copies int) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(seed, 1))
		if copies == 1 {
			w.create("t", "n0", "n1", "n2")
		} else {
			w.createCopied("t", 3)
		}
		ctx, stop := context.WithCancel(t.Context())
		var watching, producing sync.WaitGroup
		watching.Go(func() { w.watch(ctx, func(n *node) bool { return n.running() == nil || w.isDead(n.id) }) })
		for i := range 4 {
			producing.Go(func() {
				r := rand.New(rand.NewPCG(seed, uint64(10+i)))
				for n := range 200 {
					insist(ctx, w, r, fmt.Sprint(i, " ", n))
					clock.Sleep(ctx, clock.Real(), time.Duration(r.IntN(50))*time.Millisecond)
				}
			})
		}
		r := rand.New(rand.NewPCG(seed, 2))
		for range 4 {
			pass(time.Duration(r.IntN(1000)) * time.Millisecond)
			n := w.nodes[r.IntN(3)]
			if r.IntN(2) == 0 {
				n.kill(int64(r.Uint64()))
				pass(time.Duration(r.IntN(3000)) * time.Millisecond)
				n.start()
				n.hear()
				continue
			}
			w.cut(n, fault{lose: true, jitter: 20 * time.Millisecond})
			pass(time.Duration(r.IntN(3000)) * time.Millisecond)
			w.cut(n, fault{})
		}
		producing.Wait()
		stop()
		watching.Wait()
		pass(time.Second)
		counts := w.counts("t")
		for key, n := range counts {
			if n > 1 {
				t.Errorf("%s is stored %d times", key, n)
			}
		}
		if len(counts) != 800 {
			t.Errorf("%d messages are stored, want 800", len(counts))
		}
	})
}

// Who knows the key is asked; another message under it is refused, and a message that has none is not
// held up.
func TestP27KeyOfAnotherMessage(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.create("t", "n0", "n1")
		send := func(n *node, payload, key string) error {
			return n.in.Accept(t.Context(), "t", ingress.Message{Content: model.Content{Payload: []byte(payload)}, Partition: ingress.AnyPartition, IdempotencyKey: key})
		}
		must(t, send(w.nodes[0], "a", "k"))
		must(t, send(w.nodes[1], "a", "k"))
		for _, n := range w.nodes {
			if err := send(n, "b", "k"); fmt.Sprint(err) != model.ErrKeyReused.Error() {
				t.Errorf("%s: %v", n.id, err)
			}
		}
	})
}

// A key is used again once it is forgotten: that is another message, and a child gets it too, however long
// its owner was away.
func TestP26ChildGetsEveryUseOfAKey(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.create("t", "n0")
		w.create("c", "n1")
		w.attach("t", "c", 0)
		pass(time.Second)
		w.reach("n1", fault{refuse: true})
		use := func() {
			must(t, w.nodes[0].in.Accept(t.Context(), "t", ingress.Message{Content: model.Content{Payload: []byte("tick")}, Partition: ingress.AnyPartition, IdempotencyKey: "tick"}))
		}
		use()
		for i := range 5000 { // more than the child gets at once
			w.commit("t", 0, text("m%d", i))
		}
		pass(10*time.Minute + time.Second)
		use()
		w.nodes[0].stop()
		w.nodes[0].start()
		w.reach("n1", fault{})
		pass(2 * time.Minute)
		if parent, child := w.counts("t")["tick"], w.counts("c")["tick"]; parent != 2 || child != 2 {
			t.Errorf("the parent has it %d times, the child %d times", parent, child)
		}
	})
}

// A keyed batch of the largest size goes to an owner on another node as well.
func TestPB21LargeKeyedBatch(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.create("t", "n0")
		var ms []ingress.Message
		for i := range 15 {
			ms = append(ms, ingress.Message{Content: model.Content{Payload: make([]byte, 1<<20)}, Partition: 0, IdempotencyKey: fmt.Sprint(i)})
		}
		for range 2 {
			places, err := w.nodes[1].in.CommitMany(t.Context(), "t", ms)
			must(t, err)
			for i, p := range places {
				if p.Offset != int64(i) {
					t.Errorf("message %d is at %+v", i, p)
				}
			}
		}
	})
}
