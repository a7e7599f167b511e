package nodes

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
	"github.com/narad-mq/narad/internal/storage/disk"
)

// harm does something to those files of partition 0 of t whose names end so.
func (n *node) harm(suffix string, f func(name string) error) {
	infos, err := n.fs.List(logDir)
	must(n.w.t, err)
	for _, i := range infos {
		if strings.HasSuffix(i.Name, suffix) {
			must(n.w.t, f(logDir+"/"+i.Name))
		}
	}
}

func (n *node) loseLastCommit() {
	n.harm(".log", func(name string) error { return n.fs.Corrupt(name, func(b []byte) []byte { return b[:len(b)-1] }) })
}

func (n *node) loseDirectory() {
	n.harm("", n.fs.Remove)
	must(n.w.t, n.fs.Remove(logDir))
}

// rested is two commits of four messages, and a leader that has not opened its log since.
func (w *world) rested(minInSync int) {
	w.copies()
	w.alter(func(v *model.Topic) { v.MinInSync = minInSync })
	must(w.t, w.nodes[0].store(4))
	must(w.t, w.nodes[0].store(4))
	pass(3 * time.Second)
	w.nodes[0].restart(func() {})
}

func (w *world) leader() *node {
	v, _ := w.Topic("t")
	return w.node(v.Sets[0].Leader)
}

// consumeFor acks all that whoever leads hands out in so many seconds, and notes the offsets.
func (w *world) consumeFor(seconds int, got map[int64]bool) {
	for range seconds {
		if b := w.leader().running(); b != nil {
			ds, _ := b.Consume(w.t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 100})
			for _, d := range ds {
				got[d.Offset] = true
				_ = b.Settle(w.t.Context(), "t", model.Settlement{Handle: d.Handle, Op: model.Ack}) // or it comes again
			}
		}
		pass(time.Second)
	}
}

// A disk loses committed records of an idle partition, and its node leads before anybody has seen that.
func TestRS4aLeaderThatLostRecordsGivesWay(t *testing.T) {
	harms := map[string]func(n *node){
		"end":         (*node).loseLastCommit,
		"end and hwm": func(n *node) { n.loseLastCommit(); n.harm("hwm", n.fs.Remove) },
		"segments":    func(n *node) { n.harm(".log", n.fs.Remove) },
		"all files":   func(n *node) { n.harm("", n.fs.Remove) },
		"directory":   (*node).loseDirectory,
	}
	ways := map[string]func(w *world, harm func(*node)){
		"restart": func(w *world, harm func(*node)) { w.nodes[0].restart(func() { harm(w.nodes[0]) }) },
		"takeover": func(w *world, harm func(*node)) {
			w.nodes[1].restart(func() { harm(w.nodes[1]) })
			w.nodes[0].kill(1)
		},
		"hand-over": func(w *world, harm func(*node)) {
			w.nodes[1].restart(func() { harm(w.nodes[1]) })
			w.nodes[0].running().TransferAll(w.t.Context(), w.Range, func(string) bool { return true })
			w.nodes[0].stop()
		},
	}
	for what, harm := range harms {
		for how, lead := range ways {
			for _, minInSync := range []int{1, 2} {
				bubble(t, 3, func(t *testing.T, w *world) {
					w.rested(minInSync)
					lead(w, harm)
					ctx, stop := context.WithCancel(t.Context())
					go w.watch(ctx, func(n *node) bool { return n.running() == nil })
					got := map[int64]bool{}
					w.consumeFor(15, got)
					err := w.leader().store(1)
					w.consumeFor(2, got)
					stop()
					if len(got) != 9 || err != nil || w.inSync("t") < 2 {
						t.Errorf("%s lost, %s, min_in_sync %d: %d of 9 messages, %d in sync, %v", what, how, minInSync, len(got), w.inSync("t"), err)
					}
				})
			}
		}
	}
}

// All nodes were down, and the one that lost records is back long before the others.
func TestRS4aLeaderThatLostRecordsWaitsForWhoMayLead(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		w.nodes[1].stop()
		w.nodes[2].stop()
		w.nodes[0].restart(w.nodes[0].loseLastCommit)
		got := map[int64]bool{}
		w.consumeFor(10, got)
		w.nodes[1].restart(func() {})
		w.nodes[2].restart(func() {})
		if w.consumeFor(10, got); len(got) != 8 {
			t.Errorf("%d of 8 messages", len(got))
		}
	})
}

