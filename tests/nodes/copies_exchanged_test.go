package nodes

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/catalog"
	"github.com/narad-mq/narad/internal/commitlog"
	"github.com/narad-mq/narad/internal/disk"
	"github.com/narad-mq/narad/internal/disktest"
	"github.com/narad-mq/narad/internal/model"
)

// The leader has lost its directory, and the only other copy its volume. After 10 minutes it is to go on (RS-4a).
func TestRS4aWaitForAnExchangedCopyEnds(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(8))
		pass(5 * time.Second)
		n0.restart(n0.loseDirectory)
		n1.restart(n1.wipe)
		v, _ := w.Topic("t")
		set := v.Sets[0].WithInSync([]model.Volume{n0.volume()}, 2) // as the controller does
		w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Epoch: set.Epoch, Set: set}})
		var err error
		for range 12 {
			pass(time.Minute)
			w.consumeFor(1, map[int64]bool{})
			if err = n0.store(1); err == nil {
				return
			}
		}
		t.Errorf("after 12 minutes: %v; %+v", err, w.set())
	})
}

// Three copies become five, and one of the three is lost before the new ones are there (RS-13).
func TestRS13RaisingThreeToFiveNeedsNoMoreThanBefore(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.store(1))
		w.nodes[2].kill(1)
		must(t, n0.store(1))
		w.alter(func(v *model.Topic) { v.Replicas = 5 })
		pass(time.Second)
		must(t, n0.store(1))
	})
}

// The other copy's disk was only not mounted, and is back within the 10 minutes. With min_in_sync 1 the
// controller sees no shortage, so only the leader can find out.
func TestRS4aVolumeThatComesBackIsAsked(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		w.alter(func(v *model.Topic) { v.MinInSync = 1 })
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(8))
		pass(5 * time.Second)
		n1.stop()
		n0.restart(n0.loseDirectory)
		got := map[int64]bool{}
		w.consumeFor(10, got)
		old := n1.fs
		n1.restart(n1.wipe)
		pass(10 * time.Second)
		n1.restart(func() { n1.fs = old; n1.wiped.Add(-1) })
		if w.consumeFor(60, got); len(got) != 8 {
			t.Errorf("%d of 8 messages after a minute: %+v", len(got), w.set())
		}
	})
}

// The follower of an idle partition comes back with another volume. The old one stays eligible, and has
// confirmed all there is.
func TestRS3bExchangedVolumeDoesNotComeBackIntoSync(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n1 := w.nodes[1]
		must(t, w.nodes[0].store(3))
		pass(5 * time.Second)
		old := n1.volume()
		n1.restart(n1.wipe)
		w.link("n0", "n1", fault{delay: 100 * time.Millisecond})
		v, _ := w.Topic("t")
		set := v.Sets[0].WithInSync([]model.Volume{w.nodes[0].volume()}, 2) // as the controller does
		w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Epoch: set.Epoch, Set: set}})
		for range 50 {
			if pass(100 * time.Millisecond); slices.Contains(w.set().InSync, old) {
				t.Fatalf("%+v", w.set())
			}
		}
		if !slices.Contains(w.set().InSync, n1.volume()) {
			t.Errorf("the new volume is not in sync: %+v", w.set())
		}
	})
}

// checkCopies is what a node does at its start, after its recovery.
func (n *node) checkCopies(older bool) {
	n.older.Store(older)
	ctx, cancel := context.WithTimeout(n.w.t.Context(), time.Minute)
	defer cancel()
	if err := n.running().CheckCopies(ctx, records{n}.Range); err != nil {
		n.w.t.Errorf("%s is left with copies in doubt: %v", n.id, err)
	}
	n.older.Store(false)
}

