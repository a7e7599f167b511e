package nodes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// ReadReplica implements replica.Sender.
func (l wire) ReadReplica(ctx context.Context, to string, r peer.ReplicaRead) (c commitlog.Chunk, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	err = l.send(ctx, to, func(n *node) (err error) {
		b := n.running()
		if b == nil {
			return peer.ErrUnreached
		}
		c, err = b.ReadReplica(ctx, r)
		return err
	})
	return c, err
}

func payloadAt(offset int64) string { return fmt.Sprint("message ", offset) }

// damaged is t with the offsets 0 to 5, of which its child has the first, and nodes that were stopped
// and have lost some each. The leader is left to be started.
func (w *world) damaged(lost ...[]int64) {
	w.withChild()
	w.nodes[0].e.Halt("t", 0)
	for offset := range int64(5) {
		w.commit("t", 0, payloadAt(offset+1))
	}
	pass(3 * time.Second)
	w.nodes[0].stop()
	for i, offsets := range lost {
		if n := w.nodes[i]; i == 0 {
			n.damage(offsets)
		} else {
			n.restart(func() { n.damage(offsets) })
		}
	}
}

func (n *node) damage(offsets []int64) {
	n.harm(".log", func(name string) error {
		return n.fs.Corrupt(name, func(b []byte) []byte {
			for _, offset := range offsets {
				b[bytes.Index(b, []byte(payloadAt(offset)))] ^= 1
			}
			return b
		})
	})
}

// delivered wants the consumers and the child of a damaged t to get just these offsets, and the first.
func (w *world) delivered(got map[int64]bool, offsets ...int64) {
	w.t.Helper()
	w.consumeFor(15, got)
	if have := slices.Sorted(maps.Keys(got)); !slices.Equal(have, append([]int64{0}, offsets...)) {
		w.t.Errorf("consumers got %v, want 0 and %v", have, offsets)
	}
	want := []string{"first"}
	for _, offset := range offsets {
		want = append(want, payloadAt(offset))
	}
	w.copied("c", want)
}

func TestRS4bOnlyWhatEveryCopyLostIsPassedOver(t *testing.T) {
	for name, c := range map[string]struct {
		lost [][]int64
		want []int64
	}{
		"the leader":       {[][]int64{{2}}, []int64{1, 2, 3, 4, 5}},
		"each another":     {[][]int64{{1, 2, 3}, {1, 3, 4}, {2, 4}}, []int64{1, 2, 3, 4, 5}},
		"all the same":     {[][]int64{{2}, {2}, {2}}, []int64{1, 3, 4, 5}},
		"all a part of it": {[][]int64{{1, 2, 3, 4}, {1, 2, 4}, {1, 3, 4}}, []int64{2, 3, 5}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				w.damaged(c.lost...)
				w.nodes[0].restart(func() {})
				w.delivered(map[int64]bool{}, c.want...)
				q, backedUp := w.queue(), 0
				for r := (peer.LogRange{Topic: "t", Incarnation: q.Incarnation, From: 1, Until: 6}); r.From < r.Until; {
					f, err := w.leader().running().Frames(t.Context(), r)
					must(t, err)
					n, err := f.Chunk.Check(q.Incarnation, 0, r.From)
					must(t, err)
					backedUp, r.From = backedUp+int(n), f.Chunk.Next
				}
				if backedUp != len(c.want) {
					t.Errorf("a backup gets %d of %v", backedUp, c.want)
				}
			})
		})
	}
}

func TestRS4bDamagedRecordsWaitForACopyThatIsAway(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.damaged([]int64{2}, nil, []int64{2})
		w.nodes[1].stop()
		w.nodes[0].restart(func() {})
		got := map[int64]bool{}
		if w.consumeFor(40, got); len(got) != 5 || w.inSync("t") != 2 {
			t.Errorf("meanwhile consumers got %v, with %d in sync", got, w.inSync("t"))
		}
		if _, _, err := w.nodes[0].running().Read(t.Context(), "t", 0, 2); !errors.Is(err, model.ErrNotEnoughReplicas) {
			t.Errorf("a replay: %v", err)
		}
		w.nodes[1].restart(func() {})
		w.delivered(got, 1, 2, 3, 4, 5)
	})
}

