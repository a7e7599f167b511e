package nodes

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// copies makes topic t, and bad, whose files a test can have hang, with copies on all nodes.
func (w *world) copies() {
	w.late = rand.New(rand.NewPCG(1, 1))
	w.createCopied("t", 1)
	w.createCopied("bad", 1)
}

// storeIn is store for any topic.
func (n *node) storeIn(ctx context.Context, topic string) error {
	v, _ := n.w.Topic(topic)
	_, err := n.running().Commit(ctx, topic, 0, []model.Record{{Content: model.Content{Payload: []byte("x")}, Incarnation: v.ID, AcceptedAt: 1}})
	return err
}

func (w *world) inSync(topic string) int {
	v, _ := w.Topic(topic)
	return len(v.Sets[0].InSync)
}

// One partition whose disk hangs on the node of a copy takes no other out of sync there.
func TestHungCopyTakesNoOtherOutOfSync(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		names := []string{"t", "t1", "t2", "t3", "t4", "t5", "t6", "bad"}
		for _, name := range names[1:7] {
			w.createCopied(name, 1)
		}
		w.change(func(views map[string]*model.TopicView) {
			next := *views["bad"]
			next.MinInSync = 1
			views["bad"] = &next
		})
		n0, n1 := w.nodes[0], w.nodes[1]
		n0.hear()
		round := func() {
			var all sync.WaitGroup
			for _, name := range names {
				all.Go(func() { must(t, n0.storeIn(t.Context(), name)) })
				synctest.Wait() // bad comes last, with those that wait behind the first requests
			}
			all.Wait()
		}
		w.link("n0", "n1", fault{delay: 5 * time.Millisecond}) // so that requests carry several
		hang := make(chan struct{})
		n1.fs.Fail(disktest.Rule{Op: disktest.OpSync, Path: "data/topics/bad/p00000/*", Hang: hang})
		out, began := 0, time.Now()
		for range 50 {
			round()
			pass(200 * time.Millisecond)
			for _, name := range names {
				if name != "bad" && w.inSync(name) < 2 {
					out++
				}
			}
		}
		if took := time.Since(began); out > 0 || took > 15*time.Second || w.inSync("bad") != 1 {
			t.Errorf("others were out of sync %d times, 50 rounds took %v; %d copies of the one that hangs are in sync", out, took, w.inSync("bad"))
		}
		close(hang)
		pass(10 * time.Second)
		if w.inSync("bad") != 2 {
			t.Errorf("in sync once the disk answers: %d copies", w.inSync("bad"))
		}
	})
}

// A partition whose disk hangs keeps a node that stops from nothing but that partition.
func TestRS9HungPartitionHoldsUpNoStop(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.storeIn(t.Context(), "bad"))
		must(t, n0.store(1))
		hang := make(chan struct{})
		n0.fs.Fail(disktest.Rule{Op: disktest.OpSync, Path: "data/topics/bad/p00000/*", Hang: hang})
		go n0.storeIn(t.Context(), "bad")
		pass(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		began := time.Now()
		n0.running().TransferAll(ctx, w.Range, func(string) bool { return true })
		if took := time.Since(began); took > 7*time.Second {
			t.Errorf("it took %v", took)
		}
		if v, _ := w.Topic("t"); v.Sets[0].Leader == "n0" {
			t.Error("the other partition was not handed over")
		}
		close(hang)
		pass(time.Second)
	})
}

// The new leader cannot open the log at first: what is leased stays leased.
func TestRS9HandedQueueOutlivesAFailedOpen(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(3))
		take := func(n *node) []model.Delivery {
			ds, err := n.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: -1, Max: 10})
			must(t, err)
			return ds
		}
		out := take(n0)
		n1.fs.Fail(disktest.Rule{Op: disktest.OpOpen, Path: "*.log", N: 1, Err: syscall.EMFILE})
		w.wish(0, "n1", "n0", "n2")
		pass(10 * time.Second)
		if v, _ := w.Topic("t"); v.Sets[0].Leader != "n1" || n1.fs.Fired() == 0 {
			t.Fatalf("%+v; %d calls failed", v.Sets[0], n1.fs.Fired())
		}
		if ds := take(n1); len(out) != 3 || len(ds) != 0 {
			t.Errorf("%d messages were out, and %d are delivered again", len(out), len(ds))
		}
		for _, d := range out {
			must(t, n1.running().Settle(t.Context(), "t", model.Settlement{Handle: d.Handle, Op: model.Ack}))
		}
	})
}

