package nodes

import (
	"context"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/cluster/replicaset"
	"github.com/narad-mq/narad/internal/queue/replica"
	"github.com/narad-mq/narad/internal/storage/commitlog"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// checkCopies is what a node does at its start, after its recovery.
func (n *node) checkCopies(older bool) {
	n.older.Store(older)
	ctx, cancel := context.WithTimeout(n.w.t.Context(), time.Minute)
	defer cancel()
	if err := n.running().VerifyReplicas(ctx, records{n}.Range); err != nil {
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

// takeOverBy is the controller's change for a leader that is silent.
func (w *world) takeOverBy(n *node, minInSync int) {
	v, _ := w.Topic("t")
	set, ok := replicaset.FailOver(*v.Sets[0], minInSync, func(v model.Volume) bool { return v == n.volume() })
	if !ok {
		w.t.Fatalf("no takeover: %+v", w.set())
	}
	w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Epoch: v.Sets[0].Epoch, Set: set}})
}

// The follower of two is put back, and the leader goes away before it has heard of that. A third gets a copy.
func TestRS3cCopyThatWasPutBackTakesOverInDoubt(t *testing.T) {
	for _, eligible := range []bool{false, true} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.twoOfThree()
			n0, n1 := w.nodes[0], w.nodes[1]
			must(t, n0.store(4))
			pass(5 * time.Second)
			var backup *disktest.Sim
			n1.restart(func() { backup = n1.backUp() })
			must(t, n0.store(4))
			pass(5 * time.Second)
			if n1.stop(); eligible {
				v, _ := w.Topic("t")
				w.changeReplicas([]catalog.ReplicaChange{replica.RequestRecheck(v, 0)}) // any news for the copy
				pass(5 * time.Second)
			}
			w.link("n0", "n1", fault{lose: true})
			n1.restart(func() { n1.fs = backup })
			checked := make(chan struct{})
			go func() { defer close(checked); n1.checkCopies(true) }()
			pass(time.Second / 2)
			n0.stop()
			w.link("n0", "n1", fault{})
			pass(3 * time.Second)
			w.takeOverBy(n1, 2)
			w.wish(0, "n1", "n2")
			if pass(20 * time.Second); n1.store(1) == nil {
				t.Errorf("eligible %t: offsets are given out again", eligible)
			}
			n0.restart(func() {})
			<-checked
			got := map[int64]bool{}
			if w.consumeFor(30, got); len(got) != 8 {
				t.Errorf("eligible %t: %d of 8 messages: %+v", eligible, len(got), w.set())
			}
		})
	}
}

// Another partition keeps the node's mark.
func TestRS3cCopyThatWasCheckedIsNotDoubtedAgain(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		w.alter(func(v *model.Topic) { v.MinInSync = 1 })
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(4))
		pass(5 * time.Second)
		n1.restart(func() {})
		n1.checkCopies(true)
		n1.older.Store(true)
		n0.kill(1)
		w.takeOverBy(n1, 1)
		pass(3 * time.Second)
		must(t, n1.store(1))
	})
}

// Should its leader die now it takes over, and only an empty log knows of its loss.
func TestRS3cCopyThatLostItsDirectoryGetsNothingWhileItMayLead(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.twoOfThree()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(4))
		must(t, n0.store(4))
		pass(5 * time.Second)
		n1.restart(n1.loseDirectory)
		w.link("n0", metadata, fault{delay: time.Second / 2})
		checked := make(chan struct{})
		go func() { defer close(checked); n1.checkCopies(false) }()
		for epoch := w.set().Epoch + 1; w.set().Epoch <= epoch; pass(10 * time.Millisecond) { // the first change is its doubt
			if st, _, _ := commitlog.Describe(n1.fs, logDir); st.SizeBytes > 0 {
				t.Fatalf("it has %d bytes: %+v", st.SizeBytes, w.set())
			}
		}
		<-checked
		w.settled(time.Minute)
	})
}

// The leader stops while the change that takes its successor out is on its way.
func TestRS9NothingIsHandedToACopyThatLacksRecords(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(4))
		pass(5 * time.Second)
		n1.restart(n1.loseDirectory)
		w.link("n0", metadata, fault{delay: 3 * time.Second})
		v, _ := w.Topic("t")
		w.changeReplicas([]catalog.ReplicaChange{replica.RequestRecheck(v, 0)})
		n0.hear()
		pass(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		n0.running().TransferAll(ctx, records{n0}.Range, func(string) bool { return true })
		had, _, _ := commitlog.Describe(n0.fs, logDir)
		has, _, _ := commitlog.Describe(w.leader().fs, logDir) // n1's too, if it was refilled meanwhile
		if w.leader() == n0 || has.SizeBytes != had.SizeBytes {
			t.Errorf("the leader has %d of %d bytes: %+v", has.SizeBytes, had.SizeBytes, w.set())
		}
	})
}
