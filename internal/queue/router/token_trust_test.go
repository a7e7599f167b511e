package router

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/base/model"
)

// A consume that arrives shortly after another has parked asks only the leaders whose tokens it cannot rely on.
func TestWAIT2_LeadersWithAFreshTokenAreNotAsked(t *testing.T) {
	for name, tc := range map[string]struct {
		after        time.Duration // since the first consumer parked; 0 = one round trip and a little more
		wait         time.Duration
		max          int
		firstLeaves  bool
		registration fault // at n1
		asked        int
	}{
		"long wait":               {wait: time.Minute},
		"shortest trusting wait":  {wait: trustMin},
		"shorter wait":            {wait: trustMin - 1, asked: 2},
		"no wait":                 {asked: 2},
		"token almost too old":    {wait: time.Minute, after: shareWindow - 1},
		"token too old":           {wait: time.Minute, after: shareWindow, asked: 2},
		"token not confirmed":     {wait: time.Minute, registration: swallows, asked: 1},
		"token refused":           {wait: time.Minute, registration: refuses, asked: 1},
		"single consume alone":    {wait: time.Minute, firstLeaves: true},
		"batch behind a consumer": {wait: time.Minute, max: 10},
		"batch alone":             {wait: time.Minute, max: 10, firstLeaves: true, asked: 2},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, func(t *testing.T, c *cluster) {
				c.create("t", "n0", "n1", "n2")
				c.fault("n0>n1 tokens", tc.registration)
				ctx, leave := context.WithCancel(t.Context())
				defer leave()
				first := c.poll(ctx, 0, model.ConsumeRequest{Topic: "t", Partition: -1, Wait: time.Minute})
				pause(trips) // it has asked both leaders
				pause(max(tc.after, trips))
				if tc.firstLeaves {
					leave()
					<-first
				}
				c.reset()
				second, stop := context.WithCancel(t.Context())
				done := c.poll(second, 0, model.ConsumeRequest{Topic: "t", Partition: -1, Wait: tc.wait, Max: tc.max})
				pause(2 * trips)
				if n := c.calls("consume"); n != tc.asked {
					t.Errorf("%d leaders asked, want %d", n, tc.asked)
				}
				stop()
				<-done
			})
		})
	}
}

// Whenever a message is committed around the arrival of a consume that relies on a token, the consume gets it
// within a few round trips.
func TestWAIT2_ConsumeThatReliesOnATokenMissesNothing(t *testing.T) {
	for offset := -trips; offset <= trips; offset += trips / 8 {
		inCluster(t, 2, func(t *testing.T, c *cluster) {
			c.create("t", "n0", "n1")
			c.any(0, 2*trips) // leaves a token
			go func() {
				<-time.After(trips + offset)
				c.commit(1, "t", 1, "a")
			}()
			pause(trips)
			one(t, c.any(0, time.Minute), "a", 3*trips)
		})
	}
}

// A leader with a backlog uses its token at once, so consumes ask it directly and do not queue for notifications.
func TestWAIT2_LeaderWithABacklogIsAsked(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, c *cluster) {
		c.create("t", "n0", "n1")
		first := c.pollAny(0, time.Minute)
		pause(2 * trips)
		c.commit(1, "t", 1, slices.Repeat([]string{"a"}, 11)...)
		one(t, <-first, "a", 3*trips)
		c.reset()
		for range 10 {
			one(t, c.any(0, time.Minute), "a", trips/2)
		}
		if got := fmt.Sprint(c.calls("consume"), c.calls("tokens"), c.calls("notify")); got != "10 0 0" {
			t.Errorf("consumes, registrations and notifications: %s, want 10 0 0", got)
		}
	})
}
