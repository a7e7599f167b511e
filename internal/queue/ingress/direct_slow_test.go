package ingress

import (
	"context"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

func TestClientThatLeavesClosesNoLane(t *testing.T) {
	w := newWorld()
	w.withCopies("t", 3)
	w.node(self).block = takes(func(int) time.Duration { return 10 * time.Millisecond })
	run(t, w, func(t *testing.T, in *Ingress) {
		ctx, leave := context.WithCancel(t.Context())
		commitLater(ctx, in, "t", Message{Content: model.Content{Payload: text("gone")}, Partition: 0})
		leave()
		after(2 * time.Second)
		before := in.log.Next()
		mustAccept(t, in, "t", Message{Content: model.Content{Payload: text("other")}, Partition: 0})
		if in.log.Next() != before {
			t.Error("another producer goes through the WAL 2 s later")
		}
	})
}

// A commit that many share is slow, as when it waits for a copy to be taken out.
func TestSlowDirectCommitOfManyIsStoredOnce(t *testing.T) {
	w := newWorld()
	w.withCopies("t", 3, 3)
	first := true
	w.node(self).block = func(_ context.Context, _ string, p int) {
		if p == 0 && first {
			first = false
			<-time.After(300 * time.Millisecond)
		} else if p == 0 {
			<-time.After(2200 * time.Millisecond)
		}
	}
	run(t, w, func(t *testing.T, in *Ingress) {
		for i := range 10 {
			commitLater(t.Context(), in, "t", Message{Content: model.Content{Payload: text("m%d", i)}, Partition: 0})
			after(20 * time.Millisecond)
		}
		after(20 * time.Second)
		for m, n := range w.all() {
			if n != 1 {
				t.Errorf("%s is stored %d times", m, n)
			}
		}
	})
}
