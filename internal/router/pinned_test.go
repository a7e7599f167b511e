package router

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/broker"
	"github.com/narad-mq/narad/internal/model"
)

// The first owner says nothing more, as one that was killed; or it is the asked node itself.
func TestC28PinnedPollGoesOnAtTheNextOwner(t *testing.T) {
	for _, first := range []string{"n0", "n1"} {
		inCluster(t, 3, func(t *testing.T, c *cluster) {
			c.fault("n0>n1", swallows)
			pinned := broker.ConsumeRequest{Topic: "t", Partition: 0, Wait: 20 * time.Second}
			across := func() <-chan answer {
				c.create("t", first)
				ch := c.poll(t.Context(), 0, pinned)
				pause(3 * time.Second)
				c.create("t", "n2")
				return ch
			}
			if a := <-across(); a.err != nil || a.got != nil || a.took != pinned.Wait+2*time.Millisecond {
				t.Fatalf("from %s, nothing comes: %v", first, a)
			}
			ch := across()
			c.commit(2, "t", 0, "a")
			one(t, <-ch, "a", 3*time.Second+2*time.Millisecond)
			if left := c.nodes[0].router.pins.byTopic; len(left) != 0 {
				t.Errorf("nobody waits, and %v is kept", left)
			}
		})
	}
}

// The owner ends its long polls as it stops, and the asked node learns later where the partition went, or never.
func TestC28PinnedPollWaitsToHearOfTheNextOwner(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.create("t", "n1")
		before, _ := c.all.Topic("t")
		shown := *before
		shown.Sets = []*model.ReplicaSet{{InSync: make([]model.Volume, 2)}}
		c.nodes[0].replica.older.Store("t", &shown)
		c.nodes[1].router.ReleaseWaiters()
		c.nodes[1].broker.ReleaseWaiters()
		pinned := broker.ConsumeRequest{Topic: "t", Partition: 0, Wait: 20 * time.Second}
		if a := c.consume(t.Context(), 0, pinned); !errors.Is(a.err, model.ErrOwnerDown) || a.took.Truncate(10*time.Millisecond) != followMax {
			t.Fatalf("it stays: %v", a)
		}
		ch := c.poll(t.Context(), 0, pinned)
		pause(followMax / 2)
		c.create("t", "n2")
		c.commit(2, "t", 0, "a")
		c.nodes[0].replica.older.Delete("t")
		one(t, <-ch, "a", followMax)
	})
}
