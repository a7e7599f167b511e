package nodes

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/queue/ingress"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// schedule produces a message to t through any running node until one confirms it.
func (w *world) schedule(r *rand.Rand, payload string, delay time.Duration) {
	m := ingress.Message{Partition: ingress.AnyPartition, IdempotencyKey: payload}
	m.Payload, m.Attrs = []byte(payload), m.Attrs.WithDueAt(time.Now().Add(delay).UnixMilli())
	for ; ; clock.Sleep(w.t.Context(), clock.Real(), 20*time.Millisecond) {
		w.mu.Lock()
		in := w.nodes[r.IntN(len(w.nodes))].in
		w.mu.Unlock()
		if in != nil && in.Accept(w.t.Context(), "t", m) == nil {
			return
		}
	}
}

// wantReleased checks that t holds n different visible messages, none committed before it was due or after
// the time by. Reading opens a partition, so by shows that its leader did not wait for a request.
func (w *world) wantReleased(n int, by time.Time) {
	w.t.Helper()
	v, _ := w.Topic("t")
	seen := map[string]string{}
	for p := range v.Partitions {
		s, err := w.node(v.OwnerOf(p)).running().Slab("t", v.ID, p, nil, 0, commitlog.SlabLimit{MaxRecords: 10 * n})
		must(w.t, err)
		for _, r := range s.Records {
			this := fmt.Sprintf("%d/%d %+v at %d", p, r.Offset, r.Attrs.Mark(), r.CommittedAt)
			if before := seen[string(r.Payload)]; before != "" || r.CommittedAt < r.Attrs.DueAt() || r.CommittedAt > by.UnixMilli() {
				w.t.Errorf("%s is due at %d and stored as %q and %q", r.Payload, r.Attrs.DueAt(), before, this)
			}
			seen[string(r.Payload)] = this
		}
	}
	if len(seen) != n {
		w.t.Errorf("%d messages were released, want %d", len(seen), n)
	}
}

func TestQ10ANewLeaderReleasesWithoutARequest(t *testing.T) {
	for name, change := range map[string]func(w *world){
		"restart":  func(w *world) { w.nodes[0].restart(func() {}) },
		"crash":    func(w *world) { w.nodes[0].kill(1); w.nodes[0].start(); w.nodes[0].hear() },
		"failover": func(w *world) { w.nodes[0].kill(1); w.nodes[1].succeed() },
		"move":     func(w *world) { w.wish(0, "n2", "n1") },
		"move to a blank node": func(w *world) {
			w.wish(0, "n0", "n1")
			w.settled(time.Minute)
			w.nodes[2].restart(w.nodes[2].loseDirectory)
			w.wish(0, "n2", "n1")
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				w.withChild()
				pass(time.Second)
				due := time.Now().Add(90 * time.Second)
				w.schedule(rand.New(rand.NewPCG(1, 1)), "later", time.Until(due))
				change(w)
				pass(time.Until(due) - time.Second)
				w.copied("c", []string{"first"})
				pass(20 * time.Second)
				if w.copied("c", []string{"first", "later"}) > 0 {
					t.Error("the child got a message twice")
				}
				w.wantReleased(2, due.Add(time.Second))
			})
		})
	}
}

func TestQ10ScheduledMessagesAreReleasedOnceUnderFaults(t *testing.T) {
	for seed := range testutil.Rounds(3) {
		for _, copies := range []int{1, 3} {
			t.Run(fmt.Sprint(copies, " copies, ", seed), func(t *testing.T) { scheduledUnderFaults(t, uint64(seed), copies) })
		}
	}
}

func scheduledUnderFaults(t *testing.T, seed uint64, copies int) {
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
		producing.Go(func() {
			r := rand.New(rand.NewPCG(seed, 3))
			for n := range 200 {
				w.schedule(r, fmt.Sprint(n), time.Duration(r.IntN(8000))*time.Millisecond)
				clock.Sleep(w.t.Context(), clock.Real(), time.Duration(r.IntN(50))*time.Millisecond)
			}
		})
		r := rand.New(rand.NewPCG(seed, 2))
		for range 6 {
			pass(time.Duration(r.IntN(1000)) * time.Millisecond)
			n, away := w.nodes[r.IntN(3)], time.Duration(r.IntN(5000))*time.Millisecond
			if r.IntN(2) == 0 {
				n.kill(int64(r.Uint64()))
				pass(away)
				n.start()
				n.hear()
			} else {
				w.cut(n, fault{lose: true, jitter: 20 * time.Millisecond})
				pass(away)
				w.cut(n, fault{})
			}
		}
		producing.Wait()
		pass(30 * time.Second)
		stop()
		watching.Wait()
		by := time.Now()
		pass(time.Second)
		w.wantReleased(200, by)
	})
}
