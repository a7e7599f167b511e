package main

import (
	"strings"
	"testing"

	"github.com/narad-mq/narad/internal/base/model"
	"github.com/narad-mq/narad/internal/storage/disk"
	"github.com/narad-mq/narad/internal/storage/identity"
	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestQ12OnlyACancelThatSucceedsRaisesTheFormat(t *testing.T) {
	node := testutil.NewNode(t, t.TempDir())
	node.Start()
	t.Setenv("NARAD_ADDR", node.URL)
	isRaised := func() bool {
		id, err := identity.Read(disk.OS{}, node.Dir, node.ID)
		if err != nil {
			t.Fatal(err)
		}
		return id.Format >= model.DataFormat3
	}
	must(t, "", "topic", "create", "jobs", "--visibility", "1h")
	for _, key := range []string{"acked", "leased", "nacked", "ready"} {
		must(t, "", "produce", "jobs", key, "--idempotency-key", key, "--key", "k")
	}
	must(t, "", "consume", "jobs", "--wait", "1m", "--ack")
	leaseOne(t, "jobs")
	must(t, "", "nack", "jobs", leaseOne(t, "jobs"))

	failsWith(t, "no message with", "", "cancel", "jobs", "unknown")
	failsWith(t, "no message with", "", "cancel", "jobs", "ready", "--key", "other")
	for _, key := range []string{"acked", "leased", "nacked"} {
		failsWith(t, "already delivered", "", "cancel", "jobs", key, "--key", "k")
	}
	if isRaised() {
		t.Error("a cancel that failed raised the data format")
	}
	if must(t, "", "cancel", "jobs", "ready", "--key", "k"); !isRaised() {
		t.Error("a cancellation is stored in data format 2")
	}
	failsWith(t, "was cancelled", "", "produce", "jobs", "ready", "--idempotency-key", "ready", "--key", "k")
}

// leaseOne consumes a message without an ack, and returns its receipt handle.
func leaseOne(t *testing.T, topic string, flags ...string) string {
	t.Helper()
	out, _ := must(t, "", append([]string{"consume", topic, "--wait", "1m"}, flags...)...)
	return strings.TrimSpace(out[strings.LastIndex(out, " ")+1:])
}
