package main

import (
	"strings"
	"testing"
	"time"

	"github.com/narad-mq/narad/client"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

// peekOne waits until a peek shows a message, and returns it.
func peekOne(t *testing.T, cl *client.Client, topic string, o client.PeekOptions) (m client.Peeked) {
	t.Helper()
	testutil.Eventually(t, time.Minute, func() bool {
		for first, err := range cl.Peek(t.Context(), topic, o) {
			m = first
			return err == nil
		}
		return false
	}, "a message in "+topic)
	return m
}

func TestQ43RetryFlags(t *testing.T) {
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	t.Setenv("NARAD_ADDR", node.URL)
	cl := node.Client()
	start := func(topic string, flags ...string) (handle string) {
		t.Helper()
		must(t, "", append([]string{"topic", "create", topic, "--visibility", "1h"}, flags...)...)
		must(t, "", "produce", topic, "1")
		return leaseOne(t, topic)
	}
	within := func(what string, left, length time.Duration) {
		t.Helper()
		if left > length+time.Second || left < length-time.Hour {
			t.Errorf("%s: %v left of %v", what, left, length)
		}
	}
	delayed, leased := client.PeekOptions{Delayed: true}, client.PeekOptions{Leased: true}

	must(t, "", "nack", "delay", start("delay"), "--retry-after", "5h", "--reason", "server is down")
	m := peekOne(t, cl, "delay", delayed)
	within("--retry-after", m.DueIn, 5*time.Hour)
	want(t, "--reason", m.LastReason, "server is down")

	must(t, "", "nack", "backoff", start("backoff", "--backoff", "3h,7h"), "--retry-after", "0")
	handle := leaseOne(t, "backoff", "--lease", "9h")
	within("consume --lease", peekOne(t, cl, "backoff", leased).LeaseEndsIn, 9*time.Hour)
	must(t, "", "extend", "backoff", handle, "--lease", "11h")
	within("extend --lease", peekOne(t, cl, "backoff", leased).LeaseEndsIn, 11*time.Hour)
	failsWith(t, "dead-letter topic", "", "nack", "backoff", handle, "--dead")
	must(t, "", "nack", "backoff", handle)
	within("--backoff", peekOne(t, cl, "backoff", delayed).DueIn, 3*time.Hour)
	must(t, "", "topic", "alter", "backoff", "--backoff", "none", "--max-deliveries", "9")
	if d, err := cl.DescribeTopic(t.Context(), "backoff"); err != nil || len(d.RetryBackoff) > 0 || d.MaxDeliveries != 9 {
		t.Errorf("after the alter: %+v, %v", d.Topic, err)
	}

	must(t, "", "nack", "twice", start("twice", "--max-deliveries", "2"))
	must(t, "", "nack", "twice", leaseOne(t, "twice"), "--reason", "again")
	must(t, "", "nack", "once", start("once", "--max-deliveries", "2"), "--dead", "--reason", "bad address")
	for topic, pattern := range map[string]string{"twice.dead": "2 again", "once.dead": "1 bad address"} {
		h := peekOne(t, cl, topic, client.PeekOptions{}).Headers
		want(t, topic, h["narad-deliveries"]+" "+h["narad-reason"], pattern)
	}

	for _, args := range []string{
		"nack t 0:0:1 --dead --retry-after 1s", "nack t 0:0:1 --retry-after 13h", "nack t 0:0:1 --retry-after -1s",
		"extend t 0:0:1 --lease 0", "consume t --lease 13h", "topic create t --backoff soon",
	} {
		if code, _, stderr := cli(t, "", strings.Fields(args)...); code != exitUsage {
			t.Errorf("%s: exit code %d: %s", args, code, stderr)
		}
	}
}
