package load

import (
	"bytes"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// aheadMax is how many accepted messages may be invisible at any time: twice the window of
// admission, and the batches that were admitted at its edge.
const aheadMax = 2*16384 + 4000

// Producers that are faster than the partitions are slowed down to their rate. Nothing piles up in
// the WAL, and another topic is delivered throughout.
func TestDSP11BurstsFitTheBudget(t *testing.T) {
	for _, tc := range []struct {
		name                    string
		connections, partitions int
		keyed                   bool
		span                    time.Duration
	}{
		{"the burst of 30 s", 4, 3, false, 30 * time.Second},
		{"keyed, many producers and partitions", 500, 108, true, 8 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			node := startLimited(t, containerLimit)
			c := node.Client()
			createTopic(t, c, "busy", tc.partitions)
			createTopic(t, c, "quiet", 3)
			done := make(chan map[string]int, 1)
			go func() {
				done <- testutil.Flood{
					URLs: []string{node.URL + "/v1/topics/busy/produce/batch"}, Body: testutil.BatchBody(1000, tc.keyed),
					Connections: tc.connections, For: tc.span,
				}.Run(t.Context())
			}()
			var outcomes map[string]int
			rounds, ahead := 0, 0.0
			for ; outcomes == nil; rounds++ {
				roundTrip(t, c, "quiet")
				backlog, _ := node.Metric("narad_ingress_dispatch_backlog_records")
				ahead = max(ahead, backlog)
				select {
				case outcomes = <-done:
				case <-time.After(200 * time.Millisecond): // the pace of the quiet topic
				}
			}
			accepted := 1000 * wantOnlyOverload(t, outcomes)
			t.Logf("%d messages/s, at most %.0f ahead of the checkpoint, %d rounds of the quiet topic", accepted/int64(tc.span.Seconds()), ahead, rounds)
			if left := accepted - storedIn(t, c, "busy"); left > aheadMax {
				t.Errorf("%d of %d accepted messages are not visible when the last producer returns", left, accepted)
			}
			wantStored(t, c, "busy", accepted)
			wantPeakBelow(t, node, containerBytes)
		})
	}
}

// The bodies of 640 producers are larger than the node's memory. They take turns.
func TestLIM16LargeMessagesFitTheBudget(t *testing.T) {
	node := startLimited(t, containerLimit)
	c := node.Client()
	createTopic(t, c, "large", 3)
	outcomes := testutil.Flood{
		URLs: []string{node.URL + "/v1/topics/large/produce"}, Body: bytes.Repeat([]byte("x"), 1<<20), Connections: 640, For: 5 * time.Second,
	}.Run(t.Context())
	wantStored(t, c, "large", wantOnlyOverload(t, outcomes))
	wantPeakBelow(t, node, containerBytes)
	if poolMetric(t, node, "waits_total", "requests") == 0 {
		t.Error("no request had to wait: the test does not reach the bound")
	}
	testutil.Eventually(t, patience, func() bool { return poolMetric(t, node, "used_bytes", "requests") == 0 }, "all memory of requests to be returned")
}

func createTopic(t *testing.T, c *client.Client, name string, partitions int) {
	t.Helper()
	if _, err := c.CreateTopic(t.Context(), client.CreateTopic{Name: name, Partitions: partitions}); err != nil {
		t.Fatal(err)
	}
}

// roundTrip produces a message, and fails the test unless it becomes visible.
func roundTrip(t *testing.T, c *client.Client, topic string) {
	t.Helper()
	before := storedIn(t, c, topic)
	if err := c.Produce(t.Context(), topic, client.Message{Payload: []byte("1")}); err != nil {
		t.Fatal(err)
	}
	wantStored(t, c, topic, before+1)
}

// wantOnlyOverload fails the test if a request was neither accepted nor rejected as overload, and
// returns how many were accepted.
func wantOnlyOverload(t *testing.T, outcomes map[string]int) int64 {
	t.Helper()
	t.Logf("outcomes: %v", outcomes)
	for outcome, n := range outcomes {
		if outcome != testutil.Accepted && outcome != "503 overloaded retry" {
			t.Errorf("%d requests ended with %s", n, outcome)
		}
	}
	if outcomes[testutil.Accepted] == 0 {
		t.Fatal("nothing was accepted")
	}
	return int64(outcomes[testutil.Accepted])
}

// wantStored waits until a topic has exactly n messages.
func wantStored(t *testing.T, c *client.Client, topic string, n int64) {
	t.Helper()
	testutil.Eventually(t, patience, func() bool { return storedIn(t, c, topic) >= n }, "every accepted message to be visible")
	if got := storedIn(t, c, topic); got != n {
		t.Fatalf("%s has %d messages, and %d were accepted", topic, got, n)
	}
}