// Nobody uses a partition that lacks a copy, and its leader cannot open it at first.
func TestRS13MissingCopyIsMadeAfterAFailedOpen(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.store(3))
		w.wish(0, "n0")
		pass(5 * time.Second)
		n0.restart(func() {})
		n0.fs.Fail(disktest.Rule{Op: disktest.OpOpen, Path: "*.log", N: 1, Err: syscall.EMFILE})
		w.wish(0, "n0", "n1")
		pass(10 * time.Second)
		if v, _ := w.Topic("t"); len(v.Sets[0].InSync) != 2 || n0.fs.Fired() == 0 {
			t.Errorf("%+v; %d calls failed", v.Sets[0], n0.fs.Fired())
		}
	})
}

// A volume that has come to its reserve takes no new copies, and goes on with those that commits
// wait for.
func TestNewCopiesLeaveTheReserve(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		n0, n1 := w.nodes[0], w.nodes[1]
		w.wish(0, "n0")
		pass(5 * time.Second)
		must(t, n0.store(3))
		n1.restart(func() { n1.fs.SetCapacity(reserve) })
		pass(10 * time.Second)
		w.wish(0, "n0", "n1")
		pass(10 * time.Second)
		must(t, n0.storeIn(t.Context(), "bad"))
		if w.inSync("t") != 1 || w.inSync("bad") != 2 {
			t.Errorf("in sync: %d copies of t, %d of bad", w.inSync("t"), w.inSync("bad"))
		}
		n1.fs.SetCapacity(0)
		pass(time.Minute)
		if w.inSync("t") != 2 {
			t.Errorf("in sync once there is room: %d copies", w.inSync("t"))
		}
	})
}

// A topic is used for a moment each day: its copies keep as little as their leader, which closes the
// partition in between.
func TestCopiesKeepNoMoreThanTheirIdleLeader(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.idle = 10 * time.Minute
		w.copies()
		w.alter(func(v *model.Topic) { v.RetentionMS = 24 * 3_600_000 })
		for _, n := range w.nodes {
			n.restart(func() {})
		}
		for range 4 {
			must(t, w.nodes[0].store(1))
			pass(25 * time.Hour)
		}
		for _, n := range w.nodes {
			infos, err := n.fs.List(logDir)
			must(t, err)
			full := 0
			for _, i := range infos {
				if strings.HasSuffix(i.Name, ".log") && i.Size > 0 {
					full++
				}
			}
			if full > 1 {
				t.Errorf("%s keeps %d segments", n.id, full)
			}
		}
	})
}

// The disk of a leader does not answer for one partition: another copy takes it over within minutes.
func TestHungLeaderYields(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		must(t, n0.storeIn(t.Context(), "bad"))
		hang := make(chan struct{})
		n0.fs.Fail(disktest.Rule{Op: disktest.OpSync, Path: "data/topics/bad/p00000/*.log", Hang: hang})
		go n0.storeIn(t.Context(), "bad")
		pass(3 * time.Minute)
		v, _ := w.Topic("bad")
		if v.Sets[0].Leader == "n0" {
			t.Fatalf("%+v", v.Sets[0])
		}
		must(t, w.node(v.Sets[0].Leader).storeIn(t.Context(), "bad"))
		must(t, n0.store(1))
		close(hang)
		pass(time.Minute)
		if v, _ := w.Topic("bad"); !v.Sets[0].Settled() {
			t.Errorf("%+v once the disk answers", v.Sets[0])
		}
	})
}

// A commit that stays open for want of copies keeps no later one waiting: that goes elsewhere.
func TestRS6NothingQueuesBehindAnOpenCommit(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		must(t, w.nodes[0].store(1))
		w.nodes[1].kill(1)
		w.nodes[2].kill(2)
		open := make(chan error)
		go func() { open <- w.nodes[0].store(1) }()
		pass(10 * time.Second)
		if err := w.nodes[0].store(1); !errors.Is(err, model.ErrNotEnoughReplicas) {
			t.Errorf("the next commit: %v", err)
		}
		w.nodes[1].start()
		w.nodes[1].hear()
		must(t, <-open)
	})
}