// What every copy has lost is passed over, and the lead comes to rest.
func TestRS4aAllCopiesLostTheSame(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		for _, n := range w.nodes {
			n.restart(n.loseLastCommit)
		}
		got := map[int64]bool{}
		w.consumeFor(15, got)
		before, _ := w.Topic("t")
		w.consumeFor(5, got)
		must(t, w.leader().store(1))
		w.consumeFor(2, got)
		if v, _ := w.Topic("t"); len(got) != 5 || !v.Sets[0].Settled() || v.Sets[0].Epoch != before.Sets[0].Epoch {
			t.Errorf("got %v; %+v, then %+v", got, before.Sets[0], v.Sets[0])
		}
	})
}

// Nobody consumes the parent, and nothing is produced.
func TestRS4cChildGetsWhatWasInALostDirectory(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.withChild()
		w.nodes[0].e.Halt("t", 0)
		w.commit("t", 0, "last")
		pass(3 * time.Second)
		w.nodes[0].restart(w.nodes[0].loseDirectory)
		pass(time.Minute)
		w.copied("c", []string{"first", "last"})
	})
}

func (w *world) extent() (peer.Extent, error) {
	return w.leader().running().Extent(w.t.Context(), peer.LogRange{Topic: "t", Incarnation: w.queue().Incarnation})
}

func TestRS4cBackupTakesNoLostDirectoryForEmpty(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		w.nodes[0].restart(w.nodes[0].loseDirectory)
		if x, err := w.extent(); err == nil {
			t.Errorf("at once: %+v", x)
		}
		pass(10 * time.Second)
		if x, err := w.extent(); err != nil || x.End != 8 {
			t.Errorf("later: %+v, %v", x, err)
		}
	})
}

func TestRS4cPartitionThatNeverHadAMessageIsEmpty(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		w.nodes[2].stop()
		if x, err := w.extent(); err != nil || x.End != 0 {
			t.Errorf("%+v, %v", x, err)
		}
		b := w.nodes[0].running()
		_, err := b.Seek(t.Context(), w.queue(), model.TimeOldest)
		must(t, err)
		_, err = b.Purge(t.Context(), w.queue(), model.PurgeRequest{Storage: true})
		must(t, err)
		must(t, w.nodes[0].store(1))
	})
}

// The leader's files are whole, and those of an earlier day: nothing in them tells of a loss.
func TestRS4cNoOlderLogIsTakenForAll(t *testing.T) {
	ends := map[string]func(w *world) (int64, error){
		"backup": func(w *world) (int64, error) { x, err := w.extent(); return x.End, err },
		"offsets": func(w *world) (int64, error) {
			return w.leader().running().OffsetAt(w.t.Context(), w.queue(), model.TimeNewest)
		},
	}
	for who, end := range ends {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.rested(2)
			n, older := w.nodes[0], map[string][]byte{}
			n.harm("", func(name string) (err error) {
				older[name], err = disk.ReadFile(n.fs, name, 1<<20)
				return err
			})
			must(t, n.store(4))
			pass(3 * time.Second)
			n.restart(func() {
				n.harm("", n.fs.Remove)
				for name, b := range older {
					must(t, disk.WriteFileAtomic(n.fs, name, b))
				}
			})
			if at, err := end(w); err == nil {
				t.Errorf("%s: at once it ends at %d of 12", who, at)
			}
			pass(10 * time.Second)
			if at, err := end(w); err != nil || at != 12 {
				t.Errorf("%s: later it ends at %d of 12, %v", who, at, err)
			}
		})
	}
}

func TestRS4cBackupOutlastsCopiesThatAreDown(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(2)
		w.nodes[1].kill(1)
		w.nodes[2].kill(1)
		_, _ = w.extent() // a backup tries again
		pass(10 * time.Second)
		if x, err := w.extent(); err != nil || x.End != 8 {
			t.Errorf("it ends at %d of 8, %v", x.End, err)
		}
	})
}

// After a power cut no copy knows how far its records are committed.
func TestRS4cEmptyLeaderCutsNoCopyThatMayLead(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		must(t, w.nodes[0].store(8))
		for _, n := range w.nodes {
			n.kill(1)
		}
		w.nodes[0].loseDirectory()
		for _, n := range w.nodes {
			n.start()
			n.hear()
		}
		got := map[int64]bool{}
		if w.consumeFor(15, got); len(got) != 8 || w.inSync("t") != 3 {
			t.Errorf("%d of 8 messages, %d in sync", len(got), w.inSync("t"))
		}
	})
}

func TestRS4cReadOfEmptyLeaderTakesNoCopyOut(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(1)
		w.nodes[1].stop()
		w.nodes[2].stop()
		w.nodes[0].restart(w.nodes[0].loseDirectory)
		got := map[int64]bool{}
		w.consumeFor(10, got)
		w.nodes[1].restart(func() {})
		w.nodes[2].restart(func() {})
		if w.consumeFor(15, got); len(got) != 8 || w.inSync("t") != 3 {
			t.Errorf("%d of 8 messages, %d in sync", len(got), w.inSync("t"))
		}
	})
}

