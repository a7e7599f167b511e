package nodes

import (
	"context"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/catalog"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

const logDir = "data/topics/t/p00000"

// store has a node commit messages to partition 0 of t.
func (n *node) store(count int) error {
	v, _ := n.w.Topic("t")
	recs := make([]model.Record, count)
	for i := range recs {
		recs[i] = model.Record{Content: model.Content{Payload: []byte("x")}, Incarnation: v.ID, AcceptedAt: 1}
	}
	ctx, cancel := context.WithTimeout(n.w.t.Context(), 5*time.Second)
	defer cancel()
	_, err := n.running().Commit(ctx, "t", 0, recs)
	return err
}

// wish changes who is meant to have copies of a partition of t.
func (w *world) wish(p int, ids ...string) {
	v, _ := w.Topic("t")
	set := *v.Sets[p]
	set.Replicas = ids
	w.changeReplicas([]catalog.ReplicaChange{{Topic: "t", ID: v.ID, Partition: p, Epoch: set.Epoch, Set: set}})
}

// alter changes settings of t, and every node hears of it.
func (w *world) alter(f func(*model.Topic)) {
	w.change(func(views map[string]*model.TopicView) {
		next := *views["t"]
		f(&next.Topic)
		views["t"] = &next
	})
	for _, n := range w.nodes {
		n.hear()
	}
}

// restart stops a node in good order and starts it again.
func (n *node) restart(between func()) {
	n.stop()
	between()
	n.start()
	n.hear()
	pass(time.Second)
}

// A leader's disk lost its oldest segment. Retention removed nothing, so the copies keep theirs.
func TestRS11CopiesKeepWhatTheirLeaderLost(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		n0 := w.nodes[0]
		for range 3 { // each start begins a segment
			must(t, n0.store(10))
			n0.restart(func() {})
		}
		segments := func(n *node) (names []string) {
			infos, err := n.fs.List(logDir)
			must(t, err)
			for _, i := range infos {
				if strings.HasSuffix(i.Name, ".log") {
					names = append(names, i.Name)
				}
			}
			slices.Sort(names)
			return names
		}
		before := segments(w.nodes[1])
		n0.restart(func() { must(t, n0.fs.Remove(logDir+"/"+segments(n0)[0])) })
		must(t, n0.store(1))
		pass(5 * time.Second)
		for _, n := range w.nodes[1:] {
			if got := segments(n); !slices.Contains(got, before[0]) {
				t.Errorf("%s had %v and has %v", n.id, before, got)
			}
		}
	})
}

// The Raft leader's word that a copy may go is older than the copy that goes: it stays.
func TestRS11CopyMadeAgainMeanwhileStays(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		must(t, w.nodes[0].store(10))
		w.wish(0, "n0", "n2")
		pass(5 * time.Second)
		v, _ := w.Topic("t")
		confirmed := v.Sets[0]
		n1 := w.nodes[1]
		n1.setDeaf(true)
		w.wish(0, "n0", "n1", "n2")
		pass(time.Second)
		if v, _ = w.Topic("t"); confirmed.Names("n1") || len(v.Sets[0].InSync) != 3 {
			t.Fatalf("%+v, then %+v", confirmed, v.Sets[0])
		}
		left, err := n1.running().RetireReplica("t", v.ID, 0, confirmed.Epoch)
		if err != nil || left != "" {
			t.Errorf("a copy in sync was given up: %q, %v", left, err)
		}
		n1.setDeaf(false)
		n1.hear()
		must(t, w.nodes[0].store(1))
	})
}

// More messages are out than a hand-over takes along: some come again, and nothing else happens.
func TestRS9HandOverOfVeryManyLeases(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		w.alter(func(v *model.Topic) { v.MaxInFlight = 100_000 })
		for range 30 {
			must(t, w.nodes[0].store(1000))
		}
		for out := 100; out == 100; {
			ds, err := w.nodes[0].running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 100})
			must(t, err)
			out = len(ds)
		}
		w.wish(0, "n1", "n0", "n2")
		pass(20 * time.Second)
		if v, _ := w.Topic("t"); v.Sets[0].Leader != "n1" {
			t.Fatalf("%+v", v.Sets[0])
		}
		must(t, w.nodes[1].store(1))
	})
}

