package router

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

func batchOf(most int) model.ConsumeRequest {
	return model.ConsumeRequest{Topic: "t", Partition: -1, Max: most}
}

func TestCB6_BatchWithRoomAsksTheOtherOwners(t *testing.T) {
	for _, tc := range []struct{ most, got, asked int }{{1, 1, 0}, {2, 2, 0}, {3, 3, 1}, {5, 5, 2}, {10, 6, 2}} {
		for _, othersFirst := range []bool{false, true} {
			inCluster(t, 3, func(t *testing.T, c *cluster) {
				c.create("t", "n0", "n1", "n2")
				if othersFirst {
					c.commit(0, "t", 0, "uses the turn of this node")
					c.any(0, 0)
				}
				for p := range 3 {
					c.commit(p, "t", p, "a", "b")
				}
				a := c.consume(t.Context(), 0, batchOf(tc.most))
				if a.err != nil || len(a.got) != tc.got || !othersFirst && c.calls("consume") != tc.asked {
					t.Errorf("%+v, others first %v: %v, %d asked", tc, othersFirst, a, c.calls("consume"))
				}
				for i, d := range a.got {
					if string(d.Payload) != []string{"a", "b"}[i%2] {
						t.Errorf("%+v: record %d is %d/%d", tc, i, d.Partition, d.Offset)
					}
				}
			})
		}
	}
}

func TestCB3_BatchOfSeveralOwnersEndsAtItsBytes(t *testing.T) {
	large := slices.Repeat([]string{strings.Repeat("x", model.PayloadBytesMax)}, 4)
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1")
		c.commit(0, "t", 0, "small", large[0])
		c.commit(1, "t", 1, large...)
		for _, want := range []int{5, 1} {
			if a := c.consume(t.Context(), 0, batchOf(10)); len(a.got) != want {
				t.Errorf("a batch of %d, want %d: %v", len(a.got), want, a.err)
			}
		}
	})
}

func TestCB6_OwnersThatHangCostNoLease(t *testing.T) {
	for lease, took := range map[time.Duration]time.Duration{fillLeaseMin: fillFor, fillLeaseMin - time.Millisecond: 0} {
		inCluster(t, 3, func(t *testing.T, c *cluster) {
			c.createWithLease("t", lease, "n0", "n1", "n2")
			c.commit(0, "t", 0, "a")
			c.fault("n0>n1", swallows)
			c.fault("n0>n2", swallows)
			if a := c.consume(t.Context(), 0, batchOf(10)); len(a.got) != 1 || a.took != took {
				t.Errorf("leases of %v: %v, want one message after %v", lease, a, took)
			}
		})
	}
}

func TestINV10_ClientThatLeavesWhileItsBatchIsFilled(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1")
		c.commit(0, "t", 0, "a")
		c.fault("n0>n1", swallows)
		ctx, leave := context.WithTimeout(t.Context(), time.Millisecond)
		defer leave()
		if left, next := c.consume(ctx, 0, batchOf(10)), c.any(0, 0); left.err == nil || len(left.got) > 0 || len(next.got) != 1 {
			t.Errorf("who left got %v, the next %v", left, next)
		}
	})
}

func TestCB6_ConsumersThatKeepUpSeldomAskTheOthers(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1")
		for i, asked := range []int{1, 1, 2, 2, 3} {
			c.commit(0, "t", 0, "a")
			if a := c.consume(t.Context(), 0, batchOf(10)); len(a.got) != 1 || c.calls("consume") != asked {
				t.Errorf("batch %d: %v; the other owner was asked %d times, want %d", i, a, c.calls("consume"), asked)
			}
			pause(fillPause / 2)
		}
	})
}
