package ingress

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/narad-mq/narad/internal/base/clock"
	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/testing/disktest"
)

// Between two pages, what waits is appended again and its old place is compacted.
func TestBAK2ReadBacklogFollowsRecordsThatMove(t *testing.T) {
	w := newWorld()
	w.create("stuck", idA, 1)
	w.create("well", idB, 1)
	w.own("stuck", 0, "n1")
	w.node("n1").set(func(n *node) { n.alive, n.refuse = false, refuseAll })
	synctest.Test(t, func(t *testing.T) {
		in := mustOpen(t, smallSegmentsOf(w.options(disktest.NewSim(1), clock.Real()), 64<<10))
		defer mustClose(t, in)
		batches(t, in, "stuck", 1, backlogRecordsMax, text("s"))
		mustAccept(t, in, "stuck", Message{Content: model.Content{Payload: text("the last")}})
		page, err := in.ReadBacklog(0)
		if err != nil || len(page.Records) != backlogRecordsMax || page.End != page.Next+1 {
			t.Fatalf("%d records, %d more, %v", len(page.Records), page.End-page.Next, err)
		}
		batches(t, in, "well", 4, 100, make([]byte, 10<<10))
		after(time.Minute)
		first := page.End
		for end := first; page.Next < end; {
			if page, err = in.ReadBacklog(page.Next); err != nil {
				t.Fatal(err)
			}
			if page.Anew {
				end = page.End
			}
			if end > first && bytes.Contains(bytes.Join(page.Records, nil), text("the last")) {
				return
			}
		}
		t.Error("the last record was not met at a new place")
	})
}

func TestRC12BacklogOfOneTopic(t *testing.T) {
	w := newWorld()
	w.create("stuck", idA, 3)
	for p := range 3 {
		w.own("stuck", p, "n1")
	}
	w.node("n1").set(func(n *node) { n.alive, n.refuse = false, refuseAll })
	run(t, w, func(t *testing.T, in *Ingress) {
		backlog := func(topic string, want int64) {
			t.Helper()
			if got, err := in.BacklogOf(bg, topic); got != want || err != nil {
				t.Errorf("backlog of %s: %d, %v; want %d", topic, got, err, want)
			}
		}
		batches(t, in, "stuck", 1, 5, text("s"))
		backlog("stuck", 5)
		backlog("other", 0)
		w.node("n1").set(func(n *node) { n.alive, n.refuse = true, nil })
		after(10 * time.Second)
		backlog("stuck", 0)
	})
}