// Nobody asks for anything, and the partition's leader has what the copy once confirmed.
func TestRS3cIdleCopyInDoubtIsBroughtUpToDate(t *testing.T) {
	for _, tc := range []struct {
		name   string
		node   int
		older  bool
		closed bool // the leader's log
	}{
		{"follower without directory", 1, false, false}, {"the same of a closed leader", 1, false, true},
		{"leader without directory", 0, false, true}, {"follower that was put back", 1, true, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				w.copies()
				n := w.nodes[tc.node]
				must(t, w.nodes[0].store(8))
				pass(5 * time.Second)
				if tc.closed {
					w.nodes[0].restart(func() {})
				}
				n.restart(func() {
					if n.loseDirectory(); tc.older {
						must(t, disk.MkdirDurable(n.fs, logDir))
					}
				})
				n.checkCopies(tc.older)
				pass(time.Minute)
				if st, _, err := commitlog.Describe(n.fs, logDir); err != nil || st.SizeBytes == 0 || !w.set().Settled() {
					t.Errorf("%+v, %v; %+v", st, err, w.set())
				}
				epoch := w.set().Epoch
				w.nodes[2].restart(func() {})
				w.nodes[2].checkCopies(false)
				if pass(time.Minute); w.set().Epoch != epoch {
					t.Errorf("the start of a sound copy has changed the set: %+v", w.set())
				}
			})
		})
	}
}

// A volume counts as put back when it was copied to another disk. Here it is the only one that is whole.
func TestRS3cCopyInDoubtIsNotGivenUpForOneThatLostMore(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		w.alter(func(v *model.Topic) { v.MinInSync = 1 })
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(8))
		pass(5 * time.Second)
		n0.restart(n0.loseDirectory)
		n1.restart(func() {})
		n1.checkCopies(true)
		got := map[int64]bool{}
		if w.consumeFor(10, got); len(got) != 8 {
			t.Errorf("%d of 8 messages: %+v", len(got), w.set())
		}
	})
}

// backUp is a copy of a stopped node's volume.
func (n *node) backUp() *disktest.Sim {
	t, to := n.w.t, disktest.NewSim(9)
	to.SetNow(time.Now)
	for dirs := []string{dataDir}; len(dirs) > 0; dirs = dirs[1:] {
		must(t, disk.MkdirDurable(to, dirs[0]))
		infos, err := n.fs.List(dirs[0])
		must(t, err)
		for _, i := range infos {
			name := dirs[0] + "/" + i.Name
			if i.IsDir {
				dirs = append(dirs, name)
				continue
			}
			b, err := disk.ReadFile(n.fs, name, 1<<28)
			must(t, err)
			must(t, disk.WriteFileAtomic(to, name, b))
		}
	}
	return to
}

// Both stop. The leader's volume is put back, and the other starts a while after it.
func TestRS3cLeaderThatWasPutBackWaitsForTheCopyThatIsAway(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		w.alter(func(v *model.Topic) { v.MinInSync = 1 })
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(4))
		pass(5 * time.Second)
		var backup *disktest.Sim
		n0.restart(func() { backup = n0.backUp() })
		must(t, n0.store(4))
		pass(5 * time.Second)
		n1.stop()
		n0.restart(func() { n0.fs = backup })
		checked := make(chan struct{})
		go func() { defer close(checked); n0.checkCopies(true) }()
		if pass(20 * time.Second); !n0.older.Load() {
			t.Error("the doubt has ended, though no copy has answered")
		}
		n1.restart(func() {})
		<-checked
		got := map[int64]bool{}
		if w.consumeFor(20, got); len(got) != 8 || !w.set().Settled() {
			t.Errorf("%d of 8 messages: %+v", len(got), w.set())
		}
	})
}

func TestRS3cCopyInDoubtAsksALeaderThatStartsLate(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(8))
		pass(5 * time.Second)
		n0.stop()
		n1.restart(n1.loseDirectory)
		time.AfterFunc(20*time.Second, func() { n0.start(); n0.hear() })
		n1.checkCopies(false)
		if pass(time.Minute); !n1.holdsLog() || !w.set().Settled() {
			t.Errorf("%+v", w.set())
		}
	})
}