// A partition that never had a message, and has a consumer, goes to another node all the same.
func TestRS9EmptyPartitionIsHandedOver(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		if ds, err := w.nodes[0].running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 1}); err != nil || len(ds) != 0 {
			t.Fatal(ds, err)
		}
		w.wish(0, "n1", "n0", "n2")
		pass(5 * time.Second)
		if v, _ := w.Topic("t"); v.Sets[0].Leader != "n1" {
			t.Fatalf("%+v", v.Sets[0])
		}
		must(t, w.nodes[1].store(1))
	})
}

// A node is handed a partition and stops before it has opened it: the leases go on to the next.
func TestRS9LeasesSurviveTwoHandOversAtOnce(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		n1 := w.nodes[1]
		must(t, w.nodes[0].store(1))
		ds, err := w.nodes[0].running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 1})
		must(t, err)
		n1.setDeaf(true)
		w.wish(0, "n1", "n0", "n2")
		pass(5 * time.Second)
		v, _ := w.Topic("t")
		if v.Sets[0].Leader != "n1" {
			t.Fatalf("%+v", v.Sets[0])
		}
		w.mu.Lock()
		n1.deaf, n1.known["t"] = false, v // it knows, and has not got round to it
		w.mu.Unlock()
		n1.running().TransferAll(t.Context(), w.Range, func(id string) bool { return id == "n2" })
		pass(time.Second)
		if v, _ = w.Topic("t"); v.Sets[0].Leader != "n2" {
			t.Fatalf("%+v", v.Sets[0])
		}
		must(t, w.nodes[2].running().Settle(t.Context(), "t", model.Settlement{Handle: ds[0].Handle, Op: model.Ack}))
	})
}

// A node stops in good order and gives an idle partition to one that is dead, and not known to be
// yet. Once it is back it leads again: it has everything.
func TestRS9IdlePartitionGivenToADeadNodeComesBack(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		w.alter(func(v *model.Topic) { v.MinInSync = 1 })
		n0, n1 := w.nodes[0], w.nodes[1]
		must(t, n0.store(10))
		n0.restart(func() {}) // closes the partition
		n1.stop()
		n0.running().TransferAll(t.Context(), w.Range, func(string) bool { return true })
		n0.restart(func() {})
		ctx, stop := context.WithCancel(t.Context())
		go w.watch(ctx, func(n *node) bool { return n.running() == nil })
		pass(20 * time.Second)
		stop()
		pass(time.Second)
		if v, _ := w.Topic("t"); v.Sets[0].Leader != "n0" {
			t.Errorf("%+v", v.Sets[0])
		}
		must(t, n0.store(1))
	})
}

// A copy that is being made: its leader says how much of it is missing.
func TestMV1HowFarACopyIs(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.late = rand.New(rand.NewPCG(1, 1))
		w.createCopied("t", 1)
		n0 := w.nodes[0]
		w.wish(0, "n0")
		pass(5 * time.Second)
		must(t, n0.store(1000))
		behind := func() (all, missing int64) {
			v, _ := w.Topic("t")
			s, err := n0.running().Describe(v, 0)
			must(t, err)
			return s.SizeBytes, s.BehindBytes["n1"]
		}
		w.reach("n1", fault{refuse: true})
		w.wish(0, "n0", "n1")
		pass(time.Second)
		if all, missing := behind(); all == 0 || missing != all {
			t.Errorf("%d of %d bytes are missing in a copy that has nothing", missing, all)
		}
		w.reach("n1", fault{})
		pass(5 * time.Second)
		if all, missing := behind(); missing != 0 {
			t.Errorf("%d of %d bytes are missing in a copy in sync", missing, all)
		}
	})
}

