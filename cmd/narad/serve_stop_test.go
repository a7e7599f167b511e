package main

import (
	"syscall"
	"testing"
	"time"

	"github.com/narad-mq/narad/internal/testing/testutil"
)

func TestRUN8ANodeServesDuringTheShutdownDelay(t *testing.T) {
	noLogin(t)
	node := testutil.NewNode(t, t.TempDir())
	node.Env = []string{"NARAD_HTTP_SHUTDOWN_DELAY=1h"}
	node.Start()
	terminate := func() {
		if err := node.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	terminate()
	testutil.Eventually(t, time.Minute, func() bool { return !node.Ready() }, "/readyz to fail")
	must(t, "", "topic", "create", "orders", "-s", node.URL)
	must(t, "", "produce", "orders", "late", "-s", node.URL)
	out, _ := must(t, "", "consume", "orders", "--wait", "10s", "--ack", "-s", node.URL)
	want(t, "the message", out, `(?s).*late.*`)
	terminate()
	if code := node.Wait(time.Minute); code != 143 {
		t.Errorf("after a second signal: exit code %d", code)
	}

	node.Env = []string{"NARAD_HTTP_SHUTDOWN_DELAY=10ms"}
	node.Start()
	if code := node.Stop(); code != 0 {
		t.Errorf("after the delay: exit code %d", code)
	}
}
