package ingress

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/queue/commit"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// lossy is a cluster whose nodes store what they are given, and whose answers about topic t get lost
// for a while.
type lossy struct {
	*world
	losing *atomic.Bool
}

type lossyOwner struct {
	*node
	losing *atomic.Bool
}

func (l lossy) Leader(topic string, p int) (commit.Leader, string, bool, error) {
	o, node, alive, err := l.world.owner(topic, p)
	return commit.Local(lossyOwner{o, l.losing}), node, alive, err
}

func (l lossyOwner) Commit(ctx context.Context, topic string, p int, recs []model.Record) (int64, error) {
	first, err := l.node.Commit(ctx, topic, p, recs)
	if l.losing.Load() && topic == "t" && err == nil {
		return 0, errInjected
	}
	return first, err
}

func (l lossyOwner) Find(ctx context.Context, topic string, p int, sources []model.DedupID, since int64) ([]int64, error) {
	if l.losing.Load() && topic == "t" {
		clock.Sleep(ctx, clock.Real(), 7*time.Millisecond)
		return nil, errInjected
	}
	return l.node.Find(ctx, topic, p, sources, since)
}

// DSP-9: what a commit stored whose answer was lost is stored once, and who waits for it is told
// where; also after a restart, and where the records were in the WAL alone meanwhile, or appended to it again.
func TestDSP9LostAnswersStoreNothingTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		w.create("t", idA, 1) // no other partition to go to
		w.create("other", idB, 1)
		var losing atomic.Bool
		o := smallSegments(w.options(disktest.NewSim(1), clock.Real()))
		o.Placement = lossy{w, &losing}
		in := mustOpen(t, o)
		said := 0
		say := func(n int) {
			for range n {
				mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("m%d", said)}, Partition: 0})
				said++
			}
		}
		say(3)
		after(time.Second)
		losing.Store(true)
		say(10)
		first := commitLater(bg, in, "t", Message{Content: model.Content{Payload: text("waited for")}, Partition: 0})
		after(2 * time.Second)
		losing.Store(false)
		say(10)
		after(4 * time.Second)
		if !first.over.Load() || first.err != nil {
			t.Fatalf("waited for a commit: %+v", first)
		}
		if at := first.places[0]; string(w.node(self).logs["t/0"][at.Offset].Payload) != "waited for" {
			t.Errorf("waited for the record at %+v", at)
		}
		losing.Store(true)
		say(20)
		after(2 * time.Second)
		others := 0
		for ; in.log.Next() <= uint64(said+others+2) && others < 1000; others++ { // which have those of t appended again
			mustAccept(t, in, "other", Message{Content: model.Content{Payload: text("x")}, Partition: 0})
			after(37 * time.Millisecond)
		}
		if others == 1000 {
			t.Error("nothing was appended to the WAL again")
		}
		mustClose(t, in)
		losing.Store(false)
		in = mustOpen(t, o)
		defer mustClose(t, in)
		after(3 * time.Second)
		all := w.all()
		for i := range said {
			if n := all[fmt.Sprint("m", i)]; n != 1 {
				t.Errorf("m%d is stored %d times", i, n)
			}
		}
		if all["waited for"] != 1 {
			t.Errorf("waited for: stored %d times", all["waited for"])
		}
	})
}

// The direct commit is given up. It arrives between the search and the next try, which the partition refuses.
func TestDSP9RecordWhoseEarlierTryComesLateGoesToNoOtherPartition(t *testing.T) {
	w := newWorld()
	w.withCopies("t", 3, 3)
	n, tries := w.node(self), 0
	n.refuse = func(_ string, p int, recs []model.Record) error {
		if p != 0 {
			return nil
		}
		switch tries++; tries {
		case 1:
			return errInjected
		case 2:
			n.set(func(n *node) { n.logs["t/0"] = append(n.logs["t/0"], recs...) })
			return model.ErrDuplicate
		}
		return nil
	}
	run(t, w, func(t *testing.T, in *Ingress) {
		o := commitLater(t.Context(), in, "t", Message{Content: model.Content{Payload: text("m")}, Partition: 0})
		after(20 * time.Second)
		if stored := w.all()["m"]; stored != 1 || o.err != nil {
			t.Errorf("stored %d times: %v", stored, o.err)
		}
	})
}