func TestRS4cEmptyLeaderGoesOnAloneWhereOneIsEnough(t *testing.T) {
	for _, purge := range []bool{false, true} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.copies()
			w.alter(func(v *model.Topic) { v.MinInSync = 1 })
			w.nodes[1].stop()
			w.nodes[2].stop()
			w.nodes[0].restart(func() {})
			w.consumeFor(5, map[int64]bool{})
			if purge {
				_, err := w.nodes[0].running().Purge(t.Context(), w.queue(), model.PurgeRequest{Storage: true})
				must(t, err)
			}
			must(t, w.nodes[0].store(1))
		})
	}
}

// powerCut kills all nodes right after two commits of four messages, so that nothing but the records
// tells of the second, and starts those named after harm was done.
func (w *world) powerCut(harm func(), back ...int) {
	w.copies()
	must(w.t, w.nodes[0].store(4))
	must(w.t, w.nodes[0].store(4))
	for _, n := range w.nodes {
		n.kill(1)
	}
	harm()
	for _, i := range back {
		w.nodes[i].start()
		w.nodes[i].hear()
	}
}

// The copies have the last commit, and none knows that it was committed.
func TestRS4dLeaderTakesTheEndOfItsLogFromACopy(t *testing.T) {
	for _, losers := range [][]int{{0}, {0, 1}, {0, 2}} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.powerCut(func() {
				for _, i := range losers {
					w.nodes[i].loseLastCommit()
				}
			}, 0, 1, 2)
			must(t, w.nodes[0].store(1)) // the first thing it is asked
			got := map[int64]bool{}
			if w.consumeFor(15, got); len(got) != 9 || w.inSync("t") != 3 {
				t.Errorf("%v lost the last commit: %d of 9 messages, %d in sync", losers, len(got), w.inSync("t"))
			}
		})
	}
}

func TestRS4dEndComesFromACopyThatIsBackLate(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.powerCut(w.nodes[0].loseLastCommit, 0)
		if err := w.nodes[0].store(1); !errors.Is(err, model.ErrNotEnoughReplicas) {
			t.Errorf("a commit of the leader alone: %v", err)
		}
		got := map[int64]bool{}
		w.consumeFor(10, got)
		w.nodes[2].restart(func() {})
		if w.consumeFor(15, got); len(got) != 8 {
			t.Errorf("%d of 8 messages", len(got))
		}
	})
}

// One copy is enough for a commit, and the leader cannot tell by its files that it had any.
func TestRS4cWriteToEmptyLeaderGivesUpNoCopy(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(1)
		w.nodes[1].stop()
		w.nodes[2].stop()
		w.nodes[0].restart(w.nodes[0].loseDirectory)
		if err := w.nodes[0].store(1); !errors.Is(err, model.ErrNotEnoughReplicas) {
			t.Errorf("a commit while the copies are away: %v", err)
		}
		if x, err := w.extent(); err == nil {
			t.Errorf("a backup is told %+v", x)
		}
		w.nodes[1].restart(func() {})
		w.nodes[2].restart(func() {})
		got := map[int64]bool{}
		if w.consumeFor(15, got); len(got) != 8 || w.inSync("t") != 3 {
			t.Errorf("%d of 8 messages, %d in sync", len(got), w.inSync("t"))
		}
	})
}

// The way out, where the copies never come back.
func TestRS4cEmptyLeaderGoesOnOnceNoOtherCopyIsWanted(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.rested(1)
		w.nodes[1].stop()
		w.nodes[2].stop()
		w.nodes[0].restart(w.nodes[0].loseDirectory)
		w.consumeFor(5, map[int64]bool{})
		w.wish(0, "n0")
		pass(time.Second)
		must(t, w.nodes[0].store(1))
	})
}

func TestRS4bOldestSegmentsThatVanishAreNotTakenForExpired(t *testing.T) {
	for _, purged := range []int{0, 4} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.copies()
			n := w.nodes[0]
			if purged > 0 {
				must(t, n.store(purged))
				_, err := n.running().Purge(t.Context(), w.queue(), model.PurgeRequest{Settle: true, Storage: true})
				must(t, err)
			}
			for range 3 { // each start begins a segment
				must(t, n.store(4))
				n.restart(func() {})
			}
			n.restart(func() {
				left := 2
				n.harm(".log", func(name string) error {
					if left--; left < 0 {
						return nil
					}
					return n.fs.Remove(name)
				})
			})
			got := map[int64]bool{}
			if w.consumeFor(15, got); len(got) != 12 || !got[int64(purged)] {
				t.Errorf("after %d were purged: %d of 12 messages", purged, len(got))
			}
		})
	}
}
