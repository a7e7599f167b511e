package router

import (
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/cluster/peer"
)

// hold leases one message of each partition of t through n0. Partition p is led by node p.
func (c *cluster) hold(partitions int) (held []Held) {
	c.t.Helper()
	for p := range partitions {
		c.commit(p, "t", p, "m")
		a := c.consume(c.t.Context(), 0, model.ConsumeRequest{Topic: "t", Partition: p})
		if len(a.got) != 1 {
			c.t.Fatal(a)
		}
		held = append(held, Held{Handle: a.got[0].Handle, Count: a.got[0].Count})
	}
	return held
}

// awaitLeases waits through n0, and wants so many leases to be left after a time within the bounds.
func (c *cluster) awaitLeases(held []Held, wait time.Duration, left int, least, most time.Duration) []Held {
	c.t.Helper()
	began := time.Now()
	held, err := c.nodes[0].router.AwaitLeases(c.t.Context(), "t", held, 30*time.Second, began.Add(wait))
	if took := time.Since(began); err != nil || len(held) != left || took < least || took > most {
		c.t.Fatalf("%d leases are left after %v, %v; want %d after %v to %v", len(held), took, err, left, least, most)
	}
	return held
}

// settleIn settles a lease through the last node after a delay.
func (c *cluster) settleIn(d time.Duration, h Held, op model.SettleOp) {
	time.AfterFunc(d, func() {
		if err := c.nodes[len(c.nodes)-1].router.Settle(c.t.Context(), "t", model.Settlement{Handle: h.Handle, Op: op}); err != nil {
			c.t.Error(err)
		}
	})
}

const roundTrips = 10 * time.Millisecond

func TestC31LeasesAreAwaitedAtTheirLeadersWithoutPolling(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1", "n2")
		held := c.hold(3)
		c.settleIn(time.Second, held[2], model.Extend)
		held = c.awaitLeases(held, 5*time.Second, 3, 5*time.Second, 5*time.Second+roundTrips)
		if n := c.calls("await_leases"); n != 4 {
			t.Errorf("%d requests to two leaders, want a look and a wait at each", n)
		}
		c.settleIn(time.Second, held[1], model.Ack)
		held = c.awaitLeases(held, time.Minute, 2, time.Second, time.Second+roundTrips)
		c.settleIn(time.Second, held[0], model.Nack)
		held = c.awaitLeases(held, time.Minute, 1, time.Second, time.Second+roundTrips)
		c.awaitLeases(held, time.Minute, 0, 23*time.Second, 25*time.Second) // 30 s after the extend
	})
}

func TestC31ANearLeaderHidesNoEndedLeaseOfAnother(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1")
		held := c.hold(2)
		c.settleIn(0, held[0], model.Ack)
		c.settleIn(0, held[1], model.Ack)
		pause(time.Second)
		c.awaitLeases(held, time.Minute, 0, 0, roundTrips)
	})
}

func TestC31LeasesAtAnUnreachableLeaderEndAfterTheirLength(t *testing.T) {
	for _, f := range []fault{refuses, swallows} {
		inCluster(t, 2, func(t *testing.T, c *cluster) {
			c.createWithLease("t", time.Hour, "n0", "n1")
			held := c.hold(2)
			c.fault("n0>n1", f)
			c.settleIn(10*time.Second, held[0], model.Ack)
			held = c.awaitLeases(held, time.Minute, 1, 10*time.Second, 11*time.Second)
			for range 2 { // as a stream does
				held = c.awaitLeases(held, 5*time.Second, 1, 5*time.Second, 8*time.Second)
			}
			began := time.Now()
			for len(held) > 0 && time.Since(began) < 15*time.Second {
				held, _ = c.nodes[0].router.AwaitLeases(t.Context(), "t", held, 30*time.Second, time.Now().Add(5*time.Second))
			}
			if len(held) > 0 {
				t.Errorf("fault %d: the lease still counts", f)
			}
		})
	}
}

func TestC31AWaitFollowsItsLeasesToAnotherLeader(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1")
		held := c.hold(2)
		time.AfterFunc(time.Second, func() { c.fault("n0>n1", swallows); c.create("t", "n0", "n2") })
		c.awaitLeases(held, time.Minute, 1, time.Second, time.Second+2*roundTrips)
	})
}

func TestC31ALeaderOfAnOlderReleaseIsPeekedAt(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		peer.Server{RPC: c.nodes[1].serves, Level: model.Level32}.ServeLeases(nil)
		c.create("t", "n0", "n1")
		held := c.awaitLeases(c.hold(2)[1:], 2*time.Second, 1, 2*time.Second, 2*time.Second+roundTrips)
		c.settleIn(time.Second, held[0], model.Nack)
		again := c.poll(t.Context(), 2, model.ConsumeRequest{Topic: "t", Partition: 1, Wait: 10 * time.Second}) // leased again at once
		c.awaitLeases(held, time.Minute, 0, time.Second, time.Second+leasesPollMax+roundTrips)
		if a := <-again; len(a.got) != 1 || c.calls("await_leases") != 1 {
			t.Errorf("%v; the leader was asked %d times for what it lacks", a, c.calls("await_leases"))
		}
	})
}