func TestRS4aChildrenDoNotPassOverTheEndThatALeaderLost(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.damaged([]int64{5})
		w.nodes[1].stop()
		w.nodes[2].stop()
		w.nodes[0].restart(func() {})
		if s, _ := w.nodes[0].running().Slab("t", w.queue().Incarnation, 0, nil, 5, commitlog.SlabLimit{}); s.Skipped > 0 {
			t.Errorf("no copy was heard: %+v", s)
		}
		w.nodes[1].restart(func() {})
		w.nodes[2].restart(func() {})
		w.delivered(map[int64]bool{}, 1, 2, 3, 4, 5)
	})
}

// The leader's disk takes a commit, and for a moment does not give it back.
func TestRS2NoCopyConfirmsWhatItPassedOver(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n := w.nodes[0]
		w.commit("t", 0, "first")
		n.fs.Fail(disktest.Rule{Op: disktest.OpRead, Path: "*.log"})
		time.AfterFunc(time.Second/2, n.fs.ClearRules)
		must(t, n.storeFrames(t.Context(), "t"))
		n.kill(1)
		defer w.watchKills()()
		pass(5 * time.Second)
		n.wipe()
		n.restart(func() {})
		got := map[int64]bool{}
		if w.consumeFor(10, got); len(got) != 3 {
			t.Errorf("got %v", got)
		}
	})
}

func TestRS4bMoveWaitsForTheCopyThatHasWhatIsDamaged(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.twoOfThree()
		n0 := w.nodes[0]
		w.commit("t", 0, "first")
		w.commit("t", 0, payloadAt(1))
		w.commit("t", 0, "last")
		n0.restart(func() { n0.damage([]int64{1}) })
		w.link("n0", "n1", fault{refuse: true})
		w.wish(0, "n0", "n2")
		pass(time.Second / 2)
		w.link("n0", "n1", fault{})
		pass(time.Minute)
		w.nodes[1].stop()
		got := map[int64]bool{}
		if w.consumeFor(5, got); len(got) != 3 {
			t.Errorf("got %v", got)
		}
	})
}

// What took longer to get than other copies wait for is sent all the same.
func TestRS4bMoveEndsWithASlowLender(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.twoOfThree()
		n0 := w.nodes[0]
		w.commit("t", 0, "first")
		w.commit("t", 0, payloadAt(1))
		w.commit("t", 0, "last")
		n0.restart(func() { n0.damage([]int64{1}) })
		w.link("n0", "n1", fault{delay: 1200 * time.Millisecond})
		w.wish(0, "n0", "n2")
		w.settled(time.Minute)
		w.nodes[1].stop()
		got := map[int64]bool{}
		if w.consumeFor(5, got); len(got) != 3 {
			t.Errorf("got %v", got)
		}
	})
}

// The only other copy is away for 20 s, and is replaced at once (RS-13).
func TestRS4bReplacementWaitsForTheCopyThatHasWhatIsDamaged(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.twoOfThree()
		n0, n1 := w.nodes[0], w.nodes[1]
		w.commit("t", 0, "first")
		w.commit("t", 0, payloadAt(1))
		w.commit("t", 0, "last")
		pass(3 * time.Second)
		n1.kill(1)
		n0.restart(func() { n0.damage([]int64{1}) })
		pass(5 * time.Second)
		w.wish(0, "n0", "n2")
		pass(15 * time.Second)
		n1.restart(func() {})
		w.settled(time.Minute)
		n1.stop()
		got := map[int64]bool{}
		if w.consumeFor(5, got); len(got) != 3 {
			t.Errorf("got %v", got)
		}
	})
}

func TestRS4bReplacementGetsTheGapInTheEnd(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.twoOfThree()
		n0 := w.nodes[0]
		w.commit("t", 0, "first")
		w.commit("t", 0, payloadAt(1))
		w.commit("t", 0, "last")
		w.nodes[1].kill(1)
		n0.restart(func() { n0.damage([]int64{1}) })
		pass(5 * time.Second)
		w.wish(0, "n0", "n2")
		w.settled(11 * time.Minute)
		w.commitsWithin(1)
	})
}
