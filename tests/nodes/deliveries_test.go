package nodes

import (
	"path"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/datadir"
	"github.com/narad-mq/narad/internal/storage/deliveries"
)

// redeliver leases all that the leader of topic t has ready.
func (w *world) redeliver() (all []model.Delivery) {
	for {
		ds, err := w.leader().running().Consume(w.t.Context(), model.ConsumeRequest{Topic: "t", Partition: 0, Max: 100})
		if must(w.t, err); len(ds) == 0 {
			return all
		}
		all = append(all, ds...)
	}
}

// wantCount checks that the messages of first, and no others, are delivered again with the given count.
func (w *world) wantCount(when string, first []model.Delivery, count int) []model.Delivery {
	w.t.Helper()
	got := w.redeliver()
	for i := 0; i < 50 && len(got) < len(first); i++ { // the first consume opens the partition
		pass(100 * time.Millisecond)
		got = append(got, w.redeliver()...)
	}
	if len(got) != len(first) {
		w.t.Fatalf("%s: %d messages, want %d", when, len(got), len(first))
	}
	for i, d := range got {
		if d.Offset != first[i].Offset || d.Count != count || d.FirstAt != first[i].FirstAt {
			w.t.Fatalf("%s: offset %d has count %d since %d, want offset %d with %d since %d",
				when, d.Offset, d.Count, d.FirstAt, first[i].Offset, count, first[i].FirstAt)
		}
	}
	return got
}

func (n *node) settleAll(ds []model.Delivery, s model.Settlement) {
	for _, d := range ds {
		s.Handle = d.Handle
		must(n.w.t, n.running().Settle(n.w.t.Context(), "t", s))
	}
}

func TestQ1CountsSurviveRestartCrashFailoverAndTransfer(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0, n1, n2 := w.nodes[0], w.nodes[1], w.nodes[2]
		all := n0.leased(10)
		n0.settleAll(all[:1], model.Settlement{Op: model.Ack})
		n0.settleAll(all[9:], model.Settlement{Op: model.Nack, Timed: true, After: time.Hour})
		first := all[1:9]

		n0.restart(func() {})
		w.settled(time.Minute)
		w.wantCount("after a restart", first, 2)

		pass(1200 * time.Millisecond)
		n0.kill(1)
		n0.start()
		n0.hear()
		w.settled(time.Minute)
		w.wantCount("after a power loss", first, 3)

		pass(1300 * time.Millisecond)
		n0.kill(1)
		n1.succeed()
		pass(5 * time.Second)
		held := w.wantCount("after a failover", first, 4)

		n1.running().TransferAll(t.Context(), w.Range, func(id string) bool { return id == n2.id })
		pass(2 * time.Second)
		n2.settleAll(held, model.Settlement{Op: model.Nack})
		n2.settleAll(w.wantCount("after a transfer", first, 5), model.Settlement{Op: model.Ack})
		pass(time.Hour)
		w.wantCount("after its delay", all[9:], 2)
	})
}

func TestQ1RebuiltReplicaGetsTheCounts(t *testing.T) {
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		first := w.nodes[0].leased(5)
		pass(2 * time.Second)
		w.nodes[1].restart(w.nodes[1].loseDirectory)
		must(t, w.nodes[0].store(1))
		first = append(first, w.redeliver()...)
		pass(10 * time.Second)
		w.settled(time.Minute)
		w.nodes[0].kill(1)
		w.nodes[1].succeed()
		w.nodes[0].start()
		w.nodes[0].hear()
		w.settled(time.Minute)
		w.wantCount("at the rebuilt replica", first, 2)
	})
}

func TestQ1SeekResetsCountsOnAllReplicasBeforeItReturns(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.copies()
		n0 := w.nodes[0]
		all := n0.leased(4)
		pass(2 * time.Second)
		n0.settleAll(all[:2], model.Settlement{Op: model.Ack})
		dir, err := datadir.PartitionDir(dataDir, "t", 0)
		must(t, err)
		stored := func() (files int) {
			for _, n := range w.nodes {
				if _, err := n.fs.Dump(path.Join(dir, deliveries.FileName)); err == nil {
					files++
				}
			}
			return files
		}
		before := stored()
		_, err = n0.running().Seek(t.Context(), w.queue(), model.TimeOldest)
		must(t, err)
		if after := stored(); before != 3 || after != 0 {
			t.Errorf("%d replicas had counts before the seek, and %d after it", before, after)
		}
		n0.kill(1)
		w.nodes[1].succeed()
		pass(5 * time.Second)
		if got := w.redeliver(); len(got) != 4 || got[0].Count != 1 || got[3].Count != 1 {
			t.Errorf("after the seek and a failover: %+v", got)
		}
	})
}

func TestRS9ManyLeasesAndRetriesAreTransferred(t *testing.T) {
	const half = 65_000
	bubble(t, 2, func(t *testing.T, w *world) {
		w.copies()
		w.alter(func(v *model.Topic) { v.MaxInFlight, v.MaxAckedAhead = 2*half, 2*half })
		all := w.nodes[0].leased(2 * half)
		w.nodes[0].settleAll(all[half:], model.Settlement{Op: model.Nack, Timed: true, After: time.Minute, Reason: "the mail server is down"})
		w.nodes[0].running().TransferAll(t.Context(), w.Range, func(string) bool { return true })
		pass(time.Second)
		w.wantCount("at once", nil, 0)
		w.nodes[1].settleAll(all[:half], model.Settlement{Op: model.Ack})
		pass(time.Minute)
		w.wantCount("after the delay", all[half:], 2)
	})
}
