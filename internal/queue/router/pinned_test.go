package router

import (
	"errors"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// The first owner is the asked node itself; or says nothing more, as one that was killed; or lives.
func TestC28PinnedPollGoesOnAtTheNextOwner(t *testing.T) {
	for first, late := range map[string]time.Duration{"n0": 0, "n1": movedGrace, "n3": time.Millisecond} {
		inCluster(t, 4, func(t *testing.T, c *cluster) {
			c.fault("n0>n1", swallows)
			pinned := model.ConsumeRequest{Topic: "t", Partition: 0, Wait: 20 * time.Second}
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
			one(t, <-ch, "a", 3*time.Second+late+2*time.Millisecond)
			if left := c.nodes[0].router.pins.byTopic; len(left) != 0 {
				t.Errorf("nobody waits, and %v is kept", left)
			}
		})
	}
}

// The message is leased, and the lease goes along with the partition.
func TestC28AnAnswerThatIsOvertakenByAHandOverIsDelivered(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.wire.took = func() time.Duration { return movedGrace / 2 }
		c.create("t", "n1")
		ch := c.poll(t.Context(), 0, model.ConsumeRequest{Topic: "t", Partition: 0, Wait: 20 * time.Second})
		pause(time.Second)
		c.commit(1, "t", 0, "a")
		pause(time.Millisecond)
		c.create("t", "n2")
		one(t, <-ch, "a", time.Second+movedGrace)
	})
}

// The owner stops, or is gone, and the asked node learns later where the partition went, or never.
func TestC28PinnedConsumeWaitsToHearOfTheNextOwner(t *testing.T) {
	for _, tc := range []struct {
		stops      bool
		wait, most time.Duration
		err        error
	}{
		{true, 0, followMax, model.ErrOwnerDown},
		{true, 10 * time.Second, 10 * time.Second, model.ErrOwnerDown},
		{false, 10 * time.Second, 10 * time.Second, model.ErrOwnerUnreachable},
	} {
		inCluster(t, 3, func(t *testing.T, c *cluster) {
			c.create("t", "n1")
			before, _ := c.all.Topic("t")
			shown := *before
			shown.Sets = []*model.ReplicaSet{{InSync: make([]model.Volume, 2)}}
			c.nodes[0].replica.older.Store("t", &shown)
			if tc.stops {
				c.fault("n0>n1", stopping)
			} else {
				c.fault("n0>n1", refuses)
			}
			pinned := model.ConsumeRequest{Topic: "t", Partition: 0, Wait: tc.wait}
			if a := c.consume(t.Context(), 0, pinned); !errors.Is(a.err, tc.err) || a.took.Round(time.Second) != tc.most {
				t.Fatalf("%+v, it stays: %v", tc, a)
			}
			ch := c.poll(t.Context(), 0, pinned)
			pause(tc.most / 2)
			c.create("t", "n2")
			c.commit(2, "t", 0, "a")
			c.nodes[0].replica.older.Delete("t")
			one(t, <-ch, "a", tc.most/2+2*placementPoll)
		})
	}
}