// A copy is stuck when its steps have failed for a minute, and not while it gets further now and then.
func TestRS13aLeaderSaysWhichCopyIsStuck(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0, n2 := w.nodes[0], w.nodes[2]
		want := func(when string, nodes ...string) {
			t.Helper()
			v, _ := w.Topic("t")
			s, err := n0.running().Describe(v, 0)
			must(t, err)
			if !slices.Equal(s.Stuck, nodes) {
				t.Errorf("%s: %v are stuck, want %v", when, s.Stuck, nodes)
			}
		}
		full := disktest.Rule{Op: disktest.OpWrite, Err: syscall.ENOSPC}
		n2.fs.Fail(full)
		must(t, n0.store(4))
		pass(50 * time.Second)
		want("for less than a minute")
		pass(20 * time.Second)
		want("its disk is full", "n2")
		n2.fs.ClearRules()
		pass(5 * time.Second)
		want("it has room")
		w.reach("n2", fault{refuse: true})
		must(t, n0.store(4))
		pass(50 * time.Second)
		want("earlier failures do not count")
		pass(20 * time.Second)
		want("its leader does not reach it", "n2")
	})
}

// What was acked a moment before the copies are told of the position reaches them as well, though nobody
// acks anything after it.
func TestRS10LastAckReachesTheCopies(t *testing.T) {
	for ms := range 12 {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.late = rand.New(rand.NewPCG(1, 1))
			w.createCopied("t", 1)
			n0, n1 := w.nodes[0], w.nodes[1]
			must(t, n0.store(2))
			ds, err := n0.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 2})
			must(t, err)
			for i, d := range ds {
				pass(time.Duration(i*(900+10*ms)) * time.Millisecond)
				must(t, n0.running().Settle(t.Context(), "t", model.Settlement{Handle: d.Handle, Op: model.Ack}))
			}
			pass(10 * time.Second)
			ctx, stop := context.WithCancel(t.Context())
			go w.watch(ctx, func(n *node) bool { return n.running() == nil })
			n0.kill(1)
			pass(5 * time.Second)
			stop()
			pass(time.Second)
			if ds, err = n1.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 2}); err != nil || len(ds) > 0 {
				t.Errorf("%d ms: %d acked messages come again, %v", 900+10*ms, len(ds), err)
			}
		})
	}
}

// The end of a copy's log is gone, and its high watermark file says how far it once went.
func TestRS5CopyGetsTheEndOfItsLogAgain(t *testing.T) {
	for name, harm := range map[string]func(n *node, segment string) error{
		"removed": func(n *node, segment string) error { return n.fs.Remove(segment) },
		"cut short": func(n *node, segment string) error {
			return n.fs.Corrupt(segment, func(b []byte) []byte { return b[:len(b)-1] })
		},
		"damaged": func(n *node, segment string) error {
			return n.fs.Corrupt(segment, func(b []byte) []byte { b[len(b)-1] ^= 1; return b })
		},
	} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.copies()
			n0, n1 := w.nodes[0], w.nodes[1]
			must(t, n0.store(4))
			must(t, n0.store(4))
			pass(3 * time.Second)
			n1.restart(func() {
				infos, err := n1.fs.List(logDir)
				must(t, err)
				for _, i := range infos {
					if strings.HasSuffix(i.Name, ".log") {
						must(t, harm(n1, logDir+"/"+i.Name))
					}
				}
			})
			must(t, n0.store(1))
			pass(10 * time.Second)
			w.wish(0, "n1", "n0", "n2")
			pass(10 * time.Second)
			ds, err := n1.running().Consume(t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 100})
			if err != nil || len(ds) != 9 {
				t.Errorf("%s: the copy leads with %d of 9 messages, %v", name, len(ds), err)
			}
		})
	}
}
